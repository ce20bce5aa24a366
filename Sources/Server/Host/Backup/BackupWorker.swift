internal import Engines
internal import FlotillaCommandSupport
internal import FlotillaInspect
internal import FlotillaPlacement
internal import FlotillaSharding
internal import FoundationEssentials
internal import Glibc
internal import Keyspace
internal import Synchronization

/// The process that executes one `BackupJob`. It ends, with its children, when the host closes its standard input.
package struct BackupWorker {
    /// For creating or verifying one backup.
    package static let timeLimit: Duration = .seconds(86_400)
    /// `backup create` gets this long to release its hold on migrations.
    static let stopTime: Duration = .seconds(3)
    private static let clustersListedMax: Int = 50

    private let job: BackupJob
    private let staging: BackupStaging

    /// Writes the result to standard output.
    package static func run(_ json: String) throws {
        guard getpgrp() == getpid(), let job = try? JSONDecoder().decode(BackupJob.self, from: Data(json.utf8)) else {
            throw BackupError("only `flotilla start` runs this command; use `flotilla backup schedule`")
        }
        let signals = SignalWatch { _ in stop() }
        defer { signals.end() }
        try HostThread.detach(name: "lifeline") {
            _ = try? StandardInput.read()
            stop()
        }
        let worker = BackupWorker(job: job, staging: BackupStaging(dataDirectory: job.dataDirectory))
        defer { worker.staging.remove() }
        try writeJSON(worker.execute(), isPretty: false)
    }

    private func execute() throws -> any Encodable {
        switch job.operation {
        case .create(let arguments): try create(arguments)
        case .delete: try store().delete()
        case .find: try find()
        case .inspect(let groups, let engine): try inspect(groups, for: engine)
        case .restore(let restore): try restore.execute(from: store())
        }
    }

    private static func stop() {
        kill(0, SIGTERM)
        let deadline = ContinuousClock.now + stopTime
        while BackupTool.isRunning.load(ordering: .sequentiallyConsistent), ContinuousClock.now < deadline {
            usleep(20_000)
        }
        kill(0, SIGKILL)
    }

    private func store() throws -> any BackupStore {
        guard let path = job.location.bucketPath else { return DirectoryStore(path: job.location.description) }
        return S3Store(bucketPath: path, rclone: try Rclone(), staging: staging)
    }

    private func create(_ clientArguments: [String]) throws -> UInt64 {
        // A client's variables, such as FLOTILLA_USER, would replace the node's identity.
        let environment = ProcessInfo.processInfo.environment.filter { !$0.key.hasPrefix("FLOTILLA_") }
        let flotilla = BackupTool(name: "flotilla", program: "/proc/self/exe", environment: environment)
        var bytes: UInt64 = 0
        try store().write { path in
            try flotilla.run(["backup", "create", "--out", path] + clientArguments) {
                try staging.checkSpace(for: path)
            }
            if let finding = try StoreVerifier.verify(path).damage.first {
                throw BackupError("the new backup is damaged: \(finding.place): \(finding.problem); check the disk")
            }
            bytes = try Archive(path).manifest.fileBytes
        }
        return bytes
    }

    private func find() throws -> [BackupLocation] {
        let files = try store().list()
        if files.contains("MANIFEST.json") { return [job.location] }
        return try BackupLayout.newestVerified(among: files).prefix(Self.clustersListedMax).map(job.location.appending)
    }

    private func inspect(_ groups: [GroupID], for engine: EngineName) throws -> BackupSummary {
        let backup = try Backup(Archive(store().read(groups: groups)))
        try VersionGate.checkEngine(engine, active: ClusterVersion(of: backup.controller.header))
        try backup.verifyFiles(of: groups)
        var summary = BackupSummary(
            location: job.location, seal: backup.archive.seal, createdAt: backup.archive.manifest.createdAtMs,
            shards: backup.map.shardCount, groups: backup.archive.manifest.groups.map(\.gid))
        summary.needsTLS = try backup.hasAuthentication()
        if let record = try HostsRecord(of: backup.controller.header) {
            guard let registry = try? JSONDecoder().decode(HostRegistry.self, from: Data(record.document)) else {
                throw BackupError("this build cannot read the backup's settings; use the release that made it")
            }
            (summary.settings, summary.schedule) = (registry.settings, registry.backup?.settings)
        }
        return summary
    }
}
