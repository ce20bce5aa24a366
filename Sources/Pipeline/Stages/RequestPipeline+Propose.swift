internal import Bytes
internal import FlotillaDataModel
package import FlotillaSharding
package import Keyspace
internal import RaftLog

/// Propose stage: appends a write to the Raft log and interprets the state machine's result.
extension RequestPipeline {
    /// Returns false if the request is queued.
    func propose(
        _ request: Request, to group: any GroupReplica, expansions: [WriteSize]? = nil, in submission: inout Submission
    ) -> Bool {
        guard !precedesPause(request) else {
            reply(to: request, .failed(.paused))
            return true
        }
        let entry: [UInt8]
        var (returnsValues, deletesRange) = (false, false)
        switch request.operation {
        case .execute(let batch) where batch.first.traits.contains(.script):
            startScripts(of: request, in: group)
            return false
        case .execute(let batch) where expansions == nil && needsDryRun(batch, in: group):
            submit(&submission)
            proposeAfterDryRun(batch, for: request, to: group)
            return false
        case .execute(let batch):
            do { entry = try reserveEntry(batch, for: request, expansions: expansions, in: group) } catch {
                reroute(request, after: error)
                return !error.code.isTransient
            }
            returnsValues = batch.traits.contains(.returnsValues)
            deletesRange =
                batch.traits.contains(.prefix)
                && batch.first.commands.contains { $0.traits.contains([.prefix, .writes]) }
        case .closeSession(let shard, let token): entry = GroupCommand.closeSession(shard, token: token).proposal
        case .clear(let shard, let key): (entry, deletesRange) = (GroupCommand.clear(shard, after: key).proposal, true)
        case .scan, .listSessions, .history: invariantFailure("a read reached the propose stage")
        }
        guard entry.count <= Limits.requestBytesMax else {
            let message: String =
                "the transaction has \(entry.count) bytes, including watched keys; the limit is \(Limits.requestBytesMax)"
            reply(to: request, .failed(KvError(.invalidArgument, message)))
            return true
        }
        if deletesRange, group.space.withLedger({ $0.budgetBytes < SpaceReport.ampleBytes }) {
            submit(&submission)
            return propose(entry, through: rangeDeletes, for: request, to: group)
        }
        // The size of a result is unknown before it is produced, so only a few such writes run at once.
        request.holdsResultPlace = returnsValues && request.backpressure == nil && largeResults.tryEnter()
        guard returnsValues, !request.holdsResultPlace else {
            submission.entries.append(entry)
            submission.writes.append(request)
            return true
        }
        submit(&submission)
        return propose(entry, through: largeResults, for: request, to: group)
    }

    private func propose(_ entry: [UInt8], through gate: AnswerGate, for request: Request, to group: any GroupReplica)
        -> Bool
    {
        let place = gate.enter(entry.count) { [self] in
            if let refusal = precedesPause(request) ? .paused : request.backpressure {
                reply(to: request, .failed(refusal))
                return gate.leave()
            }
            group.propose([entry], isUrgent: false) { _, result in
                self.applied(request, result)
                gate.leave()
            }
        }
        if place == .none { reroute(request, after: .overloaded) }
        return place != .waits
    }

    package func applied(_ request: Request, _ result: Result<GroupReply, KvError>) {
        let leaves = exchange(&request.holdsResultPlace, with: false)
        defer { if leaves { largeResults.leave() } }
        waits?.applied(request, result)
        switch result {
        case .success(.key(let written)): reply(to: request, .written(written))
        case .success(.put(let version)): reply(to: request, .written(.put), version: version)
        case .success(.transacted(let outcome)):
            reply(to: request, executed: request.single != nil ? outcome : withoutPadding(outcome))
        case .success(.stepped): reply(to: request, .written(.put))
        case .success(.cleared(let last)):
            reply(to: request, .page(pairs: last.map { [KvPair(key: $0, value: [])] } ?? [], more: last != nil))
        case .success(.refused(let refusal)): reroute(request, after: refusal)
        case .success(.forgotten):
            let message: String = "the transaction was executed, but its result was too large to keep for a retry"
            reply(to: request, .failed(KvError(.answerForgotten, message)))
        case .success: reply(to: request, .failed(.unexpectedResult))
        case .failure(var error):
            if error.code == .outcomeUnknown, request.session != nil { error.message += "; repeat it in its session" }
            reroute(request, after: error)
        }
    }

    /// A read in a batch reports the same TTL as a read by itself, which leaves out the padding for network delay.
    private func withoutPadding(_ outcome: CommandOutcome) -> CommandOutcome {
        var nextExpiry: UInt64 = .max
        for answer in outcome.answers { nextExpiry = min(nextExpiry, answer.header?.expiry ?? .max) }
        guard nextExpiry < .max, let time = group?.time else { return outcome }
        var adjusted: CommandOutcome = outcome
        adjusted.time = max(outcome.time, min(time.reportedTime(shardTime: outcome.time), nextExpiry - 1))
        return adjusted
    }
}
