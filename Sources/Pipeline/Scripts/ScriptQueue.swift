internal import DequeModule
internal import FlotillaDataModel
internal import FlotillaRESP
internal import Keyspace
internal import Synchronization

/// The scripts that wait for a `ScriptRound`. The next round starts when the previous one has been applied.
final class ScriptQueue: Sendable {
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

        fileprivate func refuse(_ pipeline: RequestPipeline) {
            switch self {
            case .run(let request, _): pipeline.reply(to: request, .failed(.overloaded))
            case .check(_, let done): done(.error("TRYAGAIN too many scripts are waiting"))
            }
        }
    }

    private static let bytesMax: Int = 64 << 20

    private let state: Mutex<(jobs: Deque<Job>, bytes: Int, isRunning: Bool)> = Mutex(([], 0, false))

    func enqueue(_ job: Job, _ pipeline: RequestPipeline) {
        let wasRunning: Bool? = state.withLock { state in
            guard state.bytes < Self.bytesMax else { return nil }
            state.jobs.append(job)
            state.bytes += job.bytes
            return exchange(&state.isRunning, with: true)
        }
        if wasRunning == nil { job.refuse(pipeline) } else if wasRunning == false { startRound(pipeline) }
    }

    private func startRound(_ pipeline: RequestPipeline) {
        if let group = pipeline.group, group.runScripts({ self.run(ScriptRound(pipeline, group, $0)) }) { return }
        pipeline.writeGate.open()
        for job in state.withLock({ exchange(&$0, with: ([], 0, false)).jobs }) { job.refuse(pipeline) }
    }

    private func run(_ round: ScriptRound) {
        while !round.isFull, let job = takeJob() {
            switch job {
            case .run(let request, let conflicts): round.run(request, conflicts: conflicts)
            case .check(let source, let done): done(round.interpreter.check(source))
            }
        }
        round.commit { [self, pipeline = round.pipeline] retries in
            let hasMore = state.withLock { state in
                state.jobs.prepend(contentsOf: retries)
                state.bytes = retries.reduce(state.bytes) { $0 + $1.bytes }
                state.isRunning = !state.jobs.isEmpty
                return state.isRunning
            }
            if hasMore { startRound(pipeline) }
        }
    }

    private func takeJob() -> Job? {
        state.withLock { state in
            state.bytes -= state.jobs.first?.bytes ?? 0
            return state.jobs.popFirst()
        }
    }
}
