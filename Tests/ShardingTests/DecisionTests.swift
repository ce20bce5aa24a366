import Bytes
import Engines
import FlotillaSharding
import Keyspace
import RaftLog
import Testing

/// What a group's log has decided of a move stands for ever, in as few rows as that takes.
@Suite struct DecisionTests {
    typealias Bench = MachineBench<GroupMachine>

    private func epoch(_ epoch: UInt64, _ shard: ShardID = 2) -> ShardEpoch { ShardEpoch(shard: shard, epoch: epoch) }

    /// A shard with nothing in it comes here.
    private func activation(_ shard: ShardEpoch, at bench: Bench) throws -> GroupCommand {
        var batch = WriteBatch()
        let note = StagedShard(hashes: ShardHashes(), sessions: 0).encoded
        bench.layout.putStaged(StagedShard.name(shard), StagedFamily(family: nil, note: note), in: &batch)
        try bench.engine.write(batch, durability: .synced)
        return .activate(
            shard,
            Activation(
                hashes: ShardHashes(), logTime: 0, shardCount: 4, stagedBy: [Incarnation(high: 1, low: 1)]))
    }

    private func leave(_ epoch: UInt64, from bench: Bench) throws {
        #expect(try bench.run(.freeze(self.epoch(epoch), to: 9)) == .stepped)
        #expect(try bench.run(.collect(self.epoch(epoch))) == .stepped)
    }

    private func isOutOfStep(_ reply: GroupReply) -> Bool {
        if case .outOfStep = reply { return true } else { return false }
    }

    private func kept(_ bench: Bench) throws -> [UInt64] { try bench.reader.decisions().map(\.shard.epoch) }

    @Test func ofRejectionsTheLastAnswersForAllBefore() throws {
        let bench = try Bench.group(2, adopting: [])
        for number in 1...500 as ClosedRange<UInt64> where number != 7 {
            #expect(try bench.run(.reject(epoch(number))) == .stepped)
        }
        #expect(try kept(bench) == [500])
        // 7 was never decided. It can't be any more.
        for number in [1, 7, 499, 500] as [UInt64] {
            #expect(try bench.reader.decision(epoch(number)) == .rejected)
            #expect(try bench.run(.reject(epoch(number))) == .stepped)
            #expect(isOutOfStep(try bench.run(try activation(epoch(number), at: bench))))
            #expect(isOutOfStep(try bench.run(.expect(epoch(number)))))
        }
        #expect(try bench.reader.decision(epoch(501)) == nil && bench.reader.decision(epoch(7, 1)) == nil)
        #expect(try kept(bench) == [500])
    }

    @Test func anActivationIsNeverTakenForARejection() throws {
        let bench = try Bench.group(2, adopting: [])
        #expect(try bench.run(.reject(epoch(2))) == .stepped)
        #expect(try bench.run(try activation(epoch(3), at: bench)) == .stepped)
        #expect(try kept(bench) == [3])
        try leave(4, from: bench)
        for number in 5...9 as ClosedRange<UInt64> { #expect(try bench.run(.reject(epoch(number))) == .stepped) }
        #expect(try kept(bench) == [3, 9])
        #expect(try bench.reader.decision(epoch(3)) == .activated(ShardHashes()))
        #expect(isOutOfStep(try bench.run(.reject(epoch(3)))))
        #expect(try bench.reader.decision(epoch(6)) == .rejected)

        #expect(try bench.run(try activation(epoch(10), at: bench)) == .stepped)
        try leave(11, from: bench)
        #expect(try kept(bench) == [10])
        try bench.restart()
        for number in [2, 3, 9] as [UInt64] {
            #expect(try bench.reader.decision(epoch(number)) == nil, "nothing is said of it")
            for command in [.reject(epoch(number)), .expect(epoch(number)), try activation(epoch(number), at: bench)] {
                #expect(isOutOfStep(try bench.run(command)))
            }
        }
        #expect(try kept(bench) == [10])
    }

    @Test func whatIsStagedForAMoveThatIsOverGoes() throws {
        let bench = try Bench.group(2, adopting: [])
        _ = try activation(epoch(3), at: bench)
        #expect(try bench.run(.expect(epoch(3))) == .stepped)
        #expect(try bench.run(.reject(epoch(5))) == .stepped)
        #expect(try bench.reader.undecided() == [epoch(3)])
        #expect(try bench.run(.reject(epoch(3))) == .stepped)
        #expect(try bench.reader.undecided().isEmpty && bench.reader.stagedShards().isEmpty)
        _ = try activation(epoch(4), at: bench)
        #expect(try bench.run(try activation(epoch(6), at: bench)) == .stepped)
        #expect(isOutOfStep(try bench.run(.reject(epoch(4)))))
        #expect(try bench.reader.stagedShards().isEmpty)
    }

    /// Directories of earlier programs have a row for every move.
    @Test func whatWasKeptOfEveryMoveGoesLittleByLittle() throws {
        let bench = try Bench.group(2, adopting: [])
        var batch = WriteBatch()
        for number in 1...300 as ClosedRange<UInt64> {
            let key = [GroupLayout.statePrefix, UInt8(ascii: "d")] + bigEndianBytes(2) + bigEndianBytes(number)
            let isActivated = number.isMultiple(of: 3)
            batch.put(
                bench.layout.meta, key: key,
                value: (isActivated ? ShardDecision.activated(ShardHashes()) : .rejected).encoded)
        }
        try bench.engine.write(batch, durability: .synced)
        var left = try kept(bench).count
        #expect(left == 300)
        for number in 301...310 as ClosedRange<UInt64> {
            #expect(try bench.run(.reject(epoch(number))) == .stepped)
            let now = try kept(bench).count
            #expect(left - now <= 64)
            left = now
            #expect(try bench.reader.decision(epoch(300)) == .activated(ShardHashes()))
            #expect(try bench.reader.decision(epoch(1)) != .activated(ShardHashes()))
            #expect(try bench.reader.decision(epoch(3)) != .rejected)
        }
        #expect(try kept(bench) == [300, 310])
    }
}
