internal import Engines
internal import FlotillaCommandSupport
internal import FlotillaPlacement
internal import FoundationEssentials
internal import Glibc

struct BackupError: Error, Codable, CustomStringConvertible {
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
        /// Verifies these groups' files. Returns a `BackupSummary`.
        case inspect(groups: [GroupID])
        case restore(ReplicaRestore)
    }

    enum Outcome<Value: Codable>: Codable {
        case success(Value)
        case failure(BackupError)
    }

    private static let pollInterval: Duration = .milliseconds(50)
    private static let outputBytesMax: Int = 1 << 20

    let operation: Operation
    let location: BackupLocation
    let dataDirectory: String

    private var timeLimit: Duration {
        switch operation {
        case .find: .seconds(30)
        case .delete: .seconds(600)
        case .create, .inspect, .restore: .seconds(86_400)
        }
    }

    /// Cancellation stops the worker.
    func run<Value: Codable>(returning: Value.Type) async throws -> Value {
        let output = try OutputPipe(bytesMax: Self.outputBytesMax)
        let lifeline = try makePipe()
        defer { for end in [lifeline.reading, lifeline.writing] { close(end) } }
        let worker = try ChildProcess(
            ["backup", "worker", jsonText(self, isPretty: false)], input: lifeline.reading, output: output.writing,
            errors: STDERR_FILENO)
        let deadline = ContinuousClock.now + timeLimit
        while worker.isRunning, !Task.isCancelled, ContinuousClock.now < deadline {
            output.drain()
            try? await Task.sleep(for: Self.pollInterval)
        }
        guard let code = worker.exitCode else {
            await Self.stop(worker)
            throw BackupError(Task.isCancelled ? "it was interrupted" : "\(location) took longer than \(timeLimit)")
        }
        output.drain()
        switch try? JSONDecoder().decode(Outcome<Value>.self, from: Data(output.bytes)) {
        case .success(let value): return value
        case .failure(let error): throw error
        case nil:
            // A worker that crashed has left its children in its process group.
            kill(-worker.id, SIGTERM)
            throw BackupError("the backup process ended with code \(code); see the host's log")
        }
    }

    /// Waits, also in a cancelled task, because the caller may delete the worker's files next.
    private static func stop(_ worker: ChildProcess) async {
        worker.terminate()
        let deadline = ContinuousClock.now + BackupWorker.stopTime + .seconds(1)
        await Task {
            while worker.isRunning, ContinuousClock.now < deadline { try? await Task.sleep(for: pollInterval) }
        }.value
    }
}
