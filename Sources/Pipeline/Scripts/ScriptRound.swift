internal import Engines
internal import FlotillaDataModel
internal import FlotillaRESP
internal import FlotillaSharding
internal import Keyspace
internal import RaftLog

/// Runs queued scripts in order, and proposes their effects.
final class ScriptRound {
    static let millisecondsMax: UInt64 = 20
    private static let bytesMax: Int = 4 << 20

    let pipeline: RequestPipeline
    let interpreter: any ScriptInterpreter
    private let group: any GroupReplica
    private let runner: ScriptRunner
    private let start: UInt64
    private var proposal: ScriptProposal
    private var bytes: Int = 0

    /// - Parameter lead: see `ScriptJob.lead`.
    init(
        _ pipeline: RequestPipeline, _ group: any GroupReplica, _ interpreter: any ScriptInterpreter,
        _ lane: ScriptLane, lead: UInt64
    ) {
        (self.pipeline, self.group, self.interpreter) = (pipeline, group, interpreter)
        runner = ScriptRunner(pipeline, group, interpreter, lead: lane == .writing ? lead : nil)
        start = pipeline.host.milliseconds
        proposal = ScriptProposal(pipeline: pipeline, group: group, lane: lane, time: start + lead)
    }

    var isFull: Bool { bytes >= Self.bytesMax || pipeline.host.milliseconds - start >= Self.millisecondsMax }

    func run(_ queued: ScriptJob) {
        var job = queued
        let request = job.request
        do {
            if let error = request.backpressure { throw error }
            if proposal.lane == .writing, pipeline.precedesPause(request) { throw KvError.paused }
            if request.isSlotlessScript {
                let first = try runner.run(job.transaction, of: job)
                return pipeline.reply(to: request, executed: outcome(of: job, after: first))
            }
            guard let effects = try proposal.lane == .writing ? write(&job) : read(job) else { return }
            proposal.entries.append(try pipeline.reserveEntry(effects: effects, for: request, in: group))
            proposal.attempts.append((job, effects))
            // Other commands of a MULTI may return large values.
            bytes += effects.payloadBytes + (effects.traits.contains(.returnsValues) ? Self.bytesMax / 16 : 0)
        } catch let refusal as KeyRefusal {
            pipeline.reroute(request, after: refusal)
        } catch let refusal as CommandRefusal {
            pipeline.reply(to: request, .failed(KvError(.invalidArgument, refusal.message)))
        } catch let error as EngineError {
            pipeline.reroute(request, after: group.unreadable(error))
        } catch {
            pipeline.reroute(request, after: error as? KvError ?? KvError(.internal, "\(error)"))
        }
    }

    private func validated(_ effects: Transaction) throws -> Transaction {
        if let error = effects.validationError { throw CommandRefusal(message: error) }
        guard let error = pipeline.versionError(effects) else { return effects }
        // A forwarding node cannot check the effects, and would retry a failed precondition until its deadline.
        throw error.code == .failedPrecondition ? KvError(.invalidArgument, error.message) : error
    }

    /// Runs the batch's later transactions until one fails or the round is full. The client sends the others again.
    private func continueBatch(of job: ScriptJob, after first: ScriptRun, accept: (ScriptRun) throws -> Bool) {
        var (cost, count) = (first.cost + first.outcome.payloadBytes, 1)
        for transaction in job.request.batch?.rest ?? [] {
            guard cost < RequestBudget.batchCostMax, !isFull else { break }
            guard let run = try? runner.run(transaction, of: job), (try? accept(run)) == true else {
                // Later scripts would see writes that are not logged.
                bytes = Self.bytesMax
                break
            }
            (cost, bytes, count) = (cost + run.cost + run.outcome.payloadBytes, bytes + run.cost, count + 1)
        }
        job.request.truncate(to: count)
    }

    /// For a batch that cannot write.
    private func outcome(of job: ScriptJob, after first: ScriptRun) -> CommandOutcome {
        var outcome = first.outcome
        continueBatch(of: job, after: first) { run in
            guard run.effects.writtenKeys.isEmpty else { return false }
            outcome.answers += run.outcome.answers
            return true
        }
        return outcome
    }

    private func write(_ job: inout ScriptJob) throws -> CommandBatch {
        guard group.isLeader else { throw group.notLeader() }
        let start = pipeline.host.milliseconds
        let run = try runner.run(job.transaction, of: job)
        job.liveFor = run.nextExpiry.map { $0 - run.outcome.time } ?? .max
        bytes += run.cost
        let isTimed = job.isRetry && job.racesExpiry && pipeline.supports(.scriptTimes)
        let first = try validated(isTimed ? run.timedEffects : run.effects)
        job.milliseconds = pipeline.host.milliseconds - start
        var (rest, payloadBytes): ([Transaction], Int) = ([], first.payloadBytes)
        if job.racesExpiry || payloadBytes > CommandBatch.payloadBytesMax / 2 { job.request.truncate(to: 1) }
        continueBatch(of: job, after: run) { next in
            payloadBytes += next.effects.payloadBytes
            guard payloadBytes <= CommandBatch.payloadBytesMax else { return false }
            rest.append(try validated(next.effects))
            return true
        }
        // A retry holds the first script's slot, and must not do so during a slow later script.
        let total = pipeline.host.milliseconds - start
        if total < Self.millisecondsMax { job.milliseconds = total } else { job.request.truncate(to: rest.count) }
        return CommandBatch(first, rest: rest)
    }

    /// The snapshot is newer than the request, so a run without writes is linearizable and needs no validation.
    private func read(_ job: ScriptJob) throws -> CommandBatch? {
        defer { runner.closeSnapshot() }
        if try !runner.isExecuted(job), case let run = try runner.run(job.transaction, of: job),
            run.effects.writtenKeys.isEmpty
        {
            guard !job.isReadOnly, job.request.session != nil else {
                pipeline.finishRead(job, job.isReadOnly ? outcome(of: job, after: run) : run.outcome, in: group)
                return nil
            }
            // The session must record the reply, because a delayed duplicate of the request could write.
            if let replies = run.repliesOnly { return CommandBatch(try validated(replies)) }
        }
        var writer = job
        (writer.needsValidation, writer.isRetry) = (true, false)
        pipeline.scripts.enqueue(.run(writer), pipeline)
        return nil
    }

    /// Proposes the effects, but not before their time. `done` receives the scripts that must run again.
    func commit(done: @escaping @Sendable ([ScriptJob]) -> Void) {
        runner.closeSnapshot()
        let now = pipeline.host.milliseconds
        guard proposal.time > now, !proposal.attempts.isEmpty else { return proposal.submit(done: done) }
        pipeline.host.after(milliseconds: proposal.time - now) { [proposal] in proposal.submit(done: done) }
    }
}

extension PipelineHost {
    var milliseconds: UInt64 { nanoseconds / 1_000_000 }
}

extension Request {
    var isSlotlessScript: Bool { (single ?? batch?.first)?.isSlotlessScript ?? false }
}
