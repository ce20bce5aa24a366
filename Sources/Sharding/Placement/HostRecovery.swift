package import Keyspace

/// Decides which replicas of a surviving host continue alone after other hosts are lost.
package struct HostRecovery: Sendable {
    package enum Verdict: Sendable, Equatable {
        /// Forcing a membership would split the group.
        case keepsQuorum
        case soleSurvivor
        /// The voters at these addresses survive too, and may have more recent logs.
        case otherSurvivors([String])
    }

    /// The surviving host's replicas.
    package let replicas: [ManagedReplica]
    /// The addresses of the other hosts that survive.
    package let otherHosts: [String]
    /// The addresses of the hosts that the operator has called lost.
    package let lostAddresses: [String]
    private let registry: HostRegistry
    private let lost: Set<HostID>

    /// - Parameter names: of the lost hosts.
    package init(on survivor: HostID, lost names: [String], in registry: HostRegistry) throws(KvError) {
        var addresses = [registry[host: survivor]?.address]
        for name in names {
            guard let host = try? registry.host(named: name), host.id != survivor else {
                let others = registry.hosts.filter { $0.id != survivor }.map { "\($0.address) (ID \($0.id))" }
                throw KvError(
                    .invalidArgument,
                    "--lost \(name.debugDescription) is not one of the other hosts: \(others.joined(separator: ", "))")
            }
            addresses.append(host.address)
        }
        self.registry = registry
        lostAddresses = Set(addresses.dropFirst().compactMap(\.self)).sorted()
        otherHosts = registry.hosts.filter { $0.state != .removed && !addresses.contains($0.address) }.map(\.address)
        // Includes the earlier directories of hosts that were wiped.
        lost = Set(registry.hosts.filter { $0.id != survivor && addresses.contains($0.address) }.map(\.id))
        replicas = registry.replicas(on: survivor).filter(\.state.runs)
    }

    /// The groups with data of which no replica survives.
    package var lostGroups: [ManagedGroup] {
        registry.groups.filter { $0.isJoined && !$0.members.isEmpty && $0.replicas.allSatisfy(isLost) }
    }

    /// A voter that the registry does not know counts as a survivor, unless it has an address of a lost host.
    ///
    /// - Parameter memberships: the voters' addresses by ID, as the replica has applied them and at the end of its log.
    package func verdict(on replica: ManagedReplica, memberships: [[UInt64: String]]) -> Verdict {
        let survivors = memberships.map { voters in
            voters.filter { id, address in
                !(registry[group: replica.gid]?[replica: id].map(isLost) ?? isOnLostHost(address))
            }
        }
        if zip(survivors, memberships).allSatisfy({ 2 * $0.count > $1.count }) { return .keepsQuorum }
        let others = Set(survivors.joined().filter { $0.key != replica.id }.map(\.value))
        return others.isEmpty ? .soleSurvivor : .otherSurvivors(others.sorted())
    }

    /// Whether a host that responds at a lost address may have data of this cluster, and so is not lost.
    ///
    /// A wiped host has a new ID, and has no data until a group makes it a member. Only its own registry may show that.
    package func isServing(_ host: HostIdentity) -> Bool {
        guard let theirs = host.registry, theirs.id == registry.id else { return false }
        return (registry.replicas(on: host.id) + theirs.replicas(on: host.id)).contains { $0.state != .joining }
    }

    private func isOnLostHost(_ address: String) -> Bool {
        registry.hosts.contains { lost.contains($0.id) && $0.owns(address) }
    }

    private func isLost(_ replica: ManagedReplica) -> Bool { replica.host.map(lost.contains) == true }
}
