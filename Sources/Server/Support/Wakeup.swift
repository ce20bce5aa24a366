internal import Dispatch
internal import Synchronization

/// Milliseconds of a clock that is never set.
package func monotonicTime() -> UInt64 { DispatchTime.now().uptimeNanoseconds / 1_000_000 }

/// A sleep of one task that another task can end early. A signal before the sleep is not lost.
package final class Wakeup: Sendable {
    private let state: Mutex<(isSignalled: Bool, sleep: Task<Void, any Error>?)> = Mutex((false, nil))

    package init() {}

    package func signal() {
        state.withLock { state in
            state.isSignalled = true
            return state.sleep
        }?.cancel()
    }

    package func wait(upTo duration: Duration) async {
        let sleep = state.withLock { state in
            state.sleep = state.isSignalled ? nil : Task { try await Task.sleep(for: duration) }
            return state.sleep
        }
        await withTaskCancellationHandler {
            _ = await sleep?.result
        } onCancel: {
            sleep?.cancel()
        }
        state.withLock { $0 = (false, nil) }
    }
}
