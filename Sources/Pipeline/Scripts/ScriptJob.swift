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
    private static let leadMax: UInt64 = 4_000

    let request: Request
    let transaction: Transaction
    /// Neither its commands nor its scripts are permitted to write.
    let isReadOnly: Bool
    /// A conflict sends it to the writing lane even if it has not written.
    var needsValidation: Bool = false
    /// An entry of this request has been applied, so every later snapshot and clock reading is newer than the request.
    var isRetry: Bool = false
    var conflicts: Int = 0
    /// The length of its last run.
    var milliseconds: UInt64 = 0
    /// The milliseconds for which all keys of its last run were still live.
    var liveFor: UInt64 = .max
    /// A key of an earlier run expired before that run was applied.
    var racesExpiry: Bool = false

    var hasTooManyConflicts: Bool { conflicts > Self.conflictsMax }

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
        guard let transaction = request.single else { return reply(to: request, .failed(.unexpectedResult)) }
        let isReadOnly = transaction.hasNoEffect || (try? scriptRights(of: request))?.isReadOnly == true
        let job = ScriptJob(request: request, transaction: transaction, isReadOnly: isReadOnly)
        guard isReadOnly else { return scripts.enqueue(.run(job), self) }
        guard !request.isSlotlessScript else { return readingScripts.enqueue(.run(job), self) }
        group.propose([job.barrier], isUrgent: false) { [self] _, result in
            switch result {
            case .success(.transacted(let outcome)) where outcome.isCarriedOut: readingScripts.enqueue(.run(job), self)
            case .failure(let error) where error.code == .outcomeUnknown: reroute(request, after: group.notLeader())
            default: applied(request, result)
            }
        }
    }
}
