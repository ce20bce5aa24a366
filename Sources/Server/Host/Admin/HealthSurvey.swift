internal import Client
package import FlotillaPlacement
internal import FlotillaServer
internal import FlotillaSharding
internal import FlotillaTransfer
internal import Keyspace

/// Collects the observations for `ClusterHealth`.
package struct HealthSurvey: Sendable {
    /// Followers get this long to reach the commit index of the first sample.
    private static let catchUpTime: Duration = .seconds(1)

    let cluster: ClusterProbe

    package init(cluster: ClusterProbe) { self.cluster = cluster }

    package func run() async throws -> ClusterHealth { try await complete(observeController()) }

    /// Adds the replicas' statuses to the controller's part of an observation.
    func complete(_ partial: HealthObservation) async throws -> ClusterHealth {
        var observation = partial
        var addresses = observation.map?.groups.mapValues(\.addresses) ?? [:]
        addresses[.controller] = cluster.addresses
        let groups = await addresses.concurrentMap { [clusterID = observation.map?.clusterID] gid, listed in
            let nodes = await members(of: gid, at: listed, clusterID: clusterID)
            return (gid, nodes)
        }
        for (gid, nodes) in groups {
            if nodes.allSatisfy({ $0.status == nil }) { try nodes.throwRefusal() }
            observation.members[gid] = nodes.map { .init(address: $0.address, status: $0.status, refusal: $0.refusal) }
        }
        await probeSilentHosts(in: &observation)
        let first = ClusterHealth(observation)
        guard first.needsSecondSample else { return first }
        try await Task.sleep(for: Self.catchUpTime)
        let later = await cluster.nodeStatuses(groups.flatMap(\.1).filter { $0.status != nil }.map(\.address))
        observation.members = observation.members.mapValues { members in
            members.map { member in
                guard member.status != nil else { return member }
                return .init(address: member.address, status: later.first { $0.address == member.address }?.status)
            }
        }
        return ClusterHealth(observation, earlier: first)
    }

    /// The controller notices a lost host only after several seconds, and again after each election.
    private func probeSilentHosts(in observation: inout HealthObservation) async {
        guard let hosts = observation.hosts?.overview.hosts else { return }
        let responders = observation.members.values.joined().filter { $0.status != nil }.map(\.address)
        let silent = hosts.filter { $0.status == .up && !$0.replicas.contains { responders.contains($0.address) } }
        let down = await cluster.nodeStatuses(silent.map(\.address)).filter { $0.status == nil }.map(\.address)
        for (index, var host) in hosts.enumerated() where silent.contains(host) {
            guard down.contains(host.address) || observation.hosts?.host(at: host.address)?.id != host.id else {
                continue
            }
            host.status = .down
            for replica in host.replicas.indices { host.replicas[replica].leader = false }
            observation.hosts?.overview.hosts[index] = host
        }
    }

    func observeController() async throws -> HealthObservation {
        var observation = HealthObservation(now: BackupSchedule.now)
        do throws(ClientError) {
            let controller = cluster.makeController()
            (observation.map, observation.hosts) = try await (controller.query().map, controller.hosts())
            observation.isManaged = observation.hosts != nil
        } catch {
            guard error.code == .unavailable else { throw error }
            observation.controllerError = error.message
            let client = StatusClient(timeout: .milliseconds(500), security: cluster.security)
            let engines = await cluster.addresses.concurrentMap { (try? await client.node($0))?.engine }
            observation.isManaged = engines.contains(NodeStatus.gatewayEngine)
        }
        return observation
    }

    private func members(of gid: GroupID, at addresses: [String], clusterID: [UInt8]?) async -> [AskedNode] {
        guard let clusterID else { return await cluster.resolvedStatuses(addresses) }
        return await ClusterSurvey.members(of: gid, at: addresses, clusterID: clusterID, cluster)
    }
}
