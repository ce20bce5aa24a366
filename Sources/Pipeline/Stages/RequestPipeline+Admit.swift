internal import FlotillaDataModel
internal import FlotillaSharding
package import Keyspace

/// Admit stage: deadline, limits, cluster version and migration throttling.
extension RequestPipeline {
    /// The throttle admits a request as a whole, so a larger batch would overshoot it.
    private static let throttledBatchBytesMax: Int = 64 << 10

    func admit(_ request: Request) -> KvError? {
        if request.caller.isGone { return .dropped }
        if !request.isRead, pauses.isSettling(now: request.start) { return .paused }
        if let error = checkLimits(request) { return error }
        // The owner checks its own state for a forwarded request.
        guard request.routing != .remote, group != nil else { return gateway?.refusal }
        if request.isRead {
            // Reads of collections have always worked before version 3, where they find nothing.
            return request.checkTransactions {
                $0.traits.contains(.typed) && $0.versionError(at: ClusterFeature.collections.version) != nil
                    ? versionError($0) : nil
            }
        }
        return checkVersion(request)
    }

    /// Whether the write could undo newer ones, because its client may have given up on it during a pause.
    func precedesPause(_ request: Request) -> Bool { pauses.mayPrecedePause(request.start, now: host.nanoseconds) }

    /// Whether a write must not be forwarded now. A client that still waits after the settling gets its retries,
    /// unless the write is overdue. Its deadline does not show that if the pause found it in a queue.
    func isHeldByPause(_ request: Request) -> Bool {
        guard !request.isRead, precedesPause(request) else { return false }
        return !request.caller.isKnownToWait || isSettling()
            || host.nanoseconds >= request.start + PauseDetector.longNanoseconds
    }

    /// Whether a command of many steps must send no further write. `start` is the time of its previous step.
    package func isLate(stepAfter start: UInt64, of caller: Caller) -> Bool {
        let now = host.nanoseconds
        return caller.hasGivenUp(onCommandFrom: start, now: now)
            || pauses.mayPrecedePause(start, now: now) && (!caller.isKnownToWait || pauses.precedesLongPause(start))
    }

    /// A write that is forwarded is also late if the pause was another node's, and its client has given up.
    func isLate(_ request: Request) -> Bool {
        isHeldByPause(request)
            || !request.isRead && request.caller.hasGivenUp(onCommandFrom: request.start, now: host.nanoseconds)
    }

    private func checkLimits(_ request: Request) -> KvError? {
        if let message = request.session?.flaw { return KvError(.invalidArgument, message) }
        if let single = request.single { return single.validationError.map { KvError(.invalidArgument, $0) } }
        switch request.operation {
        case .execute(let batch):
            request.truncate(to: batch.fittingCount)
            return request.checkTransactions { $0.validationError.map { KvError(.invalidArgument, $0) } }
        case .closeSession(_, let token) where token.count != SessionStamp.tokenBytes:
            return KvError(.invalidArgument, "a session token has \(SessionStamp.tokenBytes) bytes")
        default:
            let shards = request.shardList ?? []
            guard zip(shards, shards.dropFirst()).allSatisfy(<) else {
                return KvError(.invalidArgument, "`shards` is not strictly ascending; sort it and remove duplicates")
            }
            guard let shard = shards.last ?? request.shard, case let count = routes.shardCount ?? Limits.shardCountMax,
                shard.index >= count
            else { return nil }
            return KvError(.invalidArgument, "shard \(shard) is out of range; there are shards 0 to \(count - 1)")
        }
    }

    private var knownVersion: ClusterVersion? { group?.knownVersion ?? gateway?.knownVersion }

    /// Every node of the cluster supports a feature once any group has activated its version.
    package func supports(_ feature: ClusterFeature) -> Bool { knownVersion?.supports(feature) ?? false }

    func versionError(_ transaction: Transaction) -> KvError? {
        let oldest = ClusterVersion.supported.lowerBound
        guard transaction.versionError(at: knownVersion ?? oldest) != nil else { return nil }
        guard let error = transaction.versionError(at: group?.activeVersion ?? knownVersion ?? oldest) else {
            return nil
        }
        // A replica without a leader, such as a new one, may not know the cluster's version yet.
        if let group, !group.isLeader, case let outage = group.notLeader(), outage.code != .notLeader { return outage }
        return transaction.versionError(at: group?.controllerVersion ?? oldest) == nil ? .activationPending : error
    }

    private func checkVersion(_ request: Request) -> KvError? {
        if let error = request.checkTransactions(versionError) {
            // A node forwards a command only once its own group has the version, so its retry will succeed.
            return request.isForwarded && error.code == .invalidArgument
                ? KvError(.failedPrecondition, error.message) : error
        }
        guard !supports(.commandBatches) else { return nil }
        request.truncate(to: 1)
        // Without collections, the released commands have the same effect.
        if let first = request.batch?.first, first.traits.contains(.guardsNext),
            group?.activeVersion.supports(.collections) == false, let released = KvTransaction(first)
        {
            request.operation = .execute(CommandBatch(Transaction(released)))
        }
        return nil
    }

    /// Slows down writes to a shard that is being copied. Returns false if the request is routed later, or was refused.
    func throttle(_ request: Request, in submission: inout Submission) -> Bool {
        guard !request.isRead, request.routing != .remote, let group, group.mayThrottle, let batch = request.batch
        else { return true }
        var charges: [ShardID: Int] = [:]
        var (count, bytes): (Int, Int) = (0, 0)
        while count < batch.count, bytes < Self.throttledBatchBytesMax {
            let transaction: Transaction = batch[count]
            (count, bytes) = (count + 1, bytes + transaction.payloadBytes)
            if !transaction.isRead, let shard = routes.shard(of: transaction) {
                charges[shard, default: 0] += transaction.payloadBytes
            }
        }
        request.truncate(to: count)
        // A queued request resumes on another thread, and must not overtake the earlier ones.
        submit(&submission)
        return charge(charges.map { ($0.key, $0.value) }.sorted(by: <)[...], for: request, in: group)
    }

    private func charge(_ charges: ArraySlice<(ShardID, Int)>, for request: Request, in group: any GroupReplica) -> Bool
    {
        charges.indices.allSatisfy { index in
            let (shard, bytes): (ShardID, Int) = charges[index]
            return group.admits(bytes, to: shard) { [self] isAdmitted in
                guard !request.caller.isGone else { return reply(to: request, .failed(.dropped)) }
                guard isAdmitted else { return reroute(request, after: .throttled(shard)) }
                guard charge(charges[(index + 1)...], for: request, in: group) else { return }
                var submission = newSubmission()
                _ = route(request, in: &submission)
                submit(&submission)
            }
        }
    }
}
