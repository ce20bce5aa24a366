internal import Bytes
internal import FlotillaAuth
internal import FlotillaClientCore
internal import FlotillaDataModel
internal import Keyspace
internal import Synchronization

/// Merge stage: forwards the small commands of one event loop turn as one batch per shard and user.
///
/// Each command belongs to another Redis connection and is its only request in flight, so their order is free. They share
/// a log entry and therefore a key version, which is why `WATCH`, guards and native requests are never merged.
extension RequestPipeline {
    private static let mergedCommandBytesMax: Int = 4 << 10
    private static let mergedCountMax: Int = CommandBatch.payloadBytesMax / mergedCommandBytesMax

    /// The commands of a batch have the same permissions, space rules and retry deadline.
    private struct MergeKey: Hashable {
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
        let isFirst = mergeQueue.withLock { queue in
            queue.append(request)
            return queue.count == 1
        }
        if isFirst { host.afterTurn { self.forwardMergeQueue() } }
        return true
    }

    private func forwardMergeQueue() {
        var batches: [[Request]] = []
        var open: [MergeKey: Int] = [:]
        // Most commands belong to the batch of their predecessor, which saves hashing.
        var last: (key: MergeKey, index: Int)?
        for request in mergeQueue.withLock({ exchange(&$0, with: []) }) {
            let key = MergeKey(
                shard: request.shard, principal: request.caller.principal, isRead: request.isRead,
                addsData: request.single?.traits.contains(.addsData) == true, isClientPop: request.isClientPop)
            if let index = last?.key == key ? last?.index : open[key], batches[index].count < Self.mergedCountMax {
                batches[index].append(request)
                last = (key, index)
            } else {
                (open[key], last) = (batches.count, (key, batches.count))
                batches.append([request])
            }
        }
        for members in batches { limitResults(of: members) { self.send(merged: members, leaving: $0) } }
    }

    private func send(merged candidates: [Request], leaving gate: AnswerGate?) {
        let members = candidates.filter { request in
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
        host.forward(request) { [self] response in
            distribute(response.result.outcome, to: members)
            gate?.leave()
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
