import FlotillaSharding
import Keyspace
import Testing

@Suite struct HostsRecordTests {
    private func store(_ revision: UInt64, joining: [GroupID: [String]] = [:], leaving: [GroupID] = [])
        -> ControllerCommand
    {
        .storeHosts(HostsRecord(revision: revision, document: [1]), joining: joining, leaving: leaving)
    }

    @Test func registryAndShardMapChangeTogetherFromVersion4() throws {
        let controller = try MachineBench.controller(shards: 1)
        try controller.run(.activateVersion(activationOfVersion3))
        #expect(try controller.refusal(store(1))?.kind == .precondition)
        try controller.run(.activateVersion(VersionActivation(.v4, prepared: activationOfVersion3.prepared)))
        #expect(try controller.refusal(store(1)) == nil)
        try controller.restart()
        #expect(try controller.refusal(store(1, joining: [7: ["a:1"]]))?.kind == .busy)
        #expect(try controller.refusal(store(2, leaving: [7]))?.kind == .notFound)
        #expect(try controller.refusal(store(2, joining: [7: ["a:1"]])) == nil)
        #expect(controller.map.groups[7]?.addresses == ["a:1"])
    }
}
