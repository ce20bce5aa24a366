internal import FlotillaSharding
internal import FlotillaTransfer
internal import Keyspace

/// The controller, as a shard group's `DriverRunner` uses it.
struct GroupController: ControllerPeer {
    let node: Node<GroupMachine>
    let link: ControllerLink
    /// Receives an unverified map. Redirects may use it, because each group checks ownership against its own records.
    let adoptUnverified: @Sendable (ShardMap) -> Void

    func map(newerThan number: UInt64?) async throws -> ShardMap {
        let (map, isVerified, members): (ShardMap, Bool, [String])
        do {
            // A long poll would delay the news that the controller is back.
            (map, isVerified, members) = try await link.config(newerThan: node.controllerContact.isLost ? nil : number)
        } catch {
            if !Task.isCancelled { node.controllerContact.failed(reason(of: error)) }
            throw error
        }
        if map.clusterID == node.clusterID {
            await node.controllerContact.responded(members: members)
            if isVerified { try await node.updateFence(by: map) } else { adoptUnverified(map) }
        } else {
            node.controllerContact.failed("it belongs to another cluster")
        }
        guard isVerified else { throw KvError(.busy, "the controller has not verified its shard map") }
        return map
    }

    func report(_ shard: ShardEpoch, _ event: ControllerCommand.MoveEvent) async throws {
        try await link.report(shard, event)
    }

    func report(gid: GroupID, _ addresses: [String], membershipIndex: UInt64, identity: [UInt8]) async throws {
        try await link.report(gid: gid, addresses, membershipIndex: membershipIndex, identity: identity)
    }

    func synchronize(before command: GroupCommand) async throws {
        switch command {
        // A group that has shards but no policy counts as open during a controller outage.
        case .adopt, .expect, .reset, .thaw: try await node.storePolicy()
        default: break
        }
        guard command.mayFollowDataLoss else { return }
        try await VersionActivator(node: node).require(.uniqueKeyVersions, ifActiveIn: link)
    }
}
