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
            if request.isSlotlessScript { return pipeline.reply(to: request, executed: try runner.run(job).outcome) }
            guard let logged = try proposal.lane == .writing ? write(&job) : read(job) else { return }
            let effects = CommandBatch(logged)
            if let error = effects.first.validationError { throw CommandRefusal(message: error) }
            if let error = pipeline.versionError(effects.first) { throw error }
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

    private func write(_ job: inout ScriptJob) throws -> Transaction {
        guard group.isLeader else { throw group.notLeader() }
        let start = pipeline.host.milliseconds
        let run = try runner.run(job)
        job.milliseconds = pipeline.host.milliseconds - start
        job.liveFor = run.nextExpiry.map { $0 - run.outcome.time } ?? .max
        bytes += run.cost
        return job.isRetry && job.racesExpiry && pipeline.supports(.scriptTimes) ? run.timedEffects : run.effects
    }

    /// The snapshot is newer than the request, so a run without writes is linearizable and needs no validation.
    private func read(_ job: ScriptJob) throws -> Transaction? {
        defer { runner.closeSnapshot() }
        if try !runner.isExecuted(job), case let run = try runner.run(job), run.effects.writtenKeys.isEmpty {
            guard !job.isReadOnly, job.request.session != nil else {
                pipeline.finishRead(job, run.outcome, in: group)
                return nil
            }
            // The session must record the reply, because a delayed duplicate of the request could write.
            if let replies = run.repliesOnly { return replies }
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
    /// Scripts without keys run on the node that received them.
    var isSlotlessScript: Bool {
        guard let single, single.traits.contains(.script) else { return false }
        return single.guards.isEmpty && single.commands.allSatisfy { ($0 as? ScriptCall)?.hasSlot == false }
    }
}
