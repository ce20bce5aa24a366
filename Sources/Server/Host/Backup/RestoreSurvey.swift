internal import Client
internal import FlotillaBackup
internal import FlotillaPlacement
internal import FlotillaServer
internal import Keyspace

/// The request of Hosts/InspectBackup.
struct BackupInspection: Codable, Sendable {
    struct Response: Codable, Sendable {
        var found: [BackupLocation] = []
        var summary: BackupSummary?
        var problem: String?
    }

    static let rpc: HostsRPC<BackupInspection, Response> = HostsRPC("InspectBackup")

    let location: BackupLocation
    /// The groups to verify; `nil` to search the location for backups.
    let groups: [GroupID]?

    func execute(on agent: HostAgent) async throws -> Response {
        guard await agent.registry == nil else { throw InitSurvey.alreadyInitialized(agent.options.address) }
        let engine = await agent.engine
        let job = BackupJob(
            operation: groups.map { .inspect(groups: $0, engine: engine) } ?? .list(readsReceipts: false),
            location: location,
            dataDirectory: agent.options.gateway.directory)
        do {
            if groups == nil {
                return Response(found: try await job.run(returning: [StoredBackup].self).map(\.location))
            }
            return Response(summary: try await job.run(returning: BackupSummary.self))
        } catch { return Response(problem: "\(error)") }
    }
}

/// The checks of `init --from`. They change no host, so `init` can be repeated after an error.
struct RestoreSurvey: Sendable {
    let options: HostOptions
    let peers: StatusClient

    /// Chooses a backup, assigns its groups to the registry's hosts, and has each host verify its part.
    func seed(_ registry: inout HostRegistry, from location: BackupLocation, for request: InitRequest) async throws {
        let searches = try await ask(registry.hosts.map { ($0, BackupInspection(location: location, groups: nil)) })
        let found = searches.flatMap(\.response.found)
        let problem = searches.compactMap { host, response in response.problem.map { "\(host.address): \($0)" } }.first
        guard let chosen = try BackupLayout.choose(from: found) else {
            throw KvError(
                .failedPrecondition,
                "no host finds a backup at \(location)\(problem.map { " (\($0))" } ?? ""); give a backup or a schedule's target"
            )
        }
        // All hosts see the same bucket, but a directory may have newer backups on the host that cannot read it.
        if let problem, chosen != location, location.bucketPath == nil {
            throw KvError(
                .failedPrecondition,
                "the newest backup may be unreadable (\(problem)); \(Self.remedy(BackupLayout.choices(among: found)))")
        }
        let remedy = Self.remedy(BackupLayout.choices(among: found, except: chosen))
        let readers = searches.filter { $0.response.found.contains(chosen) }.map(\.host)
        let summary = try await verify(chosen, [(readers[0], [])], remedy: remedy)[0]
        guard options.gateway.clientSecurity.usesTLS || !summary.needsTLS else {
            throw KvError(
                .failedPrecondition,
                "the backup has authentication enabled, which needs TLS; restart the hosts with --certs-dir")
        }
        registry.settings = request.settings(over: summary.settings ?? registry.settings)
        try registry.restore(summary, on: readers.map(\.id), now: BackupSchedule.now)
        let parts = readers.map { ($0, registry.replicas(on: $0.id).map(\.gid)) }.filter { !$1.isEmpty }
        guard try await verify(chosen, parts, remedy: remedy).allSatisfy({ $0 == summary }) else {
            throw KvError(.failedPrecondition, "the hosts have different backups at \(chosen); keep only one of them")
        }
    }

    private static func remedy(_ choices: String?) -> String {
        "fix that, or give --from " + (choices.map { "one of these: \($0)" } ?? "another backup")
    }

    private func verify(_ location: BackupLocation, _ parts: [(ManagedHost, [GroupID])], remedy: String) async throws
        -> [BackupSummary]
    {
        try await ask(parts.map { ($0, BackupInspection(location: location, groups: $1)) }).map { host, response in
            if let summary = response.summary { return summary }
            throw KvError(
                .failedPrecondition,
                "\(host.address) cannot restore \(location): \(response.problem ?? "no response"); \(remedy)")
        }
    }

    private func inspect(_ host: ManagedHost, _ request: BackupInspection) async throws -> BackupInspection.Response {
        do {
            return try await peers.whileResponding(host.address) {
                try await peers.send(BackupInspection.rpc, request, to: host.address, timeout: BackupWorker.timeLimit)
            }
        } catch let error as ClientError { throw KvError(error) }
    }

    private typealias Reply = (host: ManagedHost, response: BackupInspection.Response)

    private func ask(_ requests: [(ManagedHost, BackupInspection)]) async throws -> [Reply] {
        try await withThrowingTaskGroup(of: Reply.self) { group in
            for (host, request) in requests { group.addTask { (host, try await inspect(host, request)) } }
            return try await group.reduce(into: [Reply]()) { $0.append($1) }.sorted {
                $0.host.address < $1.host.address
            }
        }
    }
}
