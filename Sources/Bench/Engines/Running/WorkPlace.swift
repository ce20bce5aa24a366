internal import Engines
internal import FlotillaCommandSupport
internal import FoundationEssentials
internal import Glibc
internal import Synchronization

/// The directory of a run, below the one that it was given. It is removed at its end, also when a signal ends it.
final class WorkPlace {
    let path: String
    /// Above it, if it wasn't there before. It stays if somebody else has put something there.
    private let made: String?
    private var signals: SignalWatch?
    private let isEnding = Atomic<Bool>(false)
    private static let removalsMax = 100

    init(_ given: String?) throws {
        let root = given ?? FileManager.default.temporaryDirectory.path
        made = FileManager.default.fileExists(atPath: root) ? nil : root
        path = "\(root)/flotilla-bench-\(getpid())"
        try makeDirectory(path)
    }

    func remove() {
        removeTree(path, itself: true)
        if let made { rmdir(made) }
    }

    private var isClear: Bool {
        ((try? FileManager.default.contentsOfDirectory(atPath: path)) ?? []).isEmpty
    }

    /// Never returns once a signal is ending the run: the processes that it ends look like failures meanwhile.
    func waitIfEnding() {
        while isEnding.load(ordering: .relaxed) { sleep(1) }
    }

    /// On a signal: ends these processes, removes the directory and exits.
    func ended(by processes: [ChildProcess]) {
        let cleanUp = CleanUp(place: self, processes: processes)
        signals = SignalWatch { cleanUp.run(code: 128 + $0) }
    }

    private struct CleanUp: @unchecked Sendable {
        let place: WorkPlace
        let processes: [ChildProcess]

        func run(code: Int32) {
            place.isEnding.store(true, ordering: .relaxed)
            for process in processes { process.kill() }
            // A process that is still dying may make another file.
            for _ in 0..<WorkPlace.removalsMax {
                place.remove()
                if place.isClear { break }
                usleep(20_000)
            }
            ProcessEnd.now(code)
        }
    }
}
