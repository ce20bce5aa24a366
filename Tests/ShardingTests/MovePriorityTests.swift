import FlotillaSharding
import Keyspace
import Testing

@Suite struct MovePriorityTests {
    @Test(arguments: [ClusterVersion.v3, .v4]) func onlyVersion4StoresAPriority(version: ClusterVersion) throws {
        let controller = try MachineBench.controller(shards: 1)
        try controller.run(.activateVersion(VersionActivation(version, prepared: activationOfVersion3.prepared)))
        let before = controller.map
        #expect(try controller.refusal(.setMovePriority(.high))?.kind == (version == .v4 ? nil : .precondition))
        try controller.restart()
        #expect(controller.map.changes(since: before) == (version == .v4 ? [.movePriority(.high)] : []))
        #expect(controller.map.number == before.number + (version == .v4 ? 1 : 0))
    }
}
