internal import Bytes
internal import FlotillaDataModel
internal import FlotillaSharding
internal import Keyspace
internal import RaftHost
internal import RaftLog

/// Propose stage: appends a write to the Raft log and interprets the state machine's result.
extension RequestPipeline {
    /// Returns false if the request is queued.
    func propose(_ request: Request, to group: LocalGroup, in submission: inout Submission) -> Bool {
        let entry: [UInt8]
        var returnsValues: Bool = false
        switch request.operation {
        case .execute where request.single?.traits.contains(.script) == true:
            if !group.scripts.enqueue(.run(request, conflicts: 0), self, group) {
                reply(to: request, .failed(.overloaded))
            }
            return false
        case .execute(let batch):
            entry = GroupCommand.execute(batch, request.session).proposal
            returnsValues = batch.traits.contains(.returnsValues)
        case .closeSession(let shard, let token): entry = GroupCommand.closeSession(shard, token: token).proposal
        case .clear(let shard, let key): entry = GroupCommand.clear(shard, after: key).proposal
        case .scan, .listSessions: invariantFailure("a read reached the propose stage")
        }
        guard entry.count <= Limits.requestBytesMax else {
            let message: String =
                "the transaction has \(entry.count) bytes, including watched keys; the limit is \(Limits.requestBytesMax)"
            reply(to: request, .failed(KvError(.invalidArgument, message)))
            return true
        }
        guard returnsValues else {
            submission.entries.append(entry)
            submission.writes.append(request)
            return true
        }
        submit(&submission)
        return proposeWithLargeResult(entry, for: request, to: group)
    }

    /// The size of a result is unknown before it is produced, so only a few such writes run at once.
    private func proposeWithLargeResult(_ entry: [UInt8], for request: Request, to group: LocalGroup) -> Bool {
        let place: AnswerGate.Place = group.longAnswers.enter(entry.count) { [self] in
            let refusal: KvError? = request.backpressure
            guard refusal == nil, let host = group.node.host else {
                reply(to: request, .failed(refusal ?? group.node.unavailable()))
                return group.longAnswers.leave()
            }
            let done: @Sendable (ProposalResult<GroupReply>) -> Void = { result in
                self.applied(request, result, in: group)
                group.longAnswers.leave()
            }
            if !group.writeGate.pass(bytes: entry.count, { host.propose(entry, done) }) { done(.busy) }
        }
        if place == .none { reroute(request, after: .overloaded) }
        return place != .waits
    }

    func applied(_ request: Request, _ result: ProposalResult<GroupReply>, in group: LocalGroup) {
        group.writeObserver.report(request.batch.map { ([$0.first] + $0.rest).flatMap { $0.writtenKeys } } ?? [])
        switch result {
        case .applied(_, .key(let written)): reply(to: request, .written(written))
        case .applied(_, .transacted(let outcome)):
            reply(to: request, .transacted(request.single != nil ? outcome : withoutPadding(outcome, in: group)))
        case .applied(_, .stepped): reply(to: request, .written(.put))
        case .applied(_, .cleared(let last)):
            reply(to: request, .page(pairs: last.map { [KvPair(key: $0, value: [])] } ?? [], more: last != nil))
        case .applied(_, .refused(let refusal)): reroute(request, after: refusal, in: group)
        case .applied(_, .forgotten):
            let message: String = "the transaction was executed, but its result was too large to keep for a retry"
            reply(to: request, .failed(KvError(.answerForgotten, message)))
        case .applied: reply(to: request, .failed(.unexpectedResult))
        case .notLeader: reroute(request, after: group.node.notLeader())
        case .busy: reroute(request, after: .overloaded)
        case .unknown:
            let message: String =
                "leadership was lost before the write was answered"
                + (request.session == nil ? "" : "; repeat it in its session")
            reply(to: request, .failed(KvError(.outcomeUnknown, message)))
        }
    }

    /// A read in a batch reports the same TTL as a read by itself, which leaves out the padding for network delay.
    private func withoutPadding(_ outcome: KvOutcome, in group: LocalGroup) -> KvOutcome {
        var nextExpiry: UInt64 = .max
        for answer in outcome.answers { nextExpiry = min(nextExpiry, answer.header?.expiry ?? .max) }
        guard nextExpiry < .max, let time = group.node.host?.time else { return outcome }
        var adjusted: KvOutcome = outcome
        adjusted.time = max(outcome.time, min(time.reportedTime(shardTime: outcome.time), nextExpiry - 1))
        return adjusted
    }
}
