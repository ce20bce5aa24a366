internal import Dispatch
internal import Engines
internal import FlotillaAuth
internal import FlotillaDataModel
internal import FlotillaRESP
internal import FlotillaScripting
internal import FlotillaSharding
internal import Keyspace
internal import RaftHost
internal import RaftLog
internal import Synchronization

/// Runs queued scripts in order on one snapshot, each seeing the writes of the earlier ones, and proposes their effects.
///
/// Apply validates every entry, so a stale snapshot costs a retry and never a wrong result.
final class ScriptRound {
    private static let nanosecondsMax: UInt64 = 20_000_000
    private static let bytesMax: Int = 4 << 20
    /// Even a script that only reads needs space for its log entry.
    private static let fullDiskBytesMax: Int = 64 << 10
    private static let conflictsMax: Int = 16

    private struct Attempt: Sendable {
        let request: Request
        let effects: CommandBatch
        let conflicts: Int
    }

    private let pipeline: RequestPipeline
    private let group: LocalGroup
    private let interpreter: LuaInterpreter
    private let start: UInt64 = HostClock.nanoseconds()
    private let time: GroupTime?
    private var snapshot: (any ReadSnapshot)?
    private var shards: [ShardID: Result<BufferedRows, KeyRefusal>] = [:]
    private var attempts: [Attempt] = []
    private var entries: [[UInt8]] = []
    private var bytes: Int = 0

    init(_ pipeline: RequestPipeline, _ group: LocalGroup, _ interpreter: LuaInterpreter) {
        (self.pipeline, self.group, self.interpreter, time) = (pipeline, group, interpreter, group.node.host?.time)
    }

    var isFull: Bool { bytes >= Self.bytesMax || HostClock.nanoseconds() - start >= Self.nanosecondsMax }

    func run(_ request: Request, conflicts: Int) {
        do {
            guard let transaction = request.single else { throw KvError.unexpectedResult }
            if let error = request.backpressure { throw error }
            if request.isSlotlessScript {
                let rows: BufferedRows = BufferedRows(over: nil, time: HostClock.wall())
                let execution: Execution = try resolve(transaction, of: request, on: rows).execute(
                    on: rows, version: 0, isLogged: true)
                return pipeline.reply(to: request, .transacted(execution.outcome))
            }
            guard group.isLeader else { throw group.node.notLeader() }
            let effects: CommandBatch = CommandBatch(
                try resolve(transaction, of: request, on: try rows(of: transaction)))
            if let error = effects.first.validationError { throw CommandRefusal(message: error) }
            if group.node.space.isShort,
                effects.traits.contains(.addsData) || effects.payloadBytes > Self.fullDiskBytesMax
            {
                throw KvError.diskFull
            }
            attempts.append(Attempt(request: request, effects: effects, conflicts: conflicts))
            entries.append(GroupCommand.execute(effects, request.session).proposal)
            // Other commands of a MULTI may return large values.
            bytes += effects.payloadBytes + (effects.traits.contains(.returnsValues) ? Self.bytesMax / 16 : 0)
        } catch let refusal as KeyRefusal {
            pipeline.reroute(request, after: refusal, in: group)
        } catch let refusal as CommandRefusal {
            pipeline.reply(to: request, .failed(KvError(.invalidArgument, refusal.message)))
        } catch let error as EngineError {
            pipeline.reroute(request, after: error == .closed ? group.node.unavailable() : group.unreadable(error))
        } catch {
            pipeline.reroute(request, after: error as? KvError ?? KvError(.internal, "\(error)"))
        }
    }

    private func rows(of transaction: Transaction) throws -> BufferedRows {
        let view: any ReadSnapshot = try snapshot ?? group.node.engine.snapshot()
        snapshot = view
        let reader: GroupReader = GroupReader(group.node.layout, in: view)
        guard let shard = try group.shardCount(in: reader).map(transaction.shard) else {
            throw KeyRefusal.wrongGroup(shard: 0)
        }
        let rows: Result<BufferedRows, KeyRefusal> = try shards[shard] ?? reader.speculativeRows(of: shard, at: time)
        shards[shard] = rows
        return try rows.get()
    }

