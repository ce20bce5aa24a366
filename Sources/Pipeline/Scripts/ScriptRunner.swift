internal import Engines
internal import FlotillaAuth
internal import FlotillaDataModel
internal import FlotillaRESP
internal import FlotillaSharding
internal import Keyspace
internal import RaftLog

/// Runs transactions with scripts on one snapshot. Each sees the writes of the earlier ones.
final class ScriptRunner {
    /// For all scripts of one `MULTI`. It is checked before each script.
    private static let cpuMillisecondsMax: UInt64 = 10_000

    private let pipeline: RequestPipeline
    private let group: any GroupReplica
    private let interpreter: any ScriptInterpreter
    private let time: GroupTime?
    private let lead: UInt64?
    private var snapshot: (any ReadSnapshot)?
    private var shards: [ShardID: Result<BufferedRows, KeyRefusal>] = [:]
    /// By shard and token. Most scripts of a round are in the session of one forwarding node.
    private var sessions: [ShardID: [[UInt8]: SessionRow]] = [:]

    /// - Parameter lead: keys expire by the group's clock plus these milliseconds. With `nil`, they expire by log time, as
    ///   they do for every read.
    init(_ pipeline: RequestPipeline, _ group: any GroupReplica, _ interpreter: any ScriptInterpreter, lead: UInt64?) {
        (self.pipeline, self.group, self.interpreter, self.lead) = (pipeline, group, interpreter, lead)
        time = group.time
    }

    /// The next run takes a new snapshot.
    func closeSnapshot() {
        (shards, sessions) = ([:], [:])
        snapshot.take()?.close()
    }

    /// - Parameter transaction: one of the job's batch.
    func run(_ transaction: Transaction, of job: ScriptJob) throws -> ScriptRun {
        let (rows, rights) = try (rows(of: transaction), pipeline.scriptRights(of: job.request))
        let isExecuted = try transaction === job.transaction && isExecuted(job)
        if isExecuted { job.request.truncate(to: 1) }
        let recorder = ScriptRecorder(rows, rules: group.activeVersion) { [interpreter, caller = job.request.caller] in
            if caller.isGone { throw KvError.dropped }
            try interpreter.checkLimits()
        }
        let cpuEnd = transaction.commands.count > 1 ? interpreter.cpuMilliseconds + Self.cpuMillisecondsMax : nil
        return try recorder.run(transaction) { call in
            // Apply returns the first attempt's result. A slow script would otherwise time out on every retry.
            if isExecuted { return recorder.invalidate(call) }
            if let cpuEnd, interpreter.cpuMilliseconds > cpuEnd {
                throw KvError(
                    .invalidArgument,
                    "the transaction's scripts exceeded the limit of \(Self.cpuMillisecondsMax) ms of CPU time; split it"
                )
            }
            let session = ScriptSession(
                call, recorder, rights: rights, reportedTime: time?.reportedTime(shardTime: rows.now) ?? rows.now,
                seed: pipeline.host.nanoseconds, cursors: pipeline.cursors)
            return try session.finish(interpreter.run(call, host: session.execute))
        }
    }

    /// Whether the job's session already has its result.
    func isExecuted(_ job: ScriptJob) throws -> Bool {
        guard let stamp = job.request.session, !job.transaction.isSlotlessScript else { return false }
        let cached = job.request.shard.flatMap { sessions[$0]?[stamp.token] }
        guard
            let session = try cached
                ?? rows(of: job.transaction).row(KeyRows.key(ShardRows.session, stamp.token)).map(
                    SessionRow.init(encoded:))
        else { return false }
        if cached == nil, let shard = job.request.shard { sessions[shard, default: [:]][stamp.token] = session }
        return stamp.sequence < session.lowest || session.answer(to: stamp.sequence) != nil
    }

    private func rows(of transaction: Transaction) throws -> BufferedRows {
        if transaction.isSlotlessScript { return BufferedRows(over: nil, time: pipeline.host.wallTime) }
        let view = try snapshot ?? group.snapshot()
        snapshot = view
        let reader = GroupReader(group.layout, in: view)
        guard let shard = try pipeline.routes.shardCount(in: reader).map(transaction.shard) else {
            throw KeyRefusal.wrongGroup(shard: 0)
        }
        let runTime = time.flatMap { time in lead.map { time.advanced(to: time.monotonic + $0) } }
        let rows = try shards[shard] ?? reader.speculativeRows(of: shard, at: runTime)
        shards[shard] = rows
        return try rows.get()
    }
}
