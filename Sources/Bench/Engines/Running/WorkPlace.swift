internal import Engines
internal import FlotillaSystem
internal import FoundationEssentials
internal import Glibc
internal import Synchronization

/// The directory of a run, below the one that it was given. It is removed at its end, also when a signal ends it.
/// Only its owner can enter it, because it may hold copies of users' data.
final class WorkPlace: @unchecked Sendable {
    let path: String
    /// Above it, if it wasn't there before. It stays if somebody else has put something there.
    private let made: String?
    private var signals: SignalWatch?
    private let isEnding = Atomic<Bool>(false)
    private let processes: Mutex<[ChildProcess]> = Mutex([])
    private static let exitSecondsMax: Int = 30

    init(_ given: String?) throws {
        let root = given ?? FileManager.default.temporaryDirectory.path
        made = FileManager.default.fileExists(atPath: root) ? nil : root
        try makeDirectory(root)
        path = "\(root)/flotilla-bench-\(getpid())-\(String(UInt32.random(in: 0 ... .max), radix: 36))"
        guard mkdir(path, 0o700) == 0 else { throw BenchError.system("creating \(path)") }
        signals = SignalWatch { self.end(code: 128 + $0) }
    }

    func remove() {
        removeTree(path, itself: true)
        if let made { rmdir(made) }
    }

    /// Never returns once a signal is ending the run: the processes that it ends look like failures meanwhile.
    func waitIfEnding() {
        while isEnding.load(ordering: .relaxed) { sleep(1) }
    }

    func endOnSignal(_ process: ChildProcess) { processes.withLock { $0 = $0.filter(\.isRunning) + [process] } }

    /// Keeps the lock until the exit, so that no further worker starts its work.
    private func end(code: Int32) {
        isEnding.store(true, ordering: .relaxed)
        processes.withLock { processes in
            // A host first stops its replicas.
            for process in processes { process.terminate() }
            // A process that is still dying may make another file.
            for _ in 0..<Self.exitSecondsMax * 100 where processes.contains(where: \.isRunning) { usleep(10_000) }
            for process in processes { process.kill() }
            remove()
            ProcessEnd.now(code)
        }
    }
}
