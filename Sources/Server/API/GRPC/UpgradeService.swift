internal import Engines
internal import FlotillaSharding
internal import FlotillaTransfer
internal import FoundationEssentials
internal import GRPCCore
internal import Keyspace
internal import RaftLog
internal import Wire

/// The Upgrade service: finalization and the controller's consistency check.
struct UpgradeService<Machine: StateMachine>: Flotilla_V1_Upgrade.SimpleServiceProtocol {
    struct Controller: Sendable {
        let activator: VersionActivator<ControllerMachine>
        let monitor: ControllerMonitor
    }

    let node: Node<Machine>
    /// `nil` on a shard group's node.
    let controller: Controller?

    private func requireController() throws(KvError) -> Controller {
        guard let controller else { throw KvError(.failedPrecondition, "\(node.options.address) is not a controller") }
        return controller
    }

    func prepare(
        request: Flotilla_V1_VersionRequest, context: ServerContext
    ) async throws -> Flotilla_V1_PrepareResponse {
        let party = Party(request.party)
        // A node that is about to join knows no cluster yet.
        if !node.clusterID.isEmpty || party.gid != node.options.gid { try node.check(party) }
        do { try await node.prepare(for: ClusterVersion(rawValue: request.version)) } catch let error as EngineError {
            throw KvError(.failedPrecondition, "cannot prepare \(node.options.address): \(error)")
        }
        var response: Flotilla_V1_PrepareResponse = Flotilla_V1_PrepareResponse()
        response.incarnation = Data(node.incarnation.bytes)
        return response
    }

    func activate(
        request: Flotilla_V1_VersionRequest, context: ServerContext
    ) async throws -> Flotilla_V1_ActivateResponse {
        try node.check(Party(request.party))
        let controller: Controller = try requireController()
        let version: ClusterVersion = ClusterVersion(rawValue: request.version)
        guard version <= node.preparedVersion else {
            throw KvError(.unavailable, "the controller's leader is not prepared for cluster version \(version)")
        }
        try await controller.monitor.requireAgreement()
        try await controller.activator.activate(version)
        return Flotilla_V1_ActivateResponse()
    }

    func readControllerState(
        request: Flotilla_V1_Party, context: ServerContext
    ) async throws -> Flotilla_V1_ControllerStateResponse {
        try node.check(Party(request))
        let state: ControllerReplicaState? = try await offload { [node] in
            let snapshot: any ReadSnapshot = try node.engine.snapshot()
            defer { snapshot.close() }
            return try ControllerReplicaState(node.layout, in: snapshot)
        }
        guard let state else { throw KvError(.unavailable, "this node has no shard map") }
        var response: Flotilla_V1_ControllerStateResponse = Flotilla_V1_ControllerStateResponse()
        response.state = Data(state.encoded)
        return response
    }

    func readShardRecords(
        request: Flotilla_V1_Party, context: ServerContext
    ) async throws -> Flotilla_V1_ShardRecordsResponse {
        try node.check(Party(request))
        var response: Flotilla_V1_ShardRecordsResponse = Flotilla_V1_ShardRecordsResponse()
        for (shard, record) in try await node.read({ [node] in try GroupReader(node.layout, in: $0).records() }) {
            response.records[shard.rawValue] = Data(record.encoded)
        }
        return response
    }

    func rebuildMap(
        request: Flotilla_V1_RebuildMapRequest, context: ServerContext
    ) async throws -> Flotilla_V1_RebuildMapResponse {
        var response: Flotilla_V1_RebuildMapResponse = Flotilla_V1_RebuildMapResponse()
        response.number = try await requireController().monitor.rebuildMap(
            lost: Set(request.lostGids.map { GroupID($0) }))
        return response
    }
}
