package import Client
package import FlotillaPlacement
internal import FlotillaSharding
internal import Keyspace

extension ClusterProbe {
    /// Why the host or node at this address should not restart now, or `nil` if it can.
    package func refusalToStop(_ address: String, _ health: ClusterHealth) async throws(ClientError) -> String? {
        guard health.observation.map != nil else { return "the controller is unavailable" }
        let (groups, hosts) = (health.groups, health.observation.hosts)
        if let host = hosts?.host(at: address) { return await refusalToStop(host, groups) }
        if let group = groups.first(where: { $0.members.contains { $0.address == address } }) {
            return await refusalToStop(address, in: group)
        }
        // The cluster may know it under another name.
        let status = await nodeStatuses([address]).first?.status
        if let status, status.clusterID == hosts?.registry.clusterID, let host = hosts?.host(at: status.address) {
            return await refusalToStop(host, groups)
        }
        if let status,
            let group = groups.first(where: { $0.gid == status.gid }),
            let member = group.members.first(where: {
                $0.status?.id == status.id && $0.status?.clusterID == status.clusterID
            })
        {
            return await refusalToStop(member.address, in: group)
        }
        let commands = (hosts == nil ? "" : "`host list`, ") + "`group status` and `controller status`"
        throw ClientError(.notFound, "\(address) is not a member of this cluster; \(commands) list the addresses")
    }

    private func refusalToStop(_ host: HostOverview.Host, _ groups: [GroupHealth]) async -> String? {
        let addresses = Set(host.replicas.map(\.address))
        for group in groups {
            if group.readyMembers.count(where: { addresses.contains($0.address) }) > 1 {
                return "it has two members of \(group.name) until placement has removed one"
            }
            for member in group.members where addresses.contains(member.address) {
                if let refusal = await refusalToStop(member.address, in: group) { return refusal }
            }
        }
        let gateway = await nodeStatuses([host.address]).first
        return gateway?.status == nil ? gateway?.refusal : await restartProblem(at: host.address)
    }

    private func refusalToStop(_ address: String, in group: GroupHealth) async -> String? {
        if let refusal = group.refusalToStop(address) { return refusal }
        guard group.members.contains(where: { $0.address == address && $0.status != nil }) else { return nil }
        return await restartProblem(at: address)
    }

    private func restartProblem(at address: String) async -> String? {
        do throws(ClientError) {
            let problem = try await makeStatusClient().restartProblem(at: address)
            return problem.map { "it could not restart with its current files: \($0)" }
        } catch { return "its files could not be checked: \(error.message)" }
    }
}
