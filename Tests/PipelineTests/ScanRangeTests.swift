import FlotillaPipeline
import FlotillaSharding
import Keyspace
import Testing

@Suite struct ScanRangeTests {
    private func filledNode(_ version: ClusterVersion = .newest) throws -> TestNode {
        let node = try TestNode(version: version)
        for key in ["a", "b", "c", "d"] { try node.put(key, "12345") }
        return node
    }

    /// The keys, followed by "+" if more may follow, or the error code.
    private func scan(_ node: TestNode, _ shards: [ShardID]?, _ change: (inout KvScan) -> Void = { _ in }) throws
        -> String
    {
        var scan = KvScan(shard: 0)
        scan.shards = shards
        change(&scan)
        return try node.request(KvRequest(id: 1, .scan(scan))).map { result in
            switch result {
            case .page(let pairs, let more): String(decoding: pairs.flatMap(\.key), as: UTF8.self) + (more ? "+" : "")
            case .failed(let error): "\(error.code)"
            default: "\(result)"
            }
        }.joined(separator: ",")
    }

    @Test func aGroupIsReadOnceAndScanStillReadsOneShard() throws {
        let node = try filledNode()
        #expect(try scan(node, []) == "abcd" && node.reads == 1)
        #expect(try scan(node, nil) == "bc")
    }

    @Test(arguments: [[], [0, 1]] as [[ShardID]]) func pagesAreBounded(shards: [ShardID]) throws {
        let node = try filledNode()
        #expect(try scan(node, shards) { $0.limit = 3 } == "abc+")
        #expect(try scan(node, shards) { $0.bytesMax = 8 } == "ab+")
        #expect(try scan(node, shards) { ($0.start, $0.end) = (bytes("a\0"), bytes("d")) } == "bc")
        #expect(try scan(node, shards) { ($0.start, $0.end) = (bytes("d"), bytes("a")) } == "")
    }

    @Test func beforeVersion4AClusterScanReadsEachShard() throws {
        let node = try filledNode(.v3)
        #expect(try scan(node, [0, 1]) == "failedPrecondition")
        #expect(try scan(node, []) == "abcd")
    }

    @Test(arguments: [[1, 0], [1, 1], [0, 2]] as [[ShardID]]) func aBadListIsRefused(shards: [ShardID]) throws {
        #expect(try scan(filledNode(), shards) == "invalidArgument")
    }

    @Test func everyShardMustBeServed() throws {
        let (fenced, frozen) = (try filledNode(), try filledNode())
        fenced.fencedShard = 1
        try frozen.apply(GroupCommand.freeze(ShardEpoch(shard: 1, epoch: 2), to: 8).encoded)
        #expect(try [fenced, frozen].map { try scan($0, [0, 1]) { $0.limit = 1 } } == ["wrongGroup", "wrongGroup"])
    }

    @Test(arguments: [true, false]) func aKeyExpiresInAnIdleGroup(keysOnly: Bool) throws {
        let node = try filledNode()
        _ = try TestConnection(node).run("SET a 1 PX 100|SET c 1 PX 90000")
        #expect(try scan(node, []) { $0.keysOnly = keysOnly } == "abcd")
        node.advance(milliseconds: 5_000)
        #expect(try scan(node, []) { $0.keysOnly = keysOnly } == "bcd")
    }

    @Test func failedScansReleaseTheirPlaceInTheQueue() throws {
        let node = try filledNode()
        node.isLeader = false
        for _ in 0..<20 { #expect(try scan(node, []) == "") }
        #expect(node.forwarded.count == 16)
        while let (_, done) = node.forwarded.popLast() { done(.failed(KvError(.unavailable, ""))) }
        #expect(node.pipeline.work.count(.request) == 0)
    }
}
