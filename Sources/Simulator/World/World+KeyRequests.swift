internal import Engines
internal import FlotillaDataModel
internal import FlotillaPipeline
internal import FlotillaSharding
internal import Keyspace
internal import RaftLog

/// Passes gRPC key requests to a node's `RequestPipeline`, and checks each read against the snapshot that served it.
extension World {
    mutating func handle(_ decoded: KvRequest, of request: Request) throws {
        let node = request.to
        guard let frontEnd = frontEnd(of: node), let host = frontEnd.group else { return }
        if let shard = shard(of: request), try fenceRefusal(of: shard, on: node) == nil {
            if model.mayServeOverruled(shard, at: nodes[node].group) { return }
            losses.asked(nodes[node].group, for: shard)
        }
        func start() {
            host.openRequests += 1
            frontEnd.pipeline.handle([decoded], reply: SimulatedSink(request, host))
        }
        guard options.plant == .readsFrozen || options.plant == .servesByOldMap, case .get(let key) = decoded.operation
        else { return start() }
        read(on: node) { world, result in
            guard case .success(let view) = result, try world.serveUnowned(key, for: request, host.layout, in: view)
            else { return start() }
        }
    }

    /// Injected bugs: reads a shard that the group's log does not serve.
    private mutating func serveUnowned(
        _ key: [UInt8], for request: Request, _ layout: GroupLayout, in view: any ReadView
    ) throws -> Bool {
        let (reader, shard) = (GroupReader(layout, in: view), Slot.shard(of: key, shardCount: knobs.shardCount))
        switch (options.plant, try reader.get(key, shardCount: knobs.shardCount)) {
        case (.readsFrozen, .failure(.frozen)): break
        case (.servesByOldMap, .failure(.wrongGroup)) where nodes[request.to].map?.row(shard)?.gid == layout.gid: break
        default: return false
        }
        let row = try reader.family(shard).flatMap { try view.get($0, key: KeyRows.userKey(key)) }
        try respond(KvResponse(id: 0, .value(row.map { KeyRecord(row: $0).value })), to: request, read: key, in: reader)
        return true
    }

    /// - Parameter key: the read's first key, if it has one.
    mutating func respond(_ response: KvResponse, to request: Request, read key: [UInt8]?, in reader: GroupReader)
        throws
    {
        var result = response.result
        switch (key, result) {
        case (let key?, .value): try checkRead(key, reader, request.to)
        case (let key?, .transacted(var outcome)):
            try checkRead(key, reader, request.to)
            let shard = Slot.shard(of: key, shardCount: knobs.shardCount)
            // The checker needs the time also if no key in the result has a TTL.
            if outcome.time == 0 { outcome.time = try reader.time(of: shard) }
            result = .transacted(outcome)
            if request.from < 0, case .keys(let decoded) = request.body,
                case .transact(let steps, _) = decoded.operation
            {
                try checkExpiry(of: steps, outcome, in: shard, request.to)
            }
        default: break
        }
        reply(.keys(KvResponse(id: 0, result)), to: request)
    }

    /// Returns `nil` for a request from another node.
    private func shard(of request: Request) -> ShardID? {
        guard request.from < 0, case .keys(let decoded) = request.body else { return nil }
        return switch decoded.operation {
        case .get(let key), .write(let key, _, _): Slot.shard(of: key, shardCount: knobs.shardCount)
        case .transact(let transaction, _): Slot.shard(of: transaction.steps[0].key, shardCount: knobs.shardCount)
        case .closeSession(let shard, _): shard
        case .scan, .listSessions: nil
        }
    }
}

private final class SimulatedSink: ResponseSink, @unchecked Sendable {
    private var request: World.Request?
    private let host: SimulatedGroupHost

    init(_ request: World.Request, _ host: SimulatedGroupHost) { (self.request, self.host) = (request, host) }

    func caller(of id: UInt64) -> Caller { Caller(origin: .unknown) }

    func send(_ response: KvResponse) {
        host.openRequests -= 1
        guard let request = request.take() else {
            return host.emit { try $0.violate("\($0.nodes[$1].name) responds twice to one request") }
        }
        if host.readResponses != nil {
            host.readResponses?.append((request, response))
        } else {
            host.emit { world, _ in world.reply(.keys(response), to: request) }
        }
    }
}
