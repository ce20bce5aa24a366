internal import Glibc
internal import Synchronization

/// Runs a task shortly after each `schedule`. The thread exists only while there is work.
package final class MaintenanceThread: Sendable {
    private struct State {
        var task: (@Sendable () -> Void)?
        var isScheduled: Bool = false
        var hasThread: Bool = false
    }

    private static let delayMicroseconds: UInt32 = 500_000

    private let state: Mutex<State> = Mutex(State())
    private let running: Mutex<Void> = Mutex(())

    package init() {}

    package func start(_ task: @escaping @Sendable () -> Void) { state.withLock { $0.task = task } }

    package func schedule() {
        state.withLock { state in
            state.isScheduled = true
            guard !state.hasThread, state.task != nil else { return }
            // After a failure, the next call tries again.
            state.hasThread = (try? HostThread.detach(name: "compactor") { [self] in run() }) != nil
        }
    }

    /// Waits for a running task and releases it.
    package func stop() {
        state.withLock { $0.task = nil }
        running.withLock { _ in }
    }

    private func run() {
        repeat { usleep(Self.delayMicroseconds) } while running.withLock({ _ in runIfScheduled() })
    }

    private func runIfScheduled() -> Bool {
        let task: (@Sendable () -> Void)? = state.withLock { state in
            (state.hasThread, state.isScheduled) = (state.isScheduled && state.task != nil, false)
            return state.hasThread ? state.task : nil
        }
        task?()
        return task != nil
    }
}
