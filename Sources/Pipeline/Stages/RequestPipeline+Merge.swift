internal import Bytes
internal import FlotillaAuth
internal import FlotillaClientCore
internal import FlotillaDataModel
internal import Keyspace
internal import Synchronization

/// Merge stage: forwards small commands as one batch per shard and user, when the `MergeQueue` releases them.
///
/// Each command belongs to another Redis connection and is its only request in flight, so their order is free. They share
/// a log entry and therefore a key version, which is why `WATCH`, guards and native requests are never merged.
extension RequestPipeline {
    typealias Merges = MergeQueue<MergeKey, Request>

    private static let mergedCommandBytesMax: Int = 4 << 10
    static let mergedCountMax: Int = CommandBatch.payloadBytesMax / mergedCommandBytesMax

    /// The commands of a batch have the same permissions, space rules and retry deadline.
    struct MergeKey: Hashable {
        let shard: ShardID?
        let principal: Principal
        let isRead: Bool
        let addsData: Bool
        let isClientPop: Bool
    }

    /// Returns false if the request must be forwarded by itself.
    func merge(_ request: Request) -> Bool {
        guard exchange(&request.mayMerge, with: false), request.session == nil, request.shard != nil,
            let single = request.single, single.isBatchable, single.commands.count == 1,
            single.payloadBytes <= Self.mergedCommandBytesMax, single.commands[0].hasBoundedCost,
            supports(.commandBatches), versionError(single) == nil
        else { return false }
        let key = MergeKey(
            shard: request.shard, principal: request.caller.principal, isRead: request.isRead,
            addsData: single.traits.contains(.addsData), isClientPop: request.isClientPop)
        let isPrompt = request.previousResultAt.map { request.start < $0 + Merges.promptNanosecondsMax } ?? false
        if mergeQueue.withLock({ $0.append(request, key: key, isPrompt: isPrompt, now: request.start) }) {
            host.afterTurn(delay: 0) { self.forwardMergeQueue() }
        }
        return true
    }

    private func forwardMergeQueue(firedTimer: UInt64? = nil) {
        let now = host.nanoseconds
        let (batches, timer) = mergeQueue.withLock { $0.takeDue(now: now, firedTimer: firedTimer) }
        if let timer { host.afterTurn(delay: timer - now) { self.forwardMergeQueue(firedTimer: timer) } }
        for batch in batches { limitResults(of: batch.commands) { self.send(merged: batch, leaving: $0) } }
    }

    private func send(merged: Merges.Batch, leaving gate: AnswerGate?) {
        let members = merged.commands.filter { request in
            guard let refusal = request.backpressure else { return true }
            reply(to: request, .failed(refusal))
            return false
        }
        let transactions = members.compactMap { $0.single }
        guard let first = transactions.first else { return gate?.leave() ?? () }
        let batch = CommandBatch(first, rest: Array(transactions.dropFirst()))
        var writer = ByteWriter(reserving: batch.payloadBytes + 64)
        batch.encode(to: &writer)
        // Retries repeat these bytes, because the session may already hold their results.
        var request = forwarded(.batch(writer.bytes, nil), to: .key(first.key), for: members[0])
        // Ending the retries can leave the others' outcomes unknown, so one client does that only after a pause.
        request.isAbandoned = { [self] in
            members.allSatisfy { $0.caller.isGone || isLate($0) }
                || precedesPause(members[0]) && members.contains(where: isHeldByPause)
        }
        let sentAt = host.nanoseconds
        if merged.isAwaited { mergeQueue.withLock { $0.noteSent(merged, now: sentAt) } }
        host.forward(request) { [self] response in
            let isCheckDue =
                merged.isAwaited
                && mergeQueue.withLock { $0.noteResponse(to: merged, sentAt: sentAt, now: host.nanoseconds) }
            distribute(response.result.outcome, to: members)
            gate?.leave()
            if isCheckDue { host.afterTurn(delay: 0) { self.forwardMergeQueue() } }
        }
    }

    /// A command that was not executed because of another one is forwarded again, by itself.
    private func distribute(_ result: Result<CommandOutcome, KvError>, to members: [Request]) {
        switch result {
        case .success(let outcome):
            for (request, answer) in zip(members, outcome.answers) {
                if request.isRead, let refusal = request.backpressure {
                    reply(to: request, .failed(refusal))
                } else {
                    reply(to: request, executed: CommandOutcome([answer], time: outcome.time))
                }
            }
            members.dropFirst(outcome.answers.count).forEach(forward)
        case .failure(let error) where members.count > 1 && Self.mayBeOfOneCommand(error, isRead: members[0].isRead):
            members.forEach(forward)
        case .failure(let error)
        where members.count > 1 && error.code == .unavailable && members.contains(where: isLate):
            for request in members {
                if isLate(request) { reply(to: request, .failed(error)) } else { forward(request) }
            }
        case .failure(let error): for request in members { reply(to: request, .failed(error)) }
        }
    }

    /// After these errors, no command of the batch has been executed or will be.
    private static func mayBeOfOneCommand(_ error: KvError, isRead: Bool) -> Bool {
        [.invalidArgument, .failedPrecondition, .noSpace].contains(error.code) || isRead && error.code == .internal
    }
}
