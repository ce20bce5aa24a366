package import Client
package import FlotillaBackup
package import FlotillaInspect
package import FlotillaPlacement
internal import FlotillaServer
package import FlotillaTransfer
internal import Keyspace
internal import Synchronization

/// The request of Hosts/RunBackupTask. A host has the mounts and S3 keys that an operator's machine may lack.
package struct BackupTask: Codable, Sendable {
    package enum Action: Codable, Sendable {
        case probe
        /// One backup below a target that is not the schedule's.
        case create
        case list
        case verify
        case restore(KeyRestore)

        // Since release 0.5.0. Earlier hosts refuse a new case, but would ignore a new field.

        case restorePart(KeyRestore, RestorePoint?, ShardSelection)
        case reportLog(verifies: Bool)
        /// For `init --from`: writes the state at a point as a backup, beside the others.
        case replay(RestorePoint)
    }

    package struct KeyRestore: Codable, Sendable {
        package var onlyPrefix: [UInt8] = []
        package var prefix: [UInt8] = []
        package var overwrites: Bool = false
        package var isDryRun: Bool = false
        package var rate: Double?

        package init() {}

        fileprivate var arguments: [String] {
            var words = ["--on-host", "--existing=\(overwrites ? "overwrite" : "keep")"]
            if !onlyPrefix.isEmpty { words.append("--only-prefix=\(BytesText.escaped(onlyPrefix))") }
            if !prefix.isEmpty { words.append("--prefix=\(BytesText.escaped(prefix))") }
            if let rate { words.append("--rate=\(rate)") }
            return words + (isDryRun ? ["--dry-run"] : [])
        }
    }

    /// It has the field of the action, or a problem.
    package struct Response: Codable, Sendable {
        package var marker: String?
        package var backups: [StoredBackup]?
        package var verdict: BackupVerdict?
        /// The JSON output of the restore.
        package var restored: String?
        package var problem: String?
        package var log: LogReport?
        package var notes: [String]?

        package init(
            marker: String? = nil, backups: [StoredBackup]? = nil, verdict: BackupVerdict? = nil,
            restored: String? = nil, problem: String? = nil, log: LogReport? = nil, notes: [String]? = nil
        ) {
            (self.marker, self.backups, self.verdict) = (marker, backups, verdict)
            (self.restored, self.problem, self.log, self.notes) = (restored, problem, log, notes)
        }
    }

    static let rpc: HostsRPC<BackupTask, Response> = HostsRPC("RunBackupTask")
    private static let runningMax: Int = 8
    private static let running: Atomic<Int> = Atomic(0)

    private let action: Action
    private let location: BackupLocation

    package init(_ action: Action, at location: BackupLocation) { (self.action, self.location) = (action, location) }

    /// Throws `unavailable` if the host is down, or runs an earlier release.
    package func send(to address: String, by client: StatusClient) async throws -> Response {
        try await client.whileResponding(address) {
            try await client.send(Self.rpc, self, to: address, timeout: BackupWorker.timeLimit)
        }
    }

    func execute(on agent: HostAgent) async throws -> Response {
        if case .replay(let point) = action {
            guard await agent.registry == nil else { throw InitSurvey.alreadyInitialized(agent.options.address) }
            return await counted { try await replay(to: point, in: agent.options.gateway.directory) }
        }
        guard let registry = await agent.registry, !registry.clusterID.isEmpty else {
            throw KvError(.unavailable, "\(agent.options.address) has not joined a cluster yet")
        }
        return await counted { try await execute(in: registry, host: agent.id, agent.options) }
    }

    private func counted(_ body: () async throws -> Response) async -> Response {
        let count = Self.running.add(1, ordering: .relaxed).newValue
        defer { Self.running.subtract(1, ordering: .relaxed) }
        guard count <= Self.runningMax else {
            return Response(problem: "it runs \(Self.runningMax) backup commands already; retry when one has ended")
        }
        do { return try await body() } catch { return Response(problem: "\(error)") }
    }

    /// The response has neither a backup nor a problem if this host finds no backup at the location.
    private func replay(to point: RestorePoint, in dataDirectory: String) async throws -> Response {
        @Sendable func job(_ operation: BackupJob.Operation, at location: BackupLocation) -> BackupJob {
            BackupJob(operation: operation, location: location, dataDirectory: dataDirectory)
        }
        let found = try await job(.list(readsReceipts: false), at: location).run(returning: [StoredBackup].self)
        let directories = Set(try found.map { try $0.location.parent() })
        guard let directory = directories.first else { return Response() }
        guard directories.count == 1 else {
            let choices = directories.map(\.description).sorted().prefix(10).joined(separator: ", ")
            throw BackupError("there are backups of \(directories.count) clusters; name one of these: \(choices)")
        }
        let out = try directory.appending("\(randomID().prefix(8)).replayed")
        do {
            let notes = try await job(.replay(point, into: out), at: location).run(returning: [String].self)
            return Response(backups: [StoredBackup(location: out)], notes: notes)
        } catch {
            _ = await Task { try await job(.delete(lapsedLeases: []), at: out).run(returning: BackupDeletion.self) }
                .result
            throw error
        }
    }

    private func execute(in registry: HostRegistry, host: HostID, _ options: HostOptions) async throws -> Response {
        @Sendable func run<Value: Decodable & Sendable>(
            _ operation: BackupJob.Operation, at location: BackupLocation, in target: BackupTarget?
        ) async throws -> Value {
            try await BackupJob(
                operation: operation, location: location, dataDirectory: options.gateway.directory, target: target
            ).run(returning: Value.self)
        }
        // The files below the mount point of the schedule's target must not pass for its backups.
        let scheduled = registry.backup.map(\.settings.target).flatMap {
            "\(location)/".hasPrefix("\($0)/") ? registry.backupTarget($0, on: host) : nil
        }
        let target = registry.backupTarget(location, on: host)
        func restore(_ arguments: [String], at point: RestorePoint?) async throws -> Response {
            let arguments = arguments + options.clientArguments("--endpoints", in: registry)
            return Response(
                restored: try await run(.restoreKeys(arguments: arguments, at: point), at: location, in: scheduled))
        }
        switch action {
        case .probe: return Response(marker: (try await run(.probe, at: location, in: target) as TargetListing).marker)
        case .list: return Response(backups: try await run(.list(readsReceipts: true), at: location, in: scheduled))
        case .verify: return Response(verdict: try await run(.verify, at: location, in: scheduled))
        case .restore(let keys): return try await restore(keys.arguments, at: nil)
        case .restorePart(let keys, let point, let shards):
            return try await restore(keys.arguments + shards.arguments, at: point)
        case .reportLog(let verifies):
            return Response(log: try await run(.reportLog(verifies: verifies), at: location, in: scheduled))
        case .replay: throw InitSurvey.alreadyInitialized(options.address)
        case .create:
            let now = BackupSchedule.now
            let backup = try target.clusterDirectory.appending(
                BackupLayout.name(startedAt: now, tag: String(randomID().prefix(8)), number: registry.revision))
            let operation = BackupJob.Operation.create(
                clientArguments: options.clientArguments("--controllers", in: registry))
            do {
                let receipt: BackupReceipt = try await run(operation, at: backup, in: target)
                return Response(backups: [StoredBackup(location: backup, startedAtMs: now, receipt: receipt)])
            } catch {
                // No schedule knows these files. The task also runs after the caller has gone.
                _ = await Task { try await run(.delete(lapsedLeases: []), at: backup, in: target) as BackupDeletion }
                    .result
                throw error
            }
        }
    }
}

extension ShardSelection {
    fileprivate var arguments: [String] {
        switch self {
        case .all: []
        case .groups(let gids): ["--only-group=" + gids.map(\.description).joined(separator: ",")]
        case .shards(let shards): ["--only-shard=" + shards.map(\.description).joined(separator: ",")]
        }
    }
}
