internal import FlotillaClientCore
internal import Keyspace
internal import Synchronization

extension RequestPipeline {
    func scanCluster(_ scan: KvScan, for request: Request) {
        host.withRoutes { [self] routes in
            guard !routes.isEmpty else {
                let error = KvError(.unavailable, "this node has no shard map yet; check the controller and retry")
                return reply(to: request, .failed(error))
            }
            let start: @Sendable (AnswerGate?) -> Void = { gate in
                ClusterScan(ScanMerge(scan, .page, sources: routes.sources(of: scan)), request, self, gate).advance()
            }
            // A scan of one shard must not queue behind scans that wait for another group.
            if Slot.isFixed(from: scan.start, to: scan.end) { return start(nil) }
            let bytes = scan.start.count + scan.end.count + ClusterScan.queuedBytes
            if clusterScans.enter(bytes, { start(self.clusterScans) }) == .none {
                reply(to: request, .failed(.overloaded))
            }
        }
    }
}

/// Collects one page of the whole cluster from the groups' leaders. The node keeps no state between pages.
final class ClusterScan: Sendable {
    /// Together they bound the pages that a node has requested for all cluster scans.
    static let (concurrentMax, requestsInFlightMax): (Int, Int) = (16, 8)
    fileprivate static let queuedBytes: Int = 4 << 10
    /// Includes the time in the queue.
    private static let timeout: Duration = .seconds(10)

    private let state: Mutex<(merge: ScanMerge, failure: KvError?)>
    private let request: Request
    private let pipeline: RequestPipeline
    private let gate: AnswerGate?

    fileprivate init(_ merge: ScanMerge, _ request: Request, _ pipeline: RequestPipeline, _ gate: AnswerGate?) {
        state = Mutex((merge, nil))
        (self.request, self.pipeline, self.gate) = (request, pipeline, gate)
    }

    /// Sends the next requests. The call that leaves none in flight responds.
    fileprivate func advance(after response: (part: ScanMerge.Part, result: KvResponse.Result)? = nil) {
        let backpressure = request.backpressure
        var parts: [ScanMerge.Part] = []
        let result = state.withLock { state -> KvResponse.Result? in
            state.failure = state.failure ?? backpressure
            do throws(KvError) {
                if let response { try state.merge.receive(response.result, for: response.part) }
            } catch {
                state.failure = state.failure ?? error
            }
            while state.failure == nil, state.merge.requestsInFlight < Self.requestsInFlightMax,
                let part = state.merge.nextPart()
            {
                parts.append(part)
            }
            guard state.merge.requestsInFlight == 0 else { return nil }
            return state.failure.map { .failed($0) } ?? .page(pairs: state.merge.take(), more: state.merge.hasMore)
        }
        for part in parts { send(part) }
        guard let result else { return }
        pipeline.reply(to: request, result)
        gate?.leave()
    }

    private func send(_ part: ScanMerge.Part) {
        var forwarded = pipeline.forwarded(.operation(.scan(part.scan)), to: .shard(part.scan.shard), for: request)
        let remaining = max(.zero, Self.timeout - .nanoseconds(pipeline.host.nanoseconds - request.start))
        forwarded.timeout = min(forwarded.timeout ?? remaining, remaining)
        pipeline.host.forward(forwarded) { [self] response in
            guard case .failed(var error) = response.result, error.code == .unavailable,
                let gid = pipeline.routes.owner(of: part.scan.shard)
            else { return advance(after: (part, response.result)) }
            error.message = "cannot scan group \(gid): \(error.message); check `flotilla health` and retry"
            advance(after: (part, .failed(error)))
        }
    }
}
