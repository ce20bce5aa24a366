internal import DequeModule
internal import FlotillaDataModel
internal import FlotillaRESP
internal import Keyspace
internal import Synchronization

/// The scripts of one lane that wait for a `ScriptRound`. The next round starts when the previous one has been applied.
final class ScriptQueue: Sendable {
    enum Job: Sendable {
        case run(ScriptJob)
        /// Receives the error reply if the source does not compile.
        case check([UInt8], @Sendable (Reply?) -> Void)

        fileprivate var bytes: Int {
            switch self {
            case .run(let job): job.bytes
            case .check(let source, _): source.count + 1_024
            }
        }

        fileprivate func refuse(_ pipeline: RequestPipeline) {
            switch self {
            case .run(let job): pipeline.reply(to: job.request, .failed(.overloaded))
            case .check(_, let done): done(.error("TRYAGAIN too many scripts are waiting"))
            }
        }
    }

    private static let bytesMax: Int = 64 << 20

    private let lane: ScriptLane
    private let state: Mutex<(jobs: Deque<Job>, bytes: Int, isRunning: Bool)> = Mutex(([], 0, false))

    init(_ lane: ScriptLane) { self.lane = lane }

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
        let retries = lane == .writing ? takeRetries() : []
        if lane == .writing { pipeline.writeGate.hold(Set(retries.map { $0.transaction.slot })) }
        guard let slow = retries.first, slow.milliseconds >= ScriptRound.millisecondsMax, let group = pipeline.group
        else { return schedule(retries, pipeline) }
        // Writes that are already in the log would waste another long run.
        group.propose([slow.barrier], isUrgent: false) { _, _ in self.schedule(retries, pipeline) }
    }

    /// Retries get a round of their own, so that no other script prolongs the hold on their slots.
    private func takeRetries() -> [ScriptJob] {
        var (retries, milliseconds): ([ScriptJob], UInt64) = ([], 0)
        while case .run(let job)? = state.withLock({ $0.jobs.first }), job.isRetry {
            milliseconds += max(job.milliseconds, job.lead)
            guard retries.isEmpty || milliseconds < ScriptRound.millisecondsMax else { break }
            retries.append(job)
            _ = takeJob()
        }
        return retries
    }

    private func schedule(_ retries: [ScriptJob], _ pipeline: RequestPipeline) {
        let lead = retries.map { $0.lead }.max() ?? 0
        let isScheduled =
            pipeline.group.map { group in
                group.runScripts(in: lane) {
                    self.run(ScriptRound(pipeline, group, $0, self.lane, lead: lead), retries)
                }
            } ?? pipeline.gateway?.runScripts(in: lane) { self.checkNext(with: $0, pipeline) }
        guard isScheduled != true else { return }
        if lane == .writing { pipeline.writeGate.hold([]) }
        let waiting = state.withLock { exchange(&$0, with: ([], 0, false)).jobs }
        for job in retries.map(Job.run) + waiting { job.refuse(pipeline) }
    }

    private func run(_ round: ScriptRound, _ retries: [ScriptJob]) {
        var remaining = retries[...]
        while !round.isFull, let job = retries.isEmpty ? takeJob() : remaining.popFirst().map(Job.run) {
            switch job {
            case .run(let job): round.run(job)
            case .check(let source, let done): done(round.interpreter.check(source))
            }
        }
        round.commit { [self, remaining, pipeline = round.pipeline] conflicts in
            endRound(requeuing: (conflicts + remaining).map(Job.run), pipeline)
        }
    }

    /// A gateway forwards scripts, so it only compiles them.
    private func checkNext(with interpreter: any ScriptInterpreter, _ pipeline: RequestPipeline) {
        let job = takeJob()
        if case .check(let source, let done)? = job { done(interpreter.check(source)) } else { job?.refuse(pipeline) }
        endRound(requeuing: [], pipeline)
    }

    private func endRound(requeuing jobs: [Job], _ pipeline: RequestPipeline) {
        let hasMore = state.withLock { state in
            state.jobs.prepend(contentsOf: jobs)
            state.bytes = jobs.reduce(state.bytes) { $0 + $1.bytes }
            state.isRunning = !state.jobs.isEmpty
            return state.isRunning
        }
        if hasMore { startRound(pipeline) }
    }

    private func takeJob() -> Job? {
        state.withLock { state in
            state.bytes -= state.jobs.first?.bytes ?? 0
            return state.jobs.popFirst()
        }
    }
}
