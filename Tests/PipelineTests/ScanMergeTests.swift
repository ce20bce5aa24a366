import FlotillaClientCore
import Keyspace
import RaftLog
import Testing

@Suite struct ScanMergeTests {
    /// Groups respond in any order, cut pages short and refuse lists of shards.
    @Test(arguments: [ScanMerge.Mode.stream, .page]) func theResultIsAPrefixOfTheRange(mode: ScanMerge.Mode) throws {
        for seed in UInt64(1)...300 {
            var random = SplitMix64(seed: seed)
            func draw(_ count: Int) -> Int { Int.random(in: 0..<count, using: &random) }
            let filledShards = 1 + draw(6)
            let rows = (0..<draw(80)).map {
                let pair = KvPair(key: [UInt8($0 / 2)] + ($0 % 2 == 0 ? [] : [0]), value: [1, 2, 3].dropLast(draw(4)))
                return (shard: ShardID(clamping: draw(filledShards)), pair: pair)
            }
            func range(_ scan: KvScan, of shards: [ShardID]?) -> [KvPair] {
                rows.filter { shards?.contains($0.shard) ?? true }.map(\.pair).filter {
                    !$0.key.lexicographicallyPrecedes(scan.start)
                        && (scan.end.isEmpty || $0.key.lexicographicallyPrecedes(scan.end))
                }
            }
            var scan = KvScan(shard: 0, start: [UInt8(draw(9))], end: draw(2) == 0 ? [] : [30], limit: 1 + draw(70))
            if mode == .page { scan.bytesMax = draw(2) * draw(100) }
            let cutsPages = draw(2) == 0
            var merge = ScanMerge(scan, mode, sources: [[0, 1, 2], [3, 4], [5]], spareRows: 1)
            var (found, parts) = ([KvPair](), [ScanMerge.Part]())
            while true {
                if draw(2) == 0 || parts.isEmpty, let part = merge.nextPart() {
                    parts.append(part)
                    continue
                }
                if parts.isEmpty { break }
                let part = parts.remove(at: draw(parts.count))
                let all = range(part.scan, of: part.scan.shards ?? [part.scan.shard])
                let page = Array(all.prefix(cutsPages ? 1 + draw(part.scan.limit) : part.scan.limit))
                let refuses = part.scan.shards != nil && draw(4) == 0
                try merge.receive(
                    refuses ? .failed(KvError(.wrongGroup, "")) : .page(pairs: page, more: page != all), for: part)
                if mode == .stream, parts.isEmpty { found += merge.take() }
            }
            found += merge.take()
            let expected = range(scan, of: nil)
            #expect(expected.prefix(scan.limit).starts(with: found), "seed \(seed)")
            #expect(found == expected || merge.hasMore && !found.isEmpty, "seed \(seed)")
            #expect(found.dropLast().map { $0.key.count + $0.value.count }.reduce(0, +) < scan.pageBytes)
            if mode == .stream || !cutsPages && scan.bytesMax == 0 {
                #expect(found.count == min(scan.limit, expected.count), "seed \(seed)")
            }
        }
    }

    @Test func aDenialEndsTheScan() throws {
        var merge = ScanMerge(KvScan(shard: 0), .page, sources: [[0, 1]])
        let (next, denial) = (merge.nextPart(), KvError(denial: .permissionDenied, ""))
        let part = try #require(next)
        #expect(throws: denial) { try merge.receive(.failed(denial), for: part) }
    }
}
