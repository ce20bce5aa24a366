internal import Engines
internal import FlotillaCommandSupport
internal import FlotillaPlacement
internal import FoundationEssentials
internal import Glibc

struct BackupError: Error, CustomStringConvertible {
    let description: String

    init(_ description: String) { self.description = description }
}

/// Work on a backup's files. It runs in a `BackupWorker` process, so that a stalled mount or a damaged file cannot stop
/// the host.
struct BackupJob: Codable, Sendable {
    enum Operation: Codable, Sendable {
        /// Creates, stores and verifies a backup. Returns its size.
        case create(clientArguments: [String])
        /// Returns whether there were any files.
        case delete
        /// Returns the location if it is a backup, or else each cluster's newest verified backup below it.
        case find
        /// Verifies these groups' files, and that the engine may hold them. Returns a `BackupSummary`.
        case inspect(groups: [GroupID], engine: EngineName)
        case restore(ReplicaRestore)
    }

    /// The capacity of a pipe.
    private static let outputBytesMax: Int = 64 << 10

    let operation: Operation
    let location: BackupLocation
    let dataDirectory: String

    private var timeLimit: Duration {
        switch operation {
        case .find: .seconds(30)
        case .delete: .seconds(600)
        case .create, .inspect, .restore: BackupWorker.timeLimit
        }
    }

    /// The worker's command line.
    func words() throws -> [String] { ["backup", "worker", try jsonText(self, isPretty: false)] }

    /// Cancellation stops the worker.
    func run<Value: Decodable>(returning: Value.Type) async throws -> Value {
        let exit = Wakeup()
        let worker = try SupervisedProcess(words()) { exit.signal() }
        await exit.wait(upTo: timeLimit)
        guard let code = worker.child.exitCode else {
            worker.child.terminate()
            // Waits also in a cancelled task, because the caller may delete the worker's files next.
            await Task { await exit.wait(upTo: BackupWorker.stopTime + .seconds(1)) }.value
            throw BackupError(Task.isCancelled ? "it was interrupted" : "\(location) took longer than \(timeLimit)")
        }
        // A worker that was killed has left its children in its process group.
        if code > 128 { kill(-worker.child.id, SIGTERM) }
        guard code == 0 else { throw BackupError(worker.readFailure()) }
        return try JSONDecoder().decode(Value.self, from: Data(worker.readOutput(upTo: Self.outputBytesMax)))
    }
}
