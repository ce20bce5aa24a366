internal import DequeModule
internal import Dispatch
internal import Engines
internal import FlotillaDataModel
internal import FlotillaScripting
internal import Synchronization

/// The queue and the thread on which a node runs scripts, apart from Raft and the event loop.
final class ScriptRunner: Sendable {
    enum Job: Sendable {
        case run(Request, conflicts: Int)
        /// Receives the error reply if the source does not compile.
        case check([UInt8], @Sendable (Reply?) -> Void)

        fileprivate var bytes: Int {
            switch self {
            case .run(let request, _): (request.single?.payloadBytes ?? 0) + 1_024
            case .check(let source, _): source.count + 1_024
            }
        }
    }

    private static let bytesMax: Int = 64 << 20
    /// An idle thread ends, and frees its interpreter.
    private static let idleSeconds: Int = 60

    private struct State {
        var jobs: Deque<Job> = []
        var bytes: Int = 0
        var hasThread: Bool = false
        var isWaiting: Bool = false
    }

    let cache: ScriptCache = ScriptCache()
    private let state: Mutex<State> = Mutex(State())
    private let wakeup: DispatchSemaphore = DispatchSemaphore(value: 0)

    /// Returns false if the queue is full or the thread cannot start.
    func enqueue(_ job: Job, _ pipeline: RequestPipeline, _ group: LocalGroup) -> Bool {
        state.withLock { state in
            if !state.hasThread {
                state.hasThread = (try? HostThread.detach(name: "scripts") { self.work(pipeline, group) }) != nil
            }
            guard state.hasThread, state.bytes < Self.bytesMax else { return false }
            state.jobs.append(job)
            state.bytes += job.bytes
            if exchange(&state.isWaiting, with: false) { wakeup.signal() }
            return true
        }
    }

    private func work(_ pipeline: RequestPipeline, _ group: LocalGroup) {
        let interpreter: LuaInterpreter = LuaInterpreter()
        while waitForJobs() {
            let round: ScriptRound = ScriptRound(pipeline, group, interpreter)
            while !round.isFull, let job = takeJob() {
                switch job {
                case .run(let request, let conflicts): round.run(request, conflicts: conflicts)
                case .check(let source, let done): done(interpreter.check(source))
                }
            }
            let retries: [Job] = round.commit()
            state.withLock { state in
                state.jobs.prepend(contentsOf: retries)
                state.bytes = retries.reduce(state.bytes) { $0 + $1.bytes }
            }
        }
    }

    private func takeJob() -> Job? {
        state.withLock { state in
            state.bytes -= state.jobs.first?.bytes ?? 0
            return state.jobs.popFirst()
        }
    }

    /// Returns false if the thread is to end.
    private func waitForJobs() -> Bool {
        let isIdle: Bool = state.withLock { state in
            state.isWaiting = state.jobs.isEmpty
            return state.isWaiting
        }
        guard isIdle, wakeup.wait(timeout: .now() + .seconds(Self.idleSeconds)) == .timedOut else { return true }
        return state.withLock { state in
            state.hasThread = !state.jobs.isEmpty
            return state.hasThread
        }
    }
}
