internal import FlotillaAuth
internal import FlotillaDataModel
internal import FlotillaSharding
internal import Keyspace

/// Each lane runs one script at a time, so a slow read-only script delays no script that writes.
package enum ScriptLane: Sendable { case writing, reading }

/// A transaction with scripts, from its first run to its reply.
///
///     read-only ── barrier ──> reading lane ──> reply
///                                ^       │ it writes after all
///       conflict without a write │       v
///     other ─────────────────> writing lane ──> log ──> reply
///                                ^               │
///                                └── slot held ──┘ conflict
struct ScriptJob: Sendable {
    private static let conflictsMax: Int = 16
    private static let leadMax: UInt64 = 20_000
    /// No further retry starts once retries have held the slot for so many milliseconds.
    private static let heldMax: UInt64 = 10_000

    let request: Request
    /// The first of the request's batch. Only its conflicts cause a retry, since a later one just cuts the batch.
    let transaction: Transaction
    /// Its share of a `ScriptQueue`.
    let bytes: Int
    /// Neither its commands nor its scripts are permitted to write.
    let isReadOnly: Bool
    /// A conflict sends it to the writing lane even if it has not written.
    var needsValidation: Bool = false
    /// An entry of this request has been applied, so every later snapshot and clock reading is newer than the request.
    var isRetry: Bool = false
    var conflicts: Int = 0
    var heldMilliseconds: UInt64 = 0
    /// The length of its last run.
    var milliseconds: UInt64 = 0
    /// The milliseconds for which all keys of its last run were still live.
    var liveFor: UInt64 = .max
    /// A key of an earlier run expired before that run was applied.
    var racesExpiry: Bool = false

    var hasTooManyConflicts: Bool { conflicts > Self.conflictsMax || heldMilliseconds > Self.heldMax }

    /// How far ahead of the clock it runs, in milliseconds. Keys that expire during the run are then absent from its start.
    var lead: UInt64 { racesExpiry ? min(milliseconds * 3 / 2 + 2, Self.leadMax) : 0 }

    /// An entry that changes nothing. It checks the guards and advances log time.
    var barrier: [UInt8] {
        let check = Transaction([KeyStep(transaction.key, .check(.always, orSkip: 0))], guards: transaction.guards)
        return GroupCommand.execute(CommandBatch(check), nil).proposal
    }
}

extension RequestPipeline {
    func scriptRights(of request: Request) throws -> Rights {
        var principal = request.caller.principal
        if case .node = principal, let user = request.onBehalfOf { principal = .user(user) }
        return try host.authorizer.keyRights(of: principal)
    }

    func startScripts(of request: Request, in group: any GroupReplica) {
        guard let batch = request.batch else { return reply(to: request, .failed(.unexpectedResult)) }
        let transaction = batch.first
        let isReadOnly = transaction.hasNoEffect || (try? scriptRights(of: request))?.isReadOnly == true
        let job = ScriptJob(
            request: request, transaction: transaction, bytes: batch.payloadBytes + 256 * batch.rest.count + 1_024,
            isReadOnly: isReadOnly)
        guard isReadOnly else { return scripts.enqueue(.run(job), self) }
        // Other commands of a read-only user take the usual path of a read.
        request.truncate(to: 1 + batch.rest.prefix { $0.traits.contains(.script) }.count)
        guard !request.isSlotlessScript else { return readingScripts.enqueue(.run(job), self) }
        passBarrier(job, in: group) { self.readingScripts.enqueue(.run(job), self) }
    }

    /// Replies with the result of a run without writes.
    func finishRead(_ job: ScriptJob, _ outcome: CommandOutcome, in group: any GroupReplica) {
        guard job.transaction.guards.contains(where: { $0.absentSince > 0 }) else {
            return reply(to: job.request, executed: outcome)
        }
        // Only apply knows whether an absent key was written and deleted again before the snapshot.
        passBarrier(job, in: group) { self.reply(to: job.request, executed: outcome) }
    }

    /// Ends the request instead of calling `then` if the entry fails or a guard does not hold.
    private func passBarrier(_ job: ScriptJob, in group: any GroupReplica, then: @escaping @Sendable () -> Void) {
        let request = job.request
        group.propose([job.barrier], isUrgent: false) { [self] _, result in
            switch result {
            case .success(.transacted(let outcome)) where outcome.isCarriedOut: then()
            case .failure(let error) where error.code == .outcomeUnknown: reroute(request, after: group.notLeader())
            default: applied(request, result)
            }
        }
    }
}
