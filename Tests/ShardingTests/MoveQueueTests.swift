import FlotillaSharding
import Keyspace
import Testing

/// Planned moves go through the controller a few at a time.
@Suite struct MoveQueueTests {
    typealias Bench = MachineBench<ControllerMachine>

    private func bench() throws -> Bench {
        let bench = try Bench.controller(shards: 8)
        try bench.run(.join([1: ["a:1"], 2: ["b:1"], 3: ["c:1"]]))
        try bench.hear()
        return bench
    }

    private func held(_ bench: Bench) -> HeldMap { HeldMap(map: bench.map, hold: bench.machine.hold) }

    private func moves(_ bench: Bench, to gid: GroupID) -> [PlannedMove] {
        bench.map.shardIDs.filter { bench.map[$0].gid != gid }.map {
            PlannedMove(shard: $0, from: bench.map[$0].gid, to: gid)
        }
    }

    @Test func noMoreMoveAtOnceThanIsSaid() throws {
        let bench = try bench()
        let planned = moves(bench, to: 3)
        var queue = MoveQueue(planned, atOnce: 2)
        var arrived: [PlannedMove] = []
        for _ in 0..<100 where !queue.isDone {
            for step in queue.follow(held(bench)) {
                switch step {
                case .begin(let move): try bench.run(.move(shard: move.shard, to: move.to))
                case .arrived(let move): arrived.append(move)
                default: Issue.record("\(step)")
                }
            }
            #expect(bench.map.moves.count <= 2)
            guard let (shard, move) = bench.map.moves.first else { continue }
            try bench.run(.report(shard: shard, epoch: move.epoch, event: .activated))
            try bench.run(.report(shard: shard, epoch: move.epoch, event: .collected))
        }
        #expect(queue.isDone && arrived.count == planned.count && bench.load == [3: 8])
    }

    @Test func whatOthersMoveCountsToo() throws {
        let bench = try bench()
        let planned = moves(bench, to: 3)
        try bench.run(.move(shard: planned[4].shard, to: 3))
        var queue = MoveQueue(Array(planned[..<2]), atOnce: 1)
        #expect(queue.follow(held(bench)).isEmpty)
        try bench.finishMoves()
        #expect(queue.follow(held(bench)) == [.begin(planned[0])])
    }

    @Test func whatTheMapNoLongerAllowsIsLeftOut() throws {
        let bench = try bench()
        let planned = moves(bench, to: 3)
        try bench.run(.pin(planned[0].shard, to: nil))
        try bench.run(.move(shard: planned[1].shard, to: 3))
        try bench.finishMoves()
        var queue = MoveQueue(planned, atOnce: 1)
        #expect(queue.follow(held(bench)) == [.isOutdated(planned[0]), .isOutdated(planned[1]), .begin(planned[2])])
        queue.refused(planned[2])
        #expect(queue.follow(held(bench)) == [.begin(planned[3])])
        try bench.run(.move(shard: planned[3].shard, to: 3))
        try bench.run(.weigh([3: .zero]))
        let epoch = try #require(bench.map[planned[3].shard].move).epoch
        try bench.run(.report(shard: planned[3].shard, epoch: epoch, event: .rejected))
        try bench.run(.report(shard: planned[3].shard, epoch: epoch, event: .collected))
        try bench.finishMoves()
        #expect(
            queue.follow(held(bench))
                == [.cameToNothing(planned[3]), .isOutdated(planned[4]), .isOutdated(planned[5])])
        #expect(queue.isDone)
    }

    @Test func whileMovesAreHeldNothingBegins() throws {
        let bench = try bench()
        let planned = moves(bench, to: 3)
        let id = [UInt8](repeating: 1, count: 16)
        var queue = MoveQueue(planned, atOnce: 2)
        try bench.run(.hold(id: id, holder: "a backup", lasts: 60_000))
        #expect(queue.follow(held(bench)).isEmpty)
        try bench.run(.release(id: id))
        #expect(queue.follow(held(bench)).count == 2)
    }
}
