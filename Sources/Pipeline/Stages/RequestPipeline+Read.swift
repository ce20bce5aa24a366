internal import Bytes
package import Engines
internal import FlotillaDataModel
package import FlotillaSharding
internal import Keyspace
internal import RaftLog

/// Read stage: evaluates a request on a snapshot that ReadIndex has confirmed.
extension RequestPipeline {
    private static let pageRowsMax: Int = 1_000
    /// A deferred reply does not yet count against its client's memory.
    private static let deferredBytesMax: Int = 2 << 10

    private enum Evaluation {
        case response(KvResponse.Result)
        case value([UInt8]?, version: UInt64)
        case executed(CommandOutcome)
        /// This group serves the key of a client's pop.
        case owned
    }

    /// If it throws, the request has no response yet.
    ///
    /// - Parameter deferring: sends a small reply a moment later, together with others.
    package func read(
        _ request: Request, _ reader: GroupReader, deferring: ((@escaping @Sendable () -> Void) -> Void)? = nil
    ) throws(EngineError) {
        if let error = request.backpressure { return reply(to: request, .failed(error)) }
        if request.single == nil, case .history(let query) = request.operation {
            return try read(query, for: request, reader)
        }
        switch try evaluate(request, reader, mayWait: request.mayWait) {
        case .success(.response(let result))?: reply(to: request, result)
        case .success(.value(let value, let version))?:
            guard let deferring, value?.count ?? 0 <= Self.deferredBytesMax else {
                return reply(to: request, .value(value), version: version)
            }
            deferring { self.reply(to: request, .value(value), version: version) }
        case .success(.executed(let outcome))?: reply(to: request, executed: outcome)
        case .success(.owned)?: forward(request)
        case .failure(let refusal)?: reroute(request, after: refusal)
        case nil:
            // Only the leader can advance log time.
            guard let group, !request.isFollowerRead else { return forward(request) }
            request.mayWait = false
            logClock.pass(group) { group.submit([], for: [], reads: [request], to: self) }
        }
    }

    /// Returns `nil` if a key has expired by the group's clock but not yet by log time.
    private func evaluate(_ request: Request, _ reader: GroupReader, mayWait: Bool) throws(EngineError) -> Result<
        Evaluation, KeyRefusal
    >? {
        guard let shardCount = try routes.shardCount(in: reader) else { return .failure(.wrongGroup(shard: 0)) }
        if let get = request.single, get.form == .get {
            // Its response holds only the value, so it needs no list of results.
            let shard: ShardID = get.shard(of: shardCount)
            switch try reader.record(of: get.key, in: shard) {
            case .failure(let refusal): return .failure(refusal)
            case .success(let record):
                if mayWait, let expiry = record?.end, try expiry <= reader.time(of: shard, at: group?.time) {
                    return nil
                }
                if let type = record?.type, type != .string { return .failure(.invalid(type.nativeError)) }
                return .success(.value(record?.value, version: record?.version ?? 0))
            }
        }
        switch request.operation {
        case .execute(let batch) where request.isClientPop:
            return try reader.record(of: batch.first.key, shardCount: shardCount).map { _ in .owned }
        case .execute(let batch):
            let interruption = { if request.caller.isGone { throw CommandRefusal.abandoned } }
            switch try reader.read(
                batch, shardCount: shardCount, mayWait: mayWait, interruption: interruption, clock: { group?.time })
            {
            case .needsNewerLogTime: return nil
            case .refused(let refusal): return .failure(refusal)
            case .done(var outcome):
                if batch.count == 1, outcome.answers.contains(.absent), supports(.absenceGuards) {
                    outcome.readVersion = try reader.readVersion(of: batch.first.shard(of: shardCount))
                }
                return .success(.executed(outcome))
            }
        case .scan(let scan): return try page(scan, reader, mayWait: mayWait)?.map { .response($0) }
        case .listSessions(let page):
            let time: Milliseconds = try reader.time(of: page.shard)
            return try reader.sessions(page.shard, after: page.after, limit: Self.pageSize(page.limit)).map {
                .response(.sessions($0.sessions, more: $0.more, logTime: time))
            }
        case .closeSession, .clear, .history: invariantFailure("the operation is not a read of keys")
        }
    }

    private static func pageSize(_ limit: Int) -> Int { limit == 0 ? pageRowsMax : min(limit, pageRowsMax) }
}