    private func resolve(_ transaction: Transaction, of request: Request, on rows: BufferedRows) throws -> Transaction {
        var principal: Principal = request.caller.principal
        if case .node = principal, let user = request.onBehalfOf { principal = .user(user) }
        let rights: Rights = try pipeline.access.authorizer.keyRights(of: principal)
        let isRetry: Bool = try request.session.map { try isExecuted($0, in: rows) } ?? false
        return try ScriptRecorder.resolve(transaction, on: rows) { call, recorder in
            // Apply returns the first attempt's result. A slow script would otherwise time out on every retry.
            if isRetry { return .error("ERR the script was already executed") }
            let session: ScriptSession = ScriptSession(
                call, recorder, rights: rights, reportedTime: time?.reportedTime(shardTime: rows.now) ?? rows.now,
                seed: HostClock.nanoseconds())
            return session.finish(try interpreter.run(call, host: session.execute))
        }
    }

    private func isExecuted(_ stamp: SessionStamp, in rows: BufferedRows) throws -> Bool {
        guard let row = try rows.row(KeyRows.key(ShardRows.session, stamp.token)) else { return false }
        let session: SessionRow = try SessionRow(encoded: row)
        return stamp.sequence < session.lowest || session.answer(to: stamp.sequence) != nil
    }

    /// Proposes the effects and waits until the engine has them. Returns the scripts that must run again.
    ///
    /// Other writes wait during a retry. Only those already in the log can then cause another conflict.
    func commit() -> [ScriptRunner.Job] {
        shards = [:]
        snapshot.take()?.close()
        let lost: [Int] = propose()
        if lost.first != 0 { group.writeGate.open() }
        let retries: [ScriptRunner.Job] = lost.compactMap { index in
            // A later script may have lost only because it had seen the writes of an earlier one.
            let (request, conflicts): (Request, Int) = (
                attempts[index].request, attempts[index].conflicts + (index == 0 ? 1 : 0)
            )
            guard conflicts > Self.conflictsMax else { return .run(request, conflicts: conflicts) }
            group.writeGate.open()
            pipeline.reply(to: request, .failed(KvError(.busy, CommandRefusal.scriptConflict.message)))
            return nil
        }
        if !retries.isEmpty { group.writeGate.close() }
        return retries
    }

    /// Returns the indexes of the attempts that had a conflict. The host completes every proposal, also when it stops.
    private func propose() -> [Int] {
        guard let host = group.node.host, let last = entries.popLast() else {
            for attempt in attempts { pipeline.reroute(attempt.request, after: group.node.unavailable()) }
            return []
        }
        let lost: Mutex<[Int]> = Mutex([])
        let pending: DispatchGroup = DispatchGroup()
        for _ in attempts { pending.enter() }
        let done: @Sendable (Int, ProposalResult<GroupReply>) -> Void = { [attempts, pipeline, group] index, result in
            defer { pending.leave() }
            if case .applied(_, .refused(.busy(CommandRefusal.scriptConflict.message))) = result {
                return lost.withLock { $0.append(index) }
            }
            if case .applied(_, .transacted) = result {
                attempts[index].request.operation = .execute(attempts[index].effects)
            }
            pipeline.applied(attempts[index].request, result, in: group)
        }
        if !entries.isEmpty { host.submit(entries, reads: [], done) }
        // Unlike `submit`, it completes only after the write, which the next round's snapshot must include.
        host.propose(last) { [index = entries.count] in done(index, $0) }
        pending.wait()
        return lost.withLock { $0.sorted() }
    }
}

extension Request {
    /// Scripts without keys run on the node that received them.
    var isSlotlessScript: Bool {
        guard let single, single.traits.contains(.script) else { return false }
        return single.guards.isEmpty && single.commands.allSatisfy { ($0 as? ScriptCall)?.hasSlot == false }
    }
}
