import Engines
import FlotillaSharding
import Keyspace
import RaftLog
import Testing

@Suite struct ControllerCheckTests {
    private typealias Bench = MachineBench<ControllerMachine>
    /// Groups 1 and 2 serve one shard each.
    private let right: Bench
    /// At the same log index, group 2's shard was given to group 1 without a migration.
    private let wrong: Bench
    private let ownership = ShardOwnership([
        1: [0: ShardRecord(state: .serving, epoch: 1)], 2: [1: ShardRecord(state: .serving, epoch: 1)],
    ])

    init() throws {
        (right, wrong) = (try .controller(shards: 2), try .controller(shards: 2))
        for bench in [right, wrong] { try bench.run(.join([1: ["a:1"], 2: ["b:1"]]), id: [1]) }
        try right.run(.leave([9]), id: [2])
        try wrong.run(.leave([2]), id: [3])
    }

    private func state(_ bench: Bench) throws -> ControllerReplicaState {
        try #require(try ControllerReplicaState(bench.layout, in: bench.engine.snapshot()))
    }

    private func check(_ own: Bench, _ first: ControllerCheck.Peer, _ second: ControllerCheck.Peer) throws
        -> ControllerCheck
    {
        ControllerCheck(own: try state(own), peers: ["p": first, "q": second], quorum: 2, isFirstCheck: true)
    }

    @Test func theStateThatMatchesTheGroupsWinsEvenAsAMinority() throws {
        let (expected, highest) = (right.map.shards, wrong.map.number)
        guard case .adopt(let chosen) = try check(wrong, .state(state(wrong)), .state(state(right))).verdict(ownership)
        else { throw KvError(.internal, "nothing was adopted") }
        for bench in [right, wrong] {
            try bench.run(.adoptState(chosen))
            try bench.restart()
            #expect(bench.map.shards == expected && bench.map.number == highest + 1)
        }
        #expect(try state(right) == state(wrong))
        #expect(wrong.map.groups.values.allSatisfy { $0.hasReported })
        #expect(try wrong.refusal(.adoptState(chosen))?.kind == .busy)
    }

    @Test func aRepairWaitsForEveryReplicaAndGroup() throws {
        #expect(try check(right, .state(state(wrong)), .legacy).verdict(ownership).isHold)
        #expect(try check(right, .state(state(wrong)), .unreachable).verdict(ownership).isHold)
        let partial = ShardOwnership(ownership.records.filter { $0.key == 1 }, unreachable: [2])
        let all = try check(right, .state(state(wrong)), .state(state(wrong)))
        #expect(all.verdict(partial).isHold)
        #expect(throws: KvError.self) { try all.rebuild(partial, lost: []) }
        #expect(try all.rebuild(partial, lost: [2]).map[1].gid == 2)
    }

    @Test func afterFinalizationARepairNeedsAMajorityAndFollowsTheGroups() throws {
        func verdict(_ third: ControllerCheck.Peer) throws -> ControllerCheck.Verdict {
            ControllerCheck(
                own: try state(wrong), peers: ["p": .state(try state(right)), "q": third], quorum: 2,
                isFirstCheck: false, isFinalized: true
            ).verdict(ownership)
        }
        #expect(try verdict(.unreachable).isHold)
        for third in [right, wrong] {
            guard case .adopt(let chosen) = try verdict(.state(state(third))) else {
                throw KvError(.internal, "nothing was adopted")
            }
            #expect(chosen.map.shards == right.map.shards)
        }
    }

    @Test func aLeaderNeedsAQuorumAtItsOwnIndex() throws {
        try right.hear()
        let behind = try state(wrong)
        #expect(try check(right, .state(behind), .unreachable).verdict(ownership) == .undecided)
        #expect(try check(right, .state(behind), .state(state(right))).verdict(ownership) == .consistent)
        #expect(try check(right, .legacy, .unreachable).verdict(ownership) == .consistent)
    }

    @Test func aMapThatFitsNoRecordsIsHeldUntilItIsRebuilt() throws {
        var moved = ownership
        moved.records[1] = [
            0: ShardRecord(state: .frozen(to: 2, epoch: 2), epoch: 1), 1: ShardRecord(state: .serving, epoch: 3),
        ]
        moved.records[2] = [1: ShardRecord(state: .gone, epoch: 3)]
        let agreeing = try check(right, .state(state(right)), .state(state(right)))
        #expect(agreeing.verdict(moved).isHold)
        let map = try agreeing.rebuild(moved, lost: []).map
        #expect(
            map[0].move == ShardMap.Move(from: 1, to: 2, epoch: 2, phase: .moving) && map[1] == .init(gid: 1, epoch: 3))
        #expect(moved.conflicts(with: map) == [])
        #expect(throws: KvError.self) { try agreeing.rebuild(ownership, lost: []) }
        moved.records[2] = ownership.records[2]
        #expect(throws: KvError.self) { try agreeing.rebuild(moved, lost: []) }
    }

    @Test func aGroupWithDataLeavesByMigrationAfterAReplayedJoin() throws {
        if case .correct(let commands) = try check(right, .state(state(right)), .unreachable).verdict(ownership) {
            for command in commands { try right.run(command) }
        }
        try right.run(.leave([2]))
        #expect(right.map[1].move == ShardMap.Move(from: 2, to: 1, epoch: 2, phase: .moving))
    }

    @Test func theHashIgnoresMessageText() throws {
        let other = try Bench.controller(shards: 2)
        other.now += 5
        try other.run(.join([1: ["a:1"], 2: ["b:1"]]), id: [1])
        try other.run(.leave([8]), id: [2])
        #expect(try state(other) != state(right))
        #expect(try state(other).hash == state(right).hash)
    }
}

extension ControllerCheck.Verdict {
    fileprivate var isHold: Bool { if case .hold = self { true } else { false } }
}
