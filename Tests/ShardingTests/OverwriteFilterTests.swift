import FlotillaDataModel
import FlotillaSharding
import Keyspace
import RaftLog
import Testing

@Suite struct OverwriteFilterTests {
    private func makeBench(capacity: Int = 10_000) throws -> MachineBench<GroupMachine> {
        let bench = try MachineBench {
            var machine = GroupMachine()
            machine.overwrites = OverwriteFilter(capacity: capacity)
            return machine
        }
        try bench.run(.adopt(ShardEpoch(shard: 0, epoch: 1), shardCount: 1))
        try bench.run(.activateVersion(activationOfVersion3))
        return bench
    }

    private func entry(_ command: any KeyCommand) -> [UInt8] {
        GroupCommand.execute(CommandBatch(Transaction([command])), nil).proposal
    }

    private func put(_ key: String, _ lifetime: KeyLifetime = .endless) -> [UInt8] {
        entry(KeyStep(bytes(key), .set(value: [1], lifetime)))
    }

    @Test(arguments: [false, true]) func putsStopReadingOtherKeys(hasCollection: Bool) throws {
        let bench = try makeBench()
        let puts = (0..<3_000).map { put("k\($0)") }
        _ = try bench.apply(puts + [hasCollection ? entry(try typed("rpush list a")) : put("lease", .lasts(60_000))])
        try bench.restart()
        _ = try bench.apply(puts)
        let before = bench.reads
        _ = try bench.apply(puts)
        // One put in 64 reads for the key count's sample.
        #expect(bench.reads - before < puts.count / 20)
    }

    /// With no capacity, every put reads. The shard takes several steps to scan, and the smaller filters overflow.
    @Test(arguments: [20, 400, 10_000], [false, true]) func rowsDoNotDependOnIt(capacity: Int, hasLists: Bool) throws {
        var random = SplitMix64(seed: UInt64(capacity))
        let (filtered, reference) = (try makeBench(capacity: capacity), try makeBench(capacity: 0))
        for round in 0..<30 {
            let entries = try (0..<200).map { _ in
                let key = "k\(random.next() % 1_500)"
                return switch random.next() % 20 {
                case 0...3: put(key, .lasts(random.next() % 3_000))
                case 4: entry(KeyStep(bytes(key), .limit(.lasts(random.next() % 3_000))))
                case 5 where hasLists && round > 5: entry(try typed("rpush \(key) a"))
                case 6: entry(KeyStep(bytes(key), .rename(to: bytes("{\(key)}"), replaces: true)))
                case 7: put("{\(key)}")
                default: put(key)
                }
            }
            for bench in [filtered, reference] {
                bench.now += 40
                _ = try bench.apply(entries + (round % 4 == 0 ? [GroupCommand.passTime.proposal] : []))
            }
            if round % 10 == 9 { try filtered.restart() }
            try #require(try filtered.reader.hashes(0) == reference.reader.hashes(0), "round \(round)")
        }
        #expect(capacity < 10_000 || filtered.reads < reference.reads * 3 / 4)
    }
}
