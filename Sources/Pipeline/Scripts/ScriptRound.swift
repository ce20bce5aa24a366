internal import Engines
internal import FlotillaAuth
internal import FlotillaDataModel
internal import FlotillaRESP
internal import FlotillaSharding
internal import Keyspace
internal import RaftLog
internal import Synchronization

/// Runs queued scripts in order on one snapshot, each seeing the writes of the earlier ones, and proposes their effects.
///
/// Apply validates every entry, so a stale snapshot costs a retry and never a wrong result. A damaged replica would
/// validate its own wrong reads, so a result counts only after a quorum has confirmed it.
final class ScriptRound {
    private static let nanosecondsMax: UInt64 = 20_000_000
    private static let bytesMax: Int = 4 << 20
    /// Even a script that only reads needs space for its log entry.
    private static let fullDiskBytesMax: Int = 64 << 10
    private static let conflictsMax: Int = 16

    private typealias Applied = Result<GroupReply, KvError>
    private static let conflict: Applied = .success(.refused(.busy(CommandRefusal.scriptConflict.message)))

    private struct Attempt: Sendable {
        let request: Request
        let effects: CommandBatch
        let conflicts: Int
    }

    let pipeline: RequestPipeline
    private let group: any GroupReplica
    let interpreter: any ScriptInterpreter
    private let start: UInt64
    private let time: GroupTime?
    private var snapshot: (any ReadSnapshot)?
    private var shards: [ShardID: Result<BufferedRows, KeyRefusal>] = [:]
    private var attempts: [Attempt] = []
    private var entries: [[UInt8]] = []
    private var bytes: Int = 0

    init(_ pipeline: RequestPipeline, _ group: any GroupReplica, _ interpreter: any ScriptInterpreter) {
        (self.pipeline, self.group, self.interpreter, time) = (pipeline, group, interpreter, group.time)
        start = pipeline.host.nanoseconds
    }

    var isFull: Bool { bytes >= Self.bytesMax || pipeline.host.nanoseconds - start >= Self.nanosecondsMax }

