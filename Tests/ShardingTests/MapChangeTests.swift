import FlotillaSharding
import Keyspace
import Testing

/// What has changed from one version of the map to the next, as a controller makes them.
@Suite struct MapChangeTests {
    typealias Bench = MachineBench<ControllerMachine>

    /// Runs a command, and says what has changed.
    private func changes(_ bench: Bench, _ command: ControllerCommand) throws -> [MapChange] {
        let before = bench.map
        try bench.run(command)
        return bench.map.changes(since: before)
    }

    @Test func aMoveIsToldStepByStep() throws {
        let bench = try Bench.controller(shards: 4)
        #expect(
            try changes(bench, .join([1: ["a:1"], 2: ["b:1"]])) == [
                .group(1, .joined(["a:1"])), .group(2, .joined(["b:1"])), .shards([0, 2], .begins(at: 1)),
                .shards([1, 3], .begins(at: 2)),
            ])
        #expect(try changes(bench, .move(shard: 0, to: 2)) == [.shards([0], .moves(from: 1, to: 2))])
        #expect(try changes(bench, .report(shard: 0, epoch: 2, event: .activated)) == [.shards([0], .arrived(at: 2))])
        #expect(
            try changes(bench, .report(shard: 0, epoch: 2, event: .collected)) == [.shards([0], .collected(from: 1))])
        #expect(try changes(bench, .move(shard: 0, to: 1)) == [.shards([0], .moves(from: 2, to: 1))])
        #expect(try changes(bench, .abort(shard: 0, isForced: false)) == [.shards([0], .isToStay(at: 2))])
        #expect(
            try changes(bench, .report(shard: 0, epoch: 3, event: .rejected)) == [.shards([0], .wasRejected(by: 1))])
        #expect(try changes(bench, .report(shard: 0, epoch: 3, event: .collected)) == [.shards([0], .stays(at: 2))])
    }

    @Test func whatIsSaidOfGroupsAndPinsIsTold() throws {
        let bench = try Bench.controller(shards: 4)
        try bench.run(.join([1: ["a:1"], 2: ["b:1"]]))
        #expect(
            try changes(bench, .relocate(1, ["c:1"], membershipIndex: 5, identity: [7]))
                == [.group(1, .isAt(["c:1"])), .group(1, .saidWhoItIs)])
        try bench.hear()
        #expect(try changes(bench, .pin(0, to: nil)) == [.shards([0], .pinned(to: 1))])
        #expect(try changes(bench, .unpin([0])) == [.shards([0], .unpinned)])
        #expect(
            try changes(bench, .weigh([2: .zero])) == [
                .group(2, .weighs(.zero)), .shards([1, 3], .moves(from: 2, to: 1)),
            ])
        try bench.finishMoves()
        #expect(try changes(bench, .giveUp(1)) == [.group(1, .wasGivenUp), .shards([0, 1, 2, 3], .begins(at: 1))])
        #expect(try changes(bench, .leave([2])) == [.group(2, .left)])
        #expect(bench.map.changes(since: bench.map).isEmpty)
    }

    /// The first group's shards count as blank for ever: nothing was lost.
    @Test func whatStaysBehindAGroupThatNeverBeganHasNotBegunAnew() throws {
        let bench = try Bench.controller(shards: 2)
        try bench.run(.join([1: ["a:1"]]))
        try bench.hear()
        try bench.run(.join([3: ["c:1"]]))
        let shard = try #require(bench.map.moves.first?.shard)
        #expect(try changes(bench, .leave([3])) == [.group(3, .left), .shards([shard], .stays(at: 1))])
    }

    /// A move that ends and the next that begins thereby.
    @Test func oneVersionMayEndAMoveAndBeginAnother() throws {
        let bench = try Bench.controller(shards: 2)
        try bench.run(.join([1: ["a:1"], 2: ["b:1"]]))
        try bench.hear()
        try bench.run(.move(shard: 0, to: 2))
        try bench.run(.report(shard: 0, epoch: 2, event: .activated))
        try bench.run(.leave([2]))
        #expect(
            try changes(bench, .report(shard: 0, epoch: 2, event: .collected)) == [
                .shards([0], .collected(from: 1)), .shards([0], .moves(from: 2, to: 1)),
            ])
    }
}
