import Engines
import FlotillaAuth
import FlotillaSharding
import Keyspace
import RaftLog
import Testing

@Suite struct AuthStateTests {
    private let addRole = AuthChange.addRole("r", [.monitor])

    private func policy(_ bench: MachineBench<some StateMachine>) throws -> AuthPolicy {
        try AuthPolicy(row: AuthPolicy.row(of: bench.layout, in: bench.engine.snapshot()))
    }

    private func finalizedController() throws -> MachineBench<ControllerMachine> {
        let bench = try MachineBench.controller()
        try bench.run(.activateVersion(VersionActivation(.v3, prepared: [Incarnation(high: 1, low: 1)])))
        return bench
    }

    @Test func version2StoresNoPolicy() throws {
        let (controller, group) = (try MachineBench.controller(), try MachineBench.group())
        #expect(try controller.refusal(.changeAuth(addRole))?.kind == .precondition)
        try group.run(.storePolicy(AuthPolicy().applying(addRole)))
        #expect(try [policy(controller), policy(group)] == [AuthPolicy(), AuthPolicy()])
    }

    @Test func aRetryDoesNotUndoALaterChange() throws {
        let bench = try finalizedController()
        try bench.run(.changeAuth(addRole), id: [1])
        try bench.run(.changeAuth(.removeRole("r")), id: [2])
        #expect(try bench.run(.changeAuth(addRole), id: [1]) == .map(bench.map))
        #expect(try policy(bench).revision == 2)
    }

    @Test(arguments: [0, 1]) func theControllerCheckRepairsThePolicy(winner: Int) throws {
        let benches = try [finalizedController(), finalizedController()]
        try benches[0].run(.changeAuth(addRole))
        try benches[1].run(.passTime)
        let states = try benches.compactMap { try ControllerReplicaState($0.layout, in: $0.engine.snapshot()) }
        #expect(states[0].hash != states[1].hash)
        try benches[1 - winner].run(.adoptState(states[winner]))
        #expect(try policy(benches[0]) == policy(benches[1]))
    }
}
