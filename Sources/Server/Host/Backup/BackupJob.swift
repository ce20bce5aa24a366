internal import Engines
internal import FlotillaBackup
internal import FlotillaPlacement
internal import FlotillaServer
internal import FlotillaSystem
internal import FlotillaTransfer
internal import FoundationEssentials
internal import Glibc

/// Work on a backup's files. It runs in a `BackupWorker` process, so that a stalled mount or a damaged file cannot stop
/// the host.
struct BackupJob: Codable, Sendable {
    enum Operation: Codable, Sendable {
        /// Creates, stores and verifies a backup. Returns a `BackupReceipt`.
        case create(clientArguments: [String])
        /// Deletes the backup, unless it has other lease files than these. Returns a `BackupDeletion`.
        /// With the numbers of the kept backups, it also deletes the log that they do not need.
        case delete(lapsedLeases: Set<String>, kept: Set<UInt64>? = nil)
        /// Returns the `StoredBackup`s at the location.
        case list(readsReceipts: Bool)
        /// Returns a `TargetListing` of the target.
        case survey
        /// Returns a `TargetListing` with only the marker.
        case probe
        /// Returns a `BackupVerdict`.
        case verify
        /// Runs `flotilla backup restore`, and returns its output.
        case restoreKeys(arguments: [String], at: RestorePoint? = nil)
        /// Verifies these groups' files, and that the engine may hold them. Returns a `BackupSummary`.
        case inspect(groups: [GroupID], engine: EngineName)
        case restore(ReplicaRestore)
        /// Returns a `LogSurvey` of a cluster's directory.
        case surveyLog(knownTip: SegmentName?)
        /// Uploads the segment from a local directory.
        case storeSegment(SegmentName, directory: String, host: HostID)
        /// Returns the `LogReport` of a cluster's directory.
        case reportLog(verifies: Bool)
        /// Writes the state at a point as a backup. Returns notes for the user.
        case replay(RestorePoint, into: BackupLocation)
    }

    private static let outputBytesMax: Int = 3 << 20
    /// The capacity of a pipe.
    private static let pieceBytes: Int = 64 << 10
    private static let pollInterval: Duration = .milliseconds(200)

    let operation: Operation
    let location: BackupLocation
    let dataDirectory: String
    /// It is checked first.
    var target: BackupTarget?
    var stagingID: UUID = UUID()

    private var timeLimit: Duration {
        switch operation {
        case .list(readsReceipts: false), .survey, .probe: .seconds(30)
        case .storeSegment: .seconds(120)
        case .surveyLog: .seconds(300)
        case .list, .delete, .reportLog(verifies: false): .seconds(600)
        case .create, .inspect, .restore, .verify, .restoreKeys, .reportLog, .replay: BackupWorker.timeLimit
        }
    }

    /// The worker's command line.
    func words() throws -> [String] { ["backup", "worker", try jsonText(self, isPretty: false)] }

    func makeStaging() -> BackupStaging { BackupStaging(dataDirectory: dataDirectory, id: stagingID) }

    /// Cancellation stops the worker.
    func run<Value: Decodable>(returning: Value.Type) async throws -> Value {
        let exit = Wakeup()
        let worker = try SupervisedProcess(words()) { exit.signal() }
        defer {
            // A worker that was stopped or killed has left its temporary files.
            if worker.child.exitCode != 0 { try? HostThread.detach(name: "staging") { makeStaging().remove() } }
        }
        let deadline = ContinuousClock.now + timeLimit
        var output: [UInt8] = []
        while worker.child.isRunning, !Task.isCancelled, .now < deadline, output.count <= Self.outputBytesMax {
            await exit.wait(upTo: Self.pollInterval)
            output += worker.readOutput(upTo: Self.pieceBytes)
        }
        guard let code = worker.child.exitCode else {
            worker.child.terminate()
            // Waits also in a cancelled task, because the caller may delete the worker's files next.
            await Task { await exit.wait(upTo: BackupWorker.stopTime * 2 + .seconds(1)) }.value
            if output.count > Self.outputBytesMax { throw BackupError("\(location) has too many backups to list") }
            throw BackupError(Task.isCancelled ? "it was interrupted" : "\(location) took longer than \(timeLimit)")
        }
        // A worker that was killed has left its children in its process group.
        if code > 128 { kill(-worker.child.id, SIGTERM) }
        guard code == 0 else { throw BackupError(worker.readFailure(after: output)) }
        return try JSONDecoder().decode(Value.self, from: Data(output + worker.readOutput(upTo: Self.pieceBytes)))
    }
}

enum BackupDeletion: Codable, Sendable {
    case done(hadFiles: Bool)
    /// Nothing was deleted, because the backup has these lease files.
    case leased(Set<String>)
}

/// What a host has found at a target.
struct TargetListing: Codable, Sendable {
    var marker: String?
    /// The numbers of this cluster's complete backups.
    var numbers: [UInt64] = []
}
