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
    /// `backup create` gets this long to release its hold on migrations.
    static let stopTime: Duration = .seconds(3)

    private let job: BackupJob
    private let staging: BackupStaging

    /// Writes the outcome to standard output.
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
        switch job.operation {
        case .create(let arguments): try respond { try worker.create(arguments) }
        case .delete: try respond { try worker.store().delete() }
        case .find: try respond { try worker.find() }
        case .inspect(let groups): try respond { try worker.inspect(groups) }
        case .restore(let restore): try respond { try restore.execute(from: worker.store()) }
        }
    }

    private static func respond<Value: Codable>(_ body: () throws -> Value) throws {
        let outcome: BackupJob.Outcome<Value>
        do { outcome = .success(try body()) } catch { outcome = .failure(BackupError("\(error)")) }
        try writeJSON(outcome, isPretty: false)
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
        return try BackupLayout.newestVerified(among: files).map(job.location.appending)
    }

    private func inspect(_ groups: [GroupID]) throws -> BackupSummary {
        let backup = try Backup(Archive(store().read(groups: groups)))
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