    func run(_ request: Request, conflicts: Int) {
        do {
            guard let transaction = request.single else { throw KvError.unexpectedResult }
            if let error = request.backpressure { throw error }
            if request.isSlotlessScript {
                let rows: BufferedRows = BufferedRows(over: nil, time: pipeline.host.wallTime)
                let execution: Execution = try resolve(transaction, of: request, on: rows).execute(
                    on: rows, version: 0, isLogged: true)
                return pipeline.reply(to: request, executed: execution.outcome)
            }
            guard group.isLeader else { throw group.notLeader() }
            let effects: CommandBatch = CommandBatch(
                try resolve(transaction, of: request, on: try rows(of: transaction)))
            if let error = effects.first.validationError { throw CommandRefusal(message: error) }
            if let error = pipeline.versionError(effects.first) { throw error }
            if group.isShortOfSpace,
                effects.traits.contains(.addsData) || effects.payloadBytes > Self.fullDiskBytesMax
            {
                throw KvError.diskFull
            }
            attempts.append(Attempt(request: request, effects: effects, conflicts: conflicts))
            entries.append(GroupCommand.execute(effects, request.session).proposal)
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

    private func rows(of transaction: Transaction) throws -> BufferedRows {
        let view: any ReadSnapshot = try snapshot ?? group.snapshot()
        snapshot = view
        let reader: GroupReader = GroupReader(group.layout, in: view)
        guard let shard = try pipeline.routes.shardCount(in: reader).map(transaction.shard) else {
            throw KeyRefusal.wrongGroup(shard: 0)
        }
        let rows: Result<BufferedRows, KeyRefusal> = try shards[shard] ?? reader.speculativeRows(of: shard, at: time)
        shards[shard] = rows
        return try rows.get()
    }

    private func resolve(_ transaction: Transaction, of request: Request, on rows: BufferedRows) throws -> Transaction {
        var principal: Principal = request.caller.principal
        if case .node = principal, let user = request.onBehalfOf { principal = .user(user) }
        let rights: Rights = try pipeline.host.authorizer.keyRights(of: principal)
        let isRetry: Bool = try request.session.map { try isExecuted($0, in: rows) } ?? false
        return try ScriptRecorder.resolve(transaction, on: rows) { call, recorder in
            // Apply returns the first attempt's result. A slow script would otherwise time out on every retry.
            if isRetry { return recorder.invalidate(call) }
            let session: ScriptSession = ScriptSession(
                call, recorder, rights: rights, reportedTime: time?.reportedTime(shardTime: rows.now) ?? rows.now,
                seed: pipeline.host.nanoseconds)
            return try session.finish(interpreter.run(call, host: session.execute))
        }
    }

    private func isExecuted(_ stamp: SessionStamp, in rows: BufferedRows) throws -> Bool {
        guard let row = try rows.row(KeyRows.key(ShardRows.session, stamp.token)) else { return false }
        let session: SessionRow = try SessionRow(encoded: row)
        return stamp.sequence < session.lowest || session.answer(to: stamp.sequence) != nil
    }

    /// Proposes the effects. Once the engine has them, `done` receives the scripts that must run again.
    func commit(done: @escaping @Sendable ([ScriptQueue.Job]) -> Void) {
        shards = [:]
        snapshot.take()?.close()
        guard !attempts.isEmpty else { return done(Self.retries([], of: [], pipeline)) }
        let start = pipeline.supports(.scriptConfirmation) ? group.appliedIndex : nil
        let progress = Mutex(
            (
                pending: attempts.count,
                results: [Applied](repeating: .failure(.unconfirmedScript), count: attempts.count)
            ))
        group.propose(entries, isUrgent: false) { [attempts, pipeline, group] index, result in
            let results: [Applied]? = progress.withLock { progress in
                progress.results[index] = result
                progress.pending -= 1
                return progress.pending == 0 ? progress.results : nil
            }
            guard let results else { return }
            // Without a retry, the next round need not wait for the confirmation.
            let hasConflict = results.contains(Self.conflict)
            let finish: @Sendable (Bool) -> Void = { isConfirmed in
                let conflicts = Self.reply(to: attempts, results, isConfirmed: isConfirmed, pipeline)
                if hasConflict { done(Self.retries(conflicts, of: attempts, pipeline)) }
            }
            if let start, results.contains(where: { (try? $0.get()) != nil }) {
                group.confirmScripts(after: start, done: finish)
            } else {
                finish(true)
            }
            if !hasConflict { done(Self.retries([], of: [], pipeline)) }
        }
    }

    /// Returns the positions of the conflicts, which get no reply yet.
    private static func reply(
        to attempts: [Attempt], _ results: [Applied], isConfirmed: Bool, _ pipeline: RequestPipeline
    ) -> [Int] {
        attempts.indices.filter { index in
            let result = isConfirmed ? results[index] : results[index].flatMap { _ in .failure(.unconfirmedScript) }
            guard result != conflict else { return true }
            if case .success(.transacted) = result {
                attempts[index].request.operation = .execute(attempts[index].effects)
            }
            pipeline.applied(attempts[index].request, result)
            return false
        }
    }

    /// Other writes wait during a retry. Only those already in the log can then cause another conflict.
    private static func retries(_ lost: [Int], of attempts: [Attempt], _ pipeline: RequestPipeline) -> [ScriptQueue.Job]
    {
        if lost.first != 0 { pipeline.writeGate.open() }
        let retries: [ScriptQueue.Job] = lost.compactMap { index in
            // A later script may have lost only because it had seen the writes of an earlier one.
            let (request, conflicts) = (attempts[index].request, attempts[index].conflicts + (index == 0 ? 1 : 0))
            guard conflicts > conflictsMax else { return .run(request, conflicts: conflicts) }
            pipeline.writeGate.open()
            pipeline.reply(to: request, .failed(KvError(.busy, CommandRefusal.scriptConflict.message)))
            return nil
        }
        if !retries.isEmpty { pipeline.writeGate.close() }
        return retries
    }
}

extension Request {
    /// Scripts without keys run on the node that received them.
    var isSlotlessScript: Bool {
        guard let single, single.traits.contains(.script) else { return false }
        return single.guards.isEmpty && single.commands.allSatisfy { ($0 as? ScriptCall)?.hasSlot == false }
    }
}
