import Engines
import FlotillaSharding
import Keyspace
import RaftLog
import Testing

/// Moves that are to end without arriving: what the map says of them, and what a group's log makes of it.
@Suite struct AbortTests {
    typealias Controller = MachineBench<ControllerMachine>
    typealias Group = MachineBench<GroupMachine>

    private let shard: ShardID = 0
    private let epoch = ShardEpoch(shard: 0, epoch: 2)

    /// Group 1 serves everything, and shard 0 is on its way to group 2.
    private func moving() throws -> Controller {
        let bench = try Controller.controller(shards: 4)
        try bench.run(.join([1: ["a:1"]]))
        try bench.hear()
        try bench.run(.join([2: ["b:1"]]))
        try bench.hear()
        try bench.finishMoves()
        for shard in bench.map.shardIDs where bench.map[shard].gid == 2 {
            try bench.run(.move(shard: shard, to: 1))
        }
        try bench.finishMoves()
        try bench.run(.move(shard: shard, to: 2))
        return bench
    }

    private func report(_ bench: Controller, _ event: ControllerCommand.MoveEvent) throws {
        try bench.run(.report(shard: shard, epoch: try #require(bench.map[shard].move?.epoch), event: event))
    }

    private func abort(_ bench: Controller, isForced: Bool = false) throws -> ControllerRefusal? {
        guard case .refused(let refusal) = try bench.run(.abort(shard: shard, isForced: isForced)) else { return nil }
        return refusal
    }

    // MARK: - The map

    @Test func anAbortedMoveIsStillTheSourcesUntilSomebodyHasDecided() throws {
        let bench = try moving()
        let before = bench.map[shard]
        #expect(try abort(bench) == nil)
        #expect(bench.map[shard].gid == 1 && bench.map[shard].epoch == before.epoch)
        #expect(bench.map[shard].move?.phase == .aborting && bench.map.destination(shard) == 1)
        let number = bench.map.number
        #expect(try abort(bench) == nil && bench.map.number == number, "again: it changes nothing")
        try report(bench, .rejected)
        #expect(bench.map[shard].move?.phase == .rejected)
        #expect(try abort(bench) == nil && bench.map.number == number + 1)
        try report(bench, .collected)
        let used = try #require(before.move?.epoch)
        #expect(bench.map[shard].gid == 1 && bench.map[shard].move == nil && bench.map[shard].epoch == used)
    }

    @Test func aTargetThatHasTakenTheShardOverBeforeItHeardKeepsIt() throws {
        let bench = try moving()
        #expect(try abort(bench) == nil)
        try report(bench, .activated)
        #expect(bench.map[shard].gid == 2 && bench.map[shard].move?.phase == .collecting)
        let refusal = try #require(try abort(bench))
        #expect(refusal.kind == .precondition && refusal.description.contains("controller move 0 1"))
        try report(bench, .collected)
        #expect(bench.map[shard].gid == 2 && bench.map[shard].move == nil)
    }

    @Test func anAbortOfNothingIsRefusedAndChangesNothing() throws {
        let bench = try moving()
        let refusal = try #require(try bench.refusal(.abort(shard: 1, isForced: false)))
        #expect(
            refusal.kind == .precondition
                && refusal.description == "shard 1 is not migrating; `query` lists the migrations")
        #expect(try bench.refusal(.abort(shard: 1, isForced: true))?.kind == .precondition)
        #expect(try bench.refusal(.abort(shard: 4, isForced: false))?.kind == .invalid)
    }

    @Test(arguments: [[], [.activated]] as [[ControllerCommand.MoveEvent]])
    func byForceTheSourceServesUnderAHigherEpochThanTheMove(heard: [ControllerCommand.MoveEvent]) throws {
        let bench = try moving()
        for event in heard { try report(bench, event) }
        let (used, wasBlank) = (try #require(bench.map[shard].move?.epoch), bench.map[shard].isBlank)
        #expect(try abort(bench, isForced: true) == nil)
        #expect(bench.map[shard] == .init(gid: 1, epoch: used + 1, isBlank: wasBlank || !heard.isEmpty))
        let late = try bench.refusal(.report(shard: shard, epoch: used, event: .activated))
        #expect(late?.kind == .precondition, "or it would go on, and have the source's copy removed")
        // What the target says of it afterwards is old news.
        let map = bench.map
        for event in [ControllerCommand.MoveEvent.activated, .rejected, .collected] {
            try bench.run(.report(shard: shard, epoch: used, event: event))
        }
        #expect(bench.map == map)
        try bench.run(.move(shard: shard, to: 2))
        #expect(bench.map[shard].move?.epoch == used + 2)
    }

    @Test func theLeaveOfATargetAbortsWhatIsOnItsWayThere() throws {
        let bench = try moving()
        try bench.run(.leave([2]))
        #expect(bench.map[shard].move?.phase == .aborting && bench.map.groups[2]?.isLeaving == true)
        try report(bench, .rejected)
        #expect(bench.map.groups[2] != nil, "its log may still be asked")
        try report(bench, .collected)
        #expect(bench.map.groups[2] == nil && bench.map[shard].gid == 1)
    }

    /// Where the shards of a source that leaves as well go is planned anew.
    @Test func aShardWhoseSourceLeavesTooGoesElsewhereAfterTheAbort() throws {
        let bench = try moving()
        try bench.run(.join([3: ["c:1"]]))
        try bench.hear()
        try bench.run(.leave([1]))
        try bench.run(.leave([2]))
        try report(bench, .rejected)
        try report(bench, .collected)
        #expect(bench.map[shard].move?.to == 3)
        try bench.finishMoves()
        #expect(bench.map.groups.keys.sorted() == [3] && bench.map.shards.allSatisfy { $0.gid == 3 })
    }

    /// Group 3 was named, and never began: nobody would ever say that a move from it has ended.
    @Test func whatIsOnItsWayFromAGroupThatNeverBeganGoesElsewhere() throws {
        let bench = try Controller.controller(shards: 8)
        try bench.run(.join([1: ["a:1"], 3: ["c:1"]]))
        try bench.run(.relocate(1, ["a:1"], membershipIndex: 0))
        try bench.run(.join([2: ["b:1"]]))
        try bench.run(.relocate(2, ["b:1"], membershipIndex: 0))
        let shard = try #require(bench.map.shardIDs.first { bench.map[$0].gid == 3 && bench.map[$0].move == nil })
        try bench.run(.pin(shard, to: 2))
        try bench.run(.weigh([2: .zero, 3: .zero]))
        try bench.run(.leave([3]))
        #expect(bench.map.groups[3] == nil)
        for other in bench.map.shardIDs where bench.map[other].move == nil {
            #expect(bench.map[other].gid == (other == shard ? 2 : 1))
        }
        #expect(bench.map.moves.allSatisfy { $0.move.from == 1 }, "what has begun there ends there")
    }

    @Test func whatAGroupThatNeverBeganKeepsByForceIsStillItsOwnToBeginWith() throws {
        let bench = try Controller.controller(shards: 8)
        try bench.run(.join([1: ["a:1"], 3: ["c:1"]]))
        try bench.run(.relocate(1, ["a:1"], membershipIndex: 0))
        let shard = try #require(bench.map.shardIDs.first { bench.map[$0].gid == 3 })
        try bench.run(.move(shard: shard, to: 1))
        try bench.run(.abort(shard: shard, isForced: true))
        #expect(bench.map[shard].gid == 3 && bench.map[shard].isBlank)
        // One that has said who it is may not have begun either.
        let other = try #require(bench.map.shardIDs.first { bench.map[$0].gid == 1 })
        try bench.run(.move(shard: other, to: 3))
        try bench.run(.abort(shard: other, isForced: true))
        #expect(bench.map[other].gid == 1 && bench.map[other].isBlank)
    }

    /// A group without a leader has the fewest shards, and would be chosen again and again.
    @Test func whatOneGroupHasNotTakenGoesToAnother() throws {
        let bench = try Controller.controller(shards: 6)
        try bench.run(.join([1: ["a:1"], 2: ["b:1"], 3: ["c:1"]]))
        try bench.hear()
        try bench.run(.leave([1]))
        let (shard, move) = try #require(bench.map.moves.first { $0.move.to == 3 })
        try bench.run(.report(shard: shard, epoch: move.epoch, event: .rejected))
        try bench.run(.report(shard: shard, epoch: move.epoch, event: .collected))
        #expect(bench.map[shard].move?.to == 2)
    }

    @Test func whileMovesAreHeldWhatIsUnderWayEndsAndWhatWaitsIsForgotten() throws {
        let bench = try moving()
        try bench.run(.hold(id: [UInt8](repeating: 1, count: 16), holder: "a backup", lasts: 60_000))
        try bench.run(.move(shard: 1, to: 2))
        #expect(bench.machine.hold?.waiting == [1: 2])
        try bench.run(.abort(shard: 1, isForced: false))
        #expect(bench.machine.hold?.waiting == [:])
        #expect(try abort(bench) == nil)
        try report(bench, .rejected)
        try report(bench, .collected)
        #expect(bench.map.moves.isEmpty && bench.machine.hold != nil)
    }

    // MARK: - A source whose data is given up

    @Test func aShardOfALostSourceEndsWhereItsNewestCopyIs() throws {
        let arrived = try moving()
        try arrived.run(.giveUp(1))
        #expect(arrived.map[shard].move?.from == GroupID.none && arrived.map[shard].move?.phase == .aborting)
        try report(arrived, .activated)
        #expect(arrived.map[shard].gid == 2 && arrived.map[shard].move == nil, "nothing is left to collect")

        let rejected = try moving()
        let used = try #require(rejected.map[shard].move?.epoch)
        try rejected.run(.giveUp(1))
        try report(rejected, .rejected)
        #expect(rejected.map[shard] == .init(gid: 1, epoch: used + 1, isBlank: true))

        let collecting = try moving()
        try report(collecting, .activated)
        try collecting.run(.giveUp(1))
        #expect(collecting.map[shard].gid == 2 && collecting.map[shard].move == nil)
    }

    @Test(arguments: [[], [.activated]] as [[ControllerCommand.MoveEvent]])
    func whatIsOnItsWayToAGroupThatIsGivenUpStaysWithItsSource(heard: [ControllerCommand.MoveEvent]) throws {
        let bench = try moving()
        for event in heard { try report(bench, event) }
        let used = try #require(bench.map[shard].move?.epoch)
        try bench.run(.giveUp(2))
        #expect(bench.map[shard].gid == 1 && bench.map[shard].epoch == used + 1 && bench.map[shard].move == nil)
    }

    @Test func ofALostSourceAndALostTargetNothingIsLeft() throws {
        let bench = try moving()
        let used = try #require(bench.map[shard].move?.epoch)
        try bench.run(.giveUp(1))
        #expect(try abort(bench) == nil && bench.map[shard].move != nil)
        #expect(try abort(bench, isForced: true) == nil)
        #expect(bench.map[shard] == .init(gid: 1, epoch: used + 1, isBlank: true))
    }

    /// Its machines are gone: nobody would ever hand a shard over, or say that a move has ended.
    @Test(arguments: [true, false]) func aGroupThatIsGivenUpLeavesWithoutAWord(leavesFirst: Bool) throws {
        let bench = try moving()
        let commands: [ControllerCommand] = [.giveUp(1), .leave([1])]
        for command in leavesFirst ? commands.reversed() : commands { try bench.run(command) }
        #expect(bench.map.moves.allSatisfy { $0.move.from == .none && $0.move.to == 2 }, "their targets may have them")
        for (shard, move) in bench.map.moves {
            let before = bench.map
            try bench.run(.report(shard: shard, epoch: move.epoch, event: .rejected))
            #expect(bench.map.changes(since: before).contains(.shards([shard], .begins(at: 2))))
        }
        #expect(bench.map.groups[1] == nil)
        #expect(bench.map.shards.allSatisfy { $0.gid == 2 && $0.isBlank && $0.move == nil })
    }

    @Test func whatHasArrivedFromAGroupThatWasGivenUpStaysWhereItIs() throws {
        let bench = try moving()
        try bench.run(.giveUp(1))
        try bench.run(.move(shard: 1, to: 2))
        let epoch = try #require(bench.map[1].move?.epoch)
        try bench.run(.report(shard: 1, epoch: epoch, event: .activated))
        try bench.run(.leave([1]))
        #expect(bench.map[1] == .init(gid: 2, epoch: epoch, isBlank: false))
    }

    @Test func aGroupThatWasGivenUpAndHasBegunAnewHandsItsShardsOver() throws {
        let bench = try moving()
        try bench.run(.giveUp(1))
        try bench.hear()
        try bench.run(.leave([1]))
        #expect(bench.map[1].gid == 1 && bench.map[1].move?.from == 1)
    }

    // MARK: - The log of a source

    private func value(_ bench: Group) throws -> String? { try bench.get(Self.key) }

    /// Of shard 0.
    private static let key = (0..<100).map { "key \($0)" }.first { Slot.shard(of: bytes($0), shardCount: 4) == 0 } ?? ""

    private func source() throws -> Group {
        let bench = try Group.group(1)
        _ = try bench.write(Self.key, .put(value: bytes("value")))
        return bench
    }

    @Test func aShardThatItsSourceHasAbandonedIsNeverFrozenForThatMove() throws {
        let source = try source()
        #expect(try source.run(.abandon(epoch)) == .stepped)
        #expect(try source.run(.abandon(epoch)) == .stepped, "again")
        try source.restart()
        guard case .outOfStep = try source.run(.freeze(epoch, to: 2)) else {
            Issue.record("it was frozen all the same")
            return
        }
        #expect(try value(source) == "value")
        #expect(try source.run(.freeze(ShardEpoch(shard: 0, epoch: 3), to: 2)) == .stepped, "a later move may come")
    }

    /// The target may serve it by then.
    @Test func aSourceAbandonsAloneOnlyWhatItHasNotFrozen() throws {
        let source = try source()
        #expect(try source.run(.freeze(epoch, to: 2)) == .stepped)
        guard case .outOfStep(let why) = try source.run(.abandon(epoch)) else {
            Issue.record("it was abandoned")
            return
        }
        #expect(why.contains("group 2 decides"))
        #expect(try source.reader.record(0)?.state == .frozen(to: 2, epoch: 2))
        #expect(try source.run(.collect(epoch)) == .stepped)
        guard case .outOfStep = try source.run(.abandon(epoch)) else {
            Issue.record("what has gone was abandoned")
            return
        }
    }

    @Test func aFrozenShardThawsOnlyForALaterEpochThanItsMoves() throws {
        let source = try source()
        #expect(try source.run(.freeze(epoch, to: 2)) == .stepped)
        guard case .outOfStep = try source.run(.thaw(epoch)) else {
            Issue.record("the target has the last word under the move's own epoch")
            return
        }
        let later = ShardEpoch(shard: 0, epoch: 3)
        #expect(try source.run(.thaw(later)) == .stepped)
        #expect(try source.run(.thaw(later)) == .stepped, "again")
        #expect(try value(source) == "value" && source.reader.record(0)?.epoch == 3)
        guard case .outOfStep = try source.run(.freeze(epoch, to: 2)) else {
            Issue.record("the overruled move froze it again")
            return
        }
        guard case .outOfStep = try source.run(.collect(epoch)) else {
            Issue.record("the overruled target had the copy removed")
            return
        }
        #expect(try source.run(.freeze(ShardEpoch(shard: 0, epoch: 4), to: 2)) == .stepped)
    }

    @Test func onlyWhatHasGoneIsAdoptedAgainAndOnlyUnderALaterEpoch() throws {
        let (source, later) = (try source(), ShardEpoch(shard: 0, epoch: 3))
        #expect(try source.run([.freeze(epoch, to: 2), .adopt(later, shardCount: 4)]) == [.stepped, .stepped])
        #expect(try source.reader.record(0)?.state == .frozen(to: 2, epoch: 2))
        #expect(try source.run([.collect(epoch), .adopt(epoch, shardCount: 4)]) == [.stepped, .stepped])
        #expect(try source.reader.record(0)?.state == .gone)
        #expect(try source.run(.adopt(later, shardCount: 4)) == .stepped)
        #expect(try source.reader.record(0)?.state == .serving && value(source) == nil)
    }

    @Test func nothingHasChangedBehindAnyIndexThatIsAskedFor() throws {
        let source = try source()
        #expect(try source.run(.prepare(epoch, to: 2)) == .stepped)
        _ = try source.write(Self.key, .put(value: bytes("other")))
        #expect(try source.reader.changes(of: epoch, after: .max, bytesMax: 1)?.rows == [])
    }

    @Test func whatHasGoneDoesNotThawIntoAnEmptyShard() throws {
        let source = try source()
        #expect(try source.run(.freeze(epoch, to: 2)) == .stepped)
        #expect(try source.run(.collect(epoch)) == .stepped)
        guard case .outOfStep = try source.run(.thaw(ShardEpoch(shard: 0, epoch: 3))) else {
            Issue.record("an empty shard is served")
            return
        }
        #expect(try source.reader.record(0)?.state == .gone)
    }
}
