internal import Engines
internal import FlotillaBackup
internal import FlotillaInspect
internal import FlotillaPlacement
internal import FlotillaSharding
internal import FlotillaSystem
internal import FlotillaTransfer
internal import FoundationEssentials
internal import Glibc
internal import Keyspace
internal import Synchronization

/// The process that executes one `BackupJob`. It ends, with its children, when the host closes its standard input.
package struct BackupWorker: Sendable {
    /// For creating or verifying one backup.
    package static let timeLimit: Duration = .seconds(86_400)
    /// `backup create` gets this long to release its hold on migrations. The removal of leases gets as long again.
    static let stopTime: Duration = .seconds(3)
    private static let isStopping: Atomic<Bool> = Atomic(false)

    private let job: BackupJob
    private let staging: BackupStaging

    /// Writes the result to standard output.
    package static func run(_ json: String) throws {
        guard getpgrp() == getpid(), let job = try? JSONDecoder().decode(BackupJob.self, from: Data(json.utf8)) else {
            throw BackupError("only `flotilla start` runs this command; use `flotilla backup schedule`")
        }
        let worker = BackupWorker(job: job, staging: job.makeStaging())
        defer { worker.staging.remove() }
        let signals = SignalWatch { _ in worker.stop() }
        defer { signals.end() }
        try HostThread.detach(name: "lifeline") {
            _ = try? StandardInput.read()
            worker.stop()
        }
        try writeJSON(worker.execute(), isPretty: false)
    }

    private func execute() throws -> any Encodable {
        if case .probe = job.operation { return TargetListing(marker: try job.target?.probe(staging)) }
        let marker = try job.target?.check(staging)
        let store = try job.location.store(staging)
        let lease = takeLease()
        defer { lease?.end() }
        do {
            switch job.operation {
            case .create(let arguments): return try create(arguments)
            case .delete(let lapsedLeases, let kept): return try delete(despite: lapsedLeases, keeping: kept)
            case .list(let readsReceipts): return try store.list(readsReceipts: readsReceipts)
            case .survey, .probe:
                let backups = try store.list(readsReceipts: false).filter(\.hasFiles)
                return TargetListing(
                    marker: marker, numbers: backups.compactMap { BackupLayout.number(of: $0.location.name) })
            case .verify: return try store.verify()
            case .restoreKeys(let arguments, nil):
                return try runFlotilla(["backup", "restore", store.download()] + arguments)
            case .restoreKeys(let arguments, let point?):
                let scratch = try staging.directory("child")
                return try runFlotilla(
                    ["backup", "restore", job.location.description, "--at", point.argument] + arguments,
                    staging: scratch
                ) { try staging.checkSpace(for: scratch) }
            case .inspect(let groups, let engine): return try inspect(groups, in: store, for: engine)
            case .restore(let restore): return try restore.execute(from: store)
            case .surveyLog(let tip): return try ArchivedLog(in: job.location, staging).survey(knownTip: tip)
            case .storeSegment(let name, let directory, let host):
                guard let target = job.target else { throw BackupError("there is no backup schedule") }
                try ArchivedLog.store(name, from: directory, in: target, by: host, staging)
                return NoContent()
            case .reportLog(let verifies):
                let log = try ArchivedLog(in: job.location, staging)
                return try verifies ? log.verify() : log.report
            case .replay(let point, let out):
                return try ArchivedLog.open(job.location.description, staging).replay(to: point, into: out)
            }
        } catch { throw BackupError(store.describe("\(error)")) }
    }

    /// A host may restore from a target that it cannot write to, so a failure is ignored.
    private func takeLease() -> ReaderLease? {
        switch job.operation {
        case .verify, .restoreKeys(_, nil), .restore:
            try? ReaderLease.take(on: job.location.description, staging: staging)
        // `init --from` restores these groups next, in other jobs.
        case .inspect(let groups, _) where !groups.isEmpty:
            try? ReaderLease.take(on: job.location.description, staging: staging, lingers: true)
        default: nil
        }
    }

    /// Ends the process group. The signal handler calls it again, because it receives the SIGTERM too.
    private func stop() {
        guard !Self.isStopping.exchange(true, ordering: .relaxed) else { return }
        kill(0, SIGTERM)
        let deadline = ContinuousClock.now + Self.stopTime
        while BackupTool.isRunning.load(ordering: .sequentiallyConsistent), ContinuousClock.now < deadline {
            usleep(20_000)
        }
        // The target or the staging disk may stall.
        try? HostThread.detach(name: "stop timeout") {
            sleep(UInt32(Self.stopTime.components.seconds))
            kill(0, SIGKILL)
        }
        ReaderLease.endAll()
        staging.abandon()
        kill(0, SIGKILL)
    }

    /// Returns the output.
    private func runFlotilla(_ arguments: [String], staging scratch: String? = nil, check: () throws -> Void = {})
        throws
        -> String
    {
        // A client's variables, such as FLOTILLA_USER, would replace the node's identity.
        var environment = ProcessInfo.processInfo.environment.filter { !$0.key.hasPrefix("FLOTILLA_") }
        environment[BackupStaging.variable] = try job.location.bucketPath == nil ? scratch : staging.directory("child")
        let flotilla = BackupTool(name: "flotilla", program: "/proc/self/exe", environment: environment)
        do { return try flotilla.run(arguments + ["-w", "json"], check: check).joined() } catch {
            throw BackupError(String("\(error)".trimmingPrefix("flotilla: ")))
        }
    }

    private func create(_ clientArguments: [String]) throws -> BackupReceipt {
        let (location, isLocal) = (job.location, job.location.bucketPath == nil)
        try job.target?.makeDirectory(location)
        let written = isLocal ? location.description : try staging.directory("child")
        let output = try runFlotilla(["backup", "create", "--out", location.description] + clientArguments) {
            try staging.checkSpace(for: written)
        }
        // An upload verifies itself.
        if isLocal, let finding = try StoreVerifier.verify(written).damage.first {
            throw BackupError("the new backup is damaged: \(finding.place): \(finding.problem); check the disk")
        }
        // The share may have been unmounted meanwhile.
        try job.target?.check(staging)
        let receipt = try JSONDecoder().decode(BackupReceipt.self, from: Data(output.utf8))
        try location.parent().store(staging).write(
            location.name + BackupLayout.markerSuffix, Array(JSONEncoder().encode(receipt)))
        return receipt
    }

    private func delete(despite lapsedLeases: Set<String>, keeping kept: Set<UInt64>?) throws -> BackupDeletion {
        let (store, name) = (try job.location.parent().store(staging), job.location.name)
        let names = try store.names(in: "")
        let leases = BackupLeases.files(of: name, among: names)
        guard leases.isSubset(of: lapsedLeases) else { return .leased(leases) }
        let hasMarker = names.contains(name + BackupLayout.markerSuffix)
        if hasMarker { try store.delete(file: name + BackupLayout.markerSuffix) }
        if names.contains(name) { try store.delete(folder: name) }
        for lease in leases { try store.delete(file: lease) }
        if let kept, names.contains(BackupLayout.logName) {
            try ArchivedLog(in: store.location, staging).prune(expecting: kept)
        }
        return .done(hadFiles: hasMarker || names.contains(name))
    }

    private func inspect(_ groups: [GroupID], in store: any BackupStore, for engine: EngineName) throws -> BackupSummary
    {
        let backup = try Backup(store.openArchive(groups: groups))
        try VersionGate.checkEngine(engine, active: ClusterVersion(of: backup.controller.header))
        try backup.verifyFiles(of: groups)
        var summary = BackupSummary(
            location: job.location, seal: backup.archive.seal, createdAt: backup.archive.manifest.createdAtMs,
            shards: backup.map.shardCount, groups: backup.archive.manifest.groups.map(\.gid))
        (summary.needsTLS, summary.warning) = (try backup.hasAuthentication(), backup.archive.consistencyWarning)
        if let record = try HostsRecord(of: backup.controller.header) {
            guard let registry = try? JSONDecoder().decode(HostRegistry.self, from: Data(record.document)) else {
                throw BackupError("this build cannot read the backup's settings; use the release that made it")
            }
            (summary.settings, summary.schedule) = (registry.settings, registry.backup?.settings)
        }
        return summary
    }
}
