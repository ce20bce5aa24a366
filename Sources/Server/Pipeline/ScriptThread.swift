internal import Dispatch
internal import Engines
internal import FlotillaRESP
internal import FlotillaScripting
internal import FlotillaSystem
internal import Synchronization

/// The thread that owns the Lua interpreter. It starts on demand and ends when it is idle.
final class ScriptThread: Sendable {
    private struct Job { let run: @Sendable (any ScriptInterpreter) -> Void }

    private static let idleSeconds: Int = 60

    private let state: Mutex<(next: Job?, hasThread: Bool)> = Mutex((nil, false))
    private let wakeup: DispatchSemaphore = DispatchSemaphore(value: 0)

    /// Requires that the previous job has started. Returns false if the thread cannot start.
    func run(_ body: @escaping @Sendable (any ScriptInterpreter) -> Void) -> Bool {
        state.withLock { state in
            guard state.hasThread || (try? HostThread.detach(name: "scripts") { self.work() }) != nil else {
                return false
            }
            state = (Job(run: body), true)
            wakeup.signal()
            return true
        }
    }

    private func work() {
        let interpreter = LuaInterpreter()
        while let job = nextJob() { job.run(interpreter) }
    }

    private func nextJob() -> Job? {
        let timedOut = wakeup.wait(timeout: .now() + .seconds(Self.idleSeconds)) == .timedOut
        return state.withLock { state in
            state.hasThread = state.next != nil
            // A job that arrived after the timeout has signalled too.
            if timedOut, state.hasThread { wakeup.wait() }
            return state.next.take()
        }
    }
}
