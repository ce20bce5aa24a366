internal import Client
internal import FlotillaPlacement
internal import FlotillaServer
internal import Keyspace

/// Executes `flotilla init` on a host.
///
/// Every host in a `--join` list must respond and belong to no cluster. One durable write then decides between
/// concurrent commands: on the host with the lowest ID, or on an adopted controller.
struct ClusterInitializer: Sendable {
    /// Milliseconds within which a running cluster calls a wiped host.
    private static let rejoinTime: UInt64 = 7_000

    let own: HostIdentity
    let options: HostOptions
    let peers: StatusClient

    static func alreadyInitialized(_ address: String) -> KvError {
        KvError(.failedPrecondition, "the cluster of \(address) is already initialized; see `flotilla host list`")
    }

    /// Returns the first registry. The other hosts fetch it from their peers.
    func run(_ request: InitRequest) async throws -> HostRegistry {
        if let problem = request.settings().problem { throw KvError(.invalidArgument, problem) }
        var hosts = try await discover()
        if hosts.allSatisfy({ $0.registry == nil }), let uptime = hosts.map(\.uptimeMilliseconds).min(),
            uptime < Self.rejoinTime
        {
            try await Task.sleep(for: .milliseconds(Self.rejoinTime - uptime))
            hosts = try await discover()
        }
        for host in hosts {
            guard let existing = host.registry else { continue }
            guard existing.id == request.id else { throw Self.alreadyInitialized(host.address) }
            return existing
        }
        var registry = HostRegistry(id: request.id, settings: request.settings())
        for host in hosts {
            if let problem = registry.admit(HostReport(id: host.id, address: host.address, zone: host.zone)) {
                throw KvError(.failedPrecondition, "\(host.address) cannot join: \(problem)")
            }
        }
        let keepsBackupReplicas = request.from != nil && request.replicas == nil
        guard hosts.count >= registry.settings.replicas || keepsBackupReplicas else {
            throw KvError(
                .unavailable,
                "\(registry.settings.replicas) replicas need as many hosts, but only "
                    + "\(hosts.map(\.address).sorted().joined(separator: ", ")) responded; start more hosts with --join, "
                    + "or lower --replicas")
        }
        if let controllers = request.adopt { return try await adopt(controllers, into: registry) }
        if let location = request.from {
            try await RestoreSurvey(options: options, peers: peers).seed(&registry, from: location, for: request)
        } else {
            registry.assign(.controller, to: own.id, as: .initial)
        }
        return try await claim(registry, among: hosts)
    }

    private func claim(_ registry: HostRegistry, among hosts: [HostIdentity]) async throws -> HostRegistry {
        do { _ = try await peers.send(HostRPC.claim, registry, to: hosts[0].address) } catch { throw KvError(error) }
        return registry
    }

    /// Returns the hosts in order of ID. It stops early at one that belongs to a cluster.
    private func discover() async throws -> [HostIdentity] {
        var found = [own]
        var asked: Set<String> = []
        var failures: [String: String] = [:]
        while found.allSatisfy({ $0.registry == nil }), found.count <= HostRegistry.hostsMax {
            let required = Set(found.flatMap { $0.join + [$0.address] })
            if let (address, reason) = failures.filter({ required.contains($0.key) }).min(by: <) {
                throw KvError(.unavailable, "init needs the host \(address): \(reason); start it, or correct --join")
            }
            let next = required.union(found.flatMap(\.callers)).subtracting(asked)
            if next.isEmpty { break }
            asked.formUnion(next)
            for address in next.sorted() {
                do {
                    let host = try await peers.send(HostRPC.identify, IdentifyRequest(), to: address)
                    found = found.filter { $0.processID != host.processID } + [host]
                } catch { failures[address] = error.message }
            }
        }
        return found.sorted { $0.id < $1.id }
    }

    private func adopt(_ controllers: [String], into registry: HostRegistry) async throws -> HostRegistry {
        var group = ManagedGroup(gid: .controller, isJoined: true)
        group.adoptedAddresses = controllers
        var report = HostReport(id: own.id, address: own.address, zone: own.zone)
        (report.registryID, report.seed) = (registry.id, registry)
        report.seed?.groups = [group]
        // The operator moves the clients first.
        report.seed?.isPaused = true
        let client = ControllerClient(
            endpoints: controllers, deadline: .seconds(5), security: options.gateway.clientSecurity)
        let response: ReportResponse
        do { response = try await client.report(report) } catch {
            throw KvError(
                .failedPrecondition,
                "cannot adopt the cluster: \(error.message) (it must run this release, with the upgrade finalized)")
        }
        guard let stored = response.registry else { throw KvError(.failedPrecondition, response.rejection ?? "") }
        return stored
    }
}

extension KvError {
    init(_ error: ClientError) {
        self.init(error.code == .unavailable ? .unavailable : .failedPrecondition, error.message)
    }
}
