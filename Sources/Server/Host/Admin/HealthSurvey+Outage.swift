internal import Client
package import FlotillaPlacement
internal import FlotillaSharding
internal import FlotillaTransfer
internal import Keyspace

extension HealthSurvey {
    /// A working controller responds within this time, so that the hosts are not asked.
    private static let headStart: Duration = .milliseconds(500)
    private static let censusTimeout: Duration = .milliseconds(1_250)

    /// Like `run`, but without a controller it reports what the reachable hosts know.
    ///
    /// - Parameter waitsForQuorum: waits for the controller until the timeout, even if most of its replicas are down.
    package func runOrAskHosts(waitsForQuorum: Bool) async throws -> (health: ClusterHealth, census: HostCensus?) {
        let controller = Task { try await observeController() }
        let outage = Task { () -> HostCensus? in
            guard !waitsForQuorum, (try? await Task.sleep(for: Self.headStart)) != nil,
                let census = await takeCensus(), !census.mayElectController
            else { return nil }
            controller.cancel()
            return census
        }
        defer { outage.cancel() }
        var observation = try await controller.value
        guard observation.controllerError != nil else { return (try await complete(observation), nil) }
        var census = await outage.value
        if census != nil {
            observation.controllerError = "too few of its replicas respond for a quorum"
        } else if observation.isManaged {
            census = await takeCensus()
        }
        guard let census else { return (try await complete(observation), nil) }
        observation.isManaged = true
        for group in census.registry.groups where group.isJoined {
            observation.members[group.gid] = group.addresses.map {
                GroupHealth.Member(address: $0, status: census.statuses[$0])
            }
        }
        return (ClusterHealth(observation), census)
    }

    /// Returns `nil` if no endpoint is a host of a cluster.
    private func takeCensus() async -> HostCensus? {
        let client = StatusClient(timeout: Self.censusTimeout, security: cluster.security)
        guard let registry = await firstRegistry(client), !registry.clusterID.isEmpty else { return nil }
        var (census, asked) = (HostCensus(registry), Set<String>())
        // The second round asks only the addresses that a newer registry has added.
        for _ in 0..<2 {
            let (hosts, replicas) = (
                census.hostAddresses.subtracting(asked), census.replicaAddresses.subtracting(asked)
            )
            asked.formUnion(hosts.union(replicas))
            async let identities = hosts.concurrentMap { await client.storedState(of: $0, timeout: Self.censusTimeout) }
            let statuses = await replicas.concurrentMap { ($0, try? await client.node($0)) }
            for case let identity? in await identities { census.record(identity) }
            for case (let address, let status?) in statuses { census.record(status, at: address) }
        }
        return census
    }

    /// An endpoint that hangs does not delay it.
    private func firstRegistry(_ client: StatusClient) async -> HostRegistry? {
        await withTaskGroup(of: HostRegistry?.self) { tasks in
            defer { tasks.cancelAll() }
            for address in cluster.addresses {
                tasks.addTask { await client.storedState(of: address, timeout: Self.censusTimeout)?.registry }
            }
            for await case let registry? in tasks { return registry }
            return nil
        }
    }
}
