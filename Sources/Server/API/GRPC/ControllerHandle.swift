internal import Engines
package import FlotillaSharding
internal import FlotillaTransfer
internal import FoundationEssentials
package import GRPCCore
package import Keyspace
package import Logging
internal import RaftHost
internal import RaftLog

/// Services and background work that a higher module adds to a controller node.
package protocol ControllerExtension: Sendable {
    var services: [any RegistrableRPCService] { get }
    /// The host of each managed replica's address, for leader balancing; `nil` while balancing is paused.
    var hostsByAddress: [String: String]? { get }
    /// The addresses of the hosts' gateways, which enforce users and roles like nodes.
    var gateways: [String] { get }
    /// Returns when the task is cancelled.
    func run() async
}

/// The operations of a controller node that a `ControllerExtension` may use.
package struct ControllerHandle: Sendable {
    let service: ControllerService
    let activator: VersionActivator<ControllerMachine>

    private var node: Node<ControllerMachine> { service.node }

    package var log: Logger { node.log }
    package var options: ServeOptions { node.options }
    package var members: [String] { node.host?.status.membership.members.map(node.address(of:)) ?? [] }

    /// Throws a redirect unless this node is the leader.
    package func leaderTerm() throws -> UInt64 {
        guard let status = node.host?.status, status.role == .leader else { throw node.notLeader() }
        return status.term
    }

    package func activeVersion() throws -> ClusterVersion { try node.activeVersion() }

    /// A linearizable read.
    package func read() async throws -> (hosts: HostsRecord?, held: HeldMap) {
        try await node.read(isUrgent: false) { [layout = node.layout] view in
            guard let map = try ControllerMachine.map(number: nil, layout: layout, in: view) else {
                throw KvError(.unavailable, "the controller has no shard map yet", retryAfterMilliseconds: 100)
            }
            let hold = try ControllerMachine.hold(layout: layout, in: view)
            return (try HostsRecord(layout, in: view), HeldMap(map: map, hold: hold))
        }
    }

    /// False during a `controllerMismatch` alarm, and for a map that a repair has replaced.
    package func isVerified(_ map: ShardMap) -> Bool { service.monitor.isVerified(map) }

    /// Compares the controller's replicas. Returns the IDs of those that did not take part, or `nil` if some differ.
    package func uncheckedMembers() async throws -> [UInt64]? {
        try await service.monitor.uncheckedMembers()?.map(\.rawValue)
    }

    /// Throws `busy` if the record does not follow the stored revision.
    package func store(
        _ record: HostsRecord, joining: [GroupID: [String]], leaving: [GroupID], placing: ShardPlacement?
    ) async throws {
        try VersionGate.checkFeature(placing == nil ? .managedHosts : .placementBySize, active: node.activeVersion())
        _ = try await service.execute(.storeHosts(record, joining: joining, leaving: leaving, placing: placing), Data())
    }

    /// Call it only for a cluster without nodes of an earlier release.
    package func activateManagedHosts() async throws {
        try await activator.activate(ClusterFeature.managedHosts.version)
    }

    /// Returns `nil` unless a node of this cluster responds within 1 s.
    package func status(of address: String, isBrief: Bool) async -> NodeStatus? {
        await node.statusCalls.status(of: address, isBrief: isBrief).flatMap {
            $0.clusterID == node.clusterID ? $0 : nil
        }
    }
}
