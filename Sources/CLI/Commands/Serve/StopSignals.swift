import Dispatch
internal import FlotillaSystem
import Glibc
import Synchronization

/// SIGINT, SIGTERM, and, for a child of `flotilla local`, the end of its standard input: the parent is gone.
final class StopSignals: @unchecked Sendable {
    private let raised = Occurrence()
    /// Kept alive; written only here.
    private let sources: [any DispatchSourceSignal]

    init(exitWithParent: Bool = false) {
        sources = [SIGINT, SIGTERM].map { number in
            signal(number, SIG_IGN)
            return DispatchSource.makeSignalSource(signal: number, queue: .global())
        }
        for source in sources {
            source.setEventHandler { [raised] in raised.happen() }
            source.resume()
        }
        if exitWithParent {
            do throws(ThreadFailure) {
                try HostThread.detach(name: "parent") { [raised] in
                    var byte: UInt8 = 0
                    while read(0, &byte, 1) > 0 {}
                    raised.happen()
                }
            } catch {
                // Nobody would hear of the parent's end.
                raised.happen()
            }
        }
    }

    var isRaised: Bool { raised.hasHappened }

    /// Returns once one has come, or the task is cancelled.
    func wait() async { await raised.wait() }
}

/// Something that happens once. Who waits for it is woken.
final class Occurrence: Sendable {
    private struct State {
        var hasHappened = false
        var lastID = 0
        var waiting: [Int: CheckedContinuation<Void, Never>] = [:]
    }

    private let state = Mutex(State())

    var hasHappened: Bool { state.withLock { $0.hasHappened } }

    func happen() {
        let woken = state.withLock { state in
            state.hasHappened = true
            defer { state.waiting = [:] }
            return Array(state.waiting.values)
        }
        for continuation in woken { continuation.resume() }
    }

    /// Returns once it has happened, or the task is cancelled.
    func wait() async {
        let id = state.withLock { state in
            state.lastID += 1
            return state.lastID
        }
        await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                let isOver = state.withLock { state in
                    // A cancellation that comes later finds the continuation.
                    if state.hasHappened || Task.isCancelled { return true }
                    state.waiting[id] = continuation
                    return false
                }
                if isOver { continuation.resume() }
            }
        } onCancel: {
            state.withLock { $0.waiting.removeValue(forKey: id) }?.resume()
        }
    }
}
