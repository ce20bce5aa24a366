internal import FlotillaDataModel
internal import FlotillaSharding
internal import Keyspace
internal import Synchronization

/// The log entries of one `ScriptRound`, from their proposal to the replies and retries.
///
/// Apply validates every entry, so a stale snapshot costs a retry and never a wrong result. A damaged replica would
/// validate its own wrong reads, so a result counts only after a quorum has confirmed it.
struct ScriptProposal: Sendable {
    private typealias Applied = Result<GroupReply, KvError>
    private static let conflict: Applied = .success(.refused(.busy(CommandRefusal.scriptConflict.message)))

    let pipeline: RequestPipeline
    let group: any GroupReplica
    let lane: ScriptLane
    /// The time for which the scripts have run, in monotonic milliseconds.
    let time: UInt64
    var attempts: [(job: ScriptJob, effects: CommandBatch)] = []
    /// One for each attempt.
    var entries: [[UInt8]] = []

    /// Once the engine has the effects, `done` receives the scripts that must run again.
    func submit(done: @escaping @Sendable ([ScriptJob]) -> Void) {
        guard !attempts.isEmpty else { return done(retries(of: [])) }
        // Each script has seen the writes of the earlier ones, so none is proposed.
        guard !attempts.contains(where: { pipeline.precedesPause($0.job.request) }) else {
            for attempt in attempts { pipeline.applied(attempt.job.request, .failure(.paused)) }
            return done(retries(of: []))
        }
        let start = pipeline.supports(.scriptConfirmation) ? group.appliedIndex : nil
        let unconfirmed = [Applied](repeating: .failure(.unconfirmedScript), count: attempts.count)
        let progress = Mutex((pending: attempts.count, results: unconfirmed))
        group.propose(entries, isUrgent: false) { index, result in
            let results: [Applied]? = progress.withLock { progress in
                progress.results[index] = result
                progress.pending -= 1
                return progress.pending == 0 ? progress.results : nil
            }
            guard let results else { return }
            // Without a retry, the next round need not wait for the confirmation.
            let hasConflict = results.contains(Self.conflict)
            let finish: @Sendable (Bool) -> Void = { isConfirmed in
                let conflicts = reply(results, isConfirmed: isConfirmed)
                if hasConflict { done(retries(of: conflicts)) }
            }
            if let start, results.contains(where: { (try? $0.get()) != nil }) {
                group.confirmScripts(after: start, done: finish)
            } else {
                finish(true)
            }
            if !hasConflict { done(retries(of: [])) }
        }
    }

    /// Returns the positions of the conflicts, which get no reply yet.
    private func reply(_ results: [Applied], isConfirmed: Bool) -> [Int] {
        attempts.indices.filter { index in
            let result = isConfirmed ? results[index] : results[index].flatMap { _ in .failure(.unconfirmedScript) }
            guard result != Self.conflict else { return true }
            let request = attempts[index].job.request
            if case .success(.transacted) = result { request.operation = .execute(attempts[index].effects) }
            pipeline.applied(request, result)
            return false
        }
    }

    /// Also releases the held writes, unless the first script must run again.
    private func retries(of conflicts: [Int]) -> [ScriptJob] {
        let retries = conflicts.compactMap(retry)
        if lane == .writing, retries.isEmpty || retries[0].request !== attempts[0].job.request {
            pipeline.writeGate.hold([])
        }
        return retries
    }

    private func retry(_ index: Int) -> ScriptJob? {
        var (job, effects) = attempts[index]
        // A later script may have lost only because it had seen the writes of an earlier one.
        job.conflicts += index == 0 ? 1 : 0
        if job.isRetry { job.heldMilliseconds += max(job.milliseconds, job.lead) }
        job.isRetry = true
        if job.liveFor <= max(pipeline.host.milliseconds, time) - time + 1 { job.racesExpiry = true }
        if job.hasTooManyConflicts {
            pipeline.reply(to: job.request, .failed(KvError(.busy, CommandRefusal.scriptConflict.message)))
        } else if !job.needsValidation, effects.first.writtenKeys.isEmpty {
            pipeline.readingScripts.enqueue(.run(job), pipeline)
        } else {
            return job
        }
        return nil
    }
}
