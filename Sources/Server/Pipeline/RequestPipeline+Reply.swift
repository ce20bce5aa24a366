internal import FlotillaDataModel
internal import Keyspace
internal import RaftHost

/// Reply stage: counts a request and hands its response to the API.
extension RequestPipeline {
    func reply(to request: Request, _ result: KvResponse.Result) {
        // Count first, so that a client finds its request in the metrics. The owner counts a forwarded request.
        if request.routing != .remote, let group { count(request, result, in: group) }
        request.sink.send(KvResponse(id: request.id, request.sessionMask.map { unmask(result, $0) } ?? result))
    }

    private func count(_ request: Request, _ result: KvResponse.Result, in group: LocalGroup) {
        let now: UInt64 = HostClock.nanoseconds()
        let error: KvError? = if case .failed(let error) = result { error } else { nil }
        func record(_ operation: NodeMetrics.Operation, _ shard: ShardID?) {
            group.metrics.answered(
                NodeMetrics.Pending(operation: operation, shard: shard, start: request.start), error, at: now)
        }
        func record(_ transaction: Transaction) {
            record(NodeMetrics.Operation(transaction), group.shard(of: transaction))
            guard error == nil else { return }
            group.hotKeys.note(isWrite: !transaction.isRead) {
                transaction.commands[Int(now % UInt64(transaction.commands.count))].key
            }
        }
        if let single = request.single { return record(single) }
        switch request.operation {
        case .execute(let batch):
            record(batch.first)
            guard !batch.rest.isEmpty, case .transacted(let outcome) = result else { return }
            for index in 1..<batch.executedCount(results: outcome.answers.count) { record(batch[index]) }
        case .scan: record(.scan, request.shard)
        case .listSessions, .closeSession, .clear: break
        }
    }
}
