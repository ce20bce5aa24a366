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

    @Test(arguments: [false, true], [1, 5, Int.max])
    func aPageOfManyShardsIsTheShortestFullPrefix(keysOnly: Bool, rowsPerDiskRead: Int) throws {
        let (node, disk) = (try TestNode(shardCount: 16), ColdSnapshot.Disk(rowsPerRead: rowsPerDiskRead))
        node.wrapSnapshot = { ColdSnapshot($0, disk) }
        let sizes = [0, 60, 2, 1, 0, 1, 60]
        let rows = (UInt8(33)..<123).map { (key: String(UnicodeScalar($0)), size: sizes[Int($0) % 7]) }
        for (key, size) in rows { try node.put(key, String(repeating: "v", count: size)) }
        let expired = ["A", "B", "K", "z"]
        _ = try TestConnection(node).run(expired.map { "PEXPIRE \($0) 100" }.joined(separator: "|"))
        node.advance(milliseconds: 5_000)
        for step in 0..<600 {
            let (start, limit): (Int, Int) = (step * 7 % 90, 1 + step % 37)
            let bytesMax: Int = keysOnly ? 1_000_000 : 1 + step * 13 % 400
            let rest = rows[start...].filter { !expired.contains($0.key) }
            var (page, used) = ("", 0)
            for row in rest.prefix(limit) where used < bytesMax { (page, used) = (page + row.key, used + 2 + row.size) }
            let found = try scan(node, (0..<16).map { ShardID(clamping: $0) }) {
                ($0.start, $0.limit, $0.bytesMax, $0.keysOnly) = (bytes(rows[start].key), limit, bytesMax, keysOnly)
            }
            #expect(found == page + (page.count < rest.count ? "+" : ""), "step \(step)")
        }
        #expect(disk.costlyCursorsMax == (rowsPerDiskRead == .max ? 0 : 1))
    }

    @Test func boundsMayBeLongerThanAnyKey() throws {
        let (node, padding) = (try filledNode(), [UInt8](repeating: 0, count: 100_000))
        #expect(try scan(node, [0, 1]) { ($0.start, $0.end) = (bytes("a") + padding, bytes("c") + padding) } == "bc")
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
