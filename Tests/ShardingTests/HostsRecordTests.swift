import FlotillaSharding
import Keyspace
import Testing

@Suite struct HostsRecordTests {
    private func store(_ revision: UInt64, joining: [GroupID: [String]] = [:], leaving: [GroupID] = [])
        -> ControllerCommand
    {
        .storeHosts(HostsRecord(revision: revision, document: [1]), joining: joining, leaving: leaving)
    }

    @Test func placementBySizeNeedsVersion5AndEndsBalancingByCount() throws {
        let controller = try MachineBench.controller(shards: 4)
        try controller.run(.activateVersion(VersionActivation(.v4, prepared: activationOfVersion3.prepared)))
        try controller.run(store(1, joining: [7: ["a:1"]]))
        var placement = ShardPlacement()
        func place(_ revision: UInt64) -> ControllerCommand {
            .storeHosts(
                HostsRecord(revision: revision, document: [1]), joining: [8: ["b:1"]], leaving: [], placing: placement)
        }
        #expect(try controller.refusal(place(2))?.kind == .precondition)
        try controller.run(.activateVersion(VersionActivation(.v5, prepared: activationOfVersion3.prepared)))
        try controller.run(place(2))
        try controller.run(.pin(1, to: 7))
        try controller.restart()
        #expect(controller.map.moves.isEmpty && controller.map.movedByOperator == [1])
        placement.moves = [(0, 7, 8), (1, 7, 8), (2, 8, 7), (3, 7, 9), (4, 7, 8)].map {
            PlannedMove(shard: $0, from: $1, to: $2)
        }
        try controller.run(place(3))
        #expect(controller.map.moves.map(\.shard) == [0])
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
