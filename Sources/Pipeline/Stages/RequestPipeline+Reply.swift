internal import FlotillaDataModel
internal import Keyspace

/// Reply stage. It counts first, so that a client finds its request in the metrics. The owner counts a forwarded request.
extension RequestPipeline {
    func reply(to request: Request, _ result: KvResponse.Result, version: UInt64 = 0) {
        releaseSpace(of: request)
        let error: KvError? = if case .failed(let error) = result { error } else { nil }
        if request.routing != .remote { group?.count(request, executed: 1, error: error) }
        let unmasked = request.sessionMask.map { unmask(result, $0) } ?? result
        send(KvResponse(id: request.id, unmasked, version: version), to: request)
        work.end(request.kind)
    }

    func reply(to request: Request, executed outcome: CommandOutcome) {
        releaseSpace(of: request)
        let count = request.single != nil ? 1 : request.batch?.executedCount(results: outcome.answers.count) ?? 1
        if request.routing != .remote { group?.count(request, executed: count, error: nil) }
        if request.reportsShard {
            send(KvResponse(id: request.id, .transacted(outcome.released)), to: request)
        } else {
            request.sink.send(outcome, for: request.id)
        }
        work.end(request.kind)
    }

    private func send(_ response: consuming KvResponse, to request: Request) {
        if request.reportsShard { response.shard = request.shard }
        request.sink.send(response)
    }
}
