internal import Bytes
internal import Engines
internal import FlotillaDataModel
internal import FlotillaSharding
internal import Keyspace
internal import RaftHost
internal import RaftLog

/// Read stage: evaluates a request on a snapshot that ReadIndex has confirmed.
extension RequestPipeline {
    private static let pageBytesMax: Int = 1 << 20
    private static let pageRowsMax: Int = 1_000

    /// Returns false if the row cache lacks a row. The host then calls again with an engine snapshot.
    func read(_ request: Request, _ result: ReadResult, in group: LocalGroup, mayWait: Bool = true) -> Bool {
        if let error = request.backpressure {
            reply(to: request, .failed(error))
            return true
        }
        switch result {
        case .notLeader: reroute(request, after: group.node.notLeader())
        case .busy: reroute(request, after: .overloaded)
        case .failed(let error): reply(to: request, .failed(KvError(.internal, error.description)))
        case .ready(let snapshot):
            do throws(EngineError) {
                switch try evaluate(request, GroupReader(group.node.layout, in: snapshot), in: group, mayWait: mayWait)
                {
                case .success(let result)?: reply(to: request, result)
                case .failure(let refusal)?: reroute(request, after: refusal, in: group)
                case nil: readAfterNextEntry(request, in: group)
                }
            } catch {
                if error == ClientRead.notInMemory { return false }
                reroute(request, after: group.unreadable(error))
            }
        }
        return true
    }

    private func readAfterNextEntry(_ request: Request, in group: LocalGroup) {
        // Only the leader can advance log time.
        if request.isFollowerRead { return forward(request) }
        guard let host = group.node.host else { return reroute(request, after: group.node.unavailable()) }
        group.logClock.pass(host) { host.read { _ = self.read(request, $0, in: group, mayWait: false) } }
    }

    /// Returns `nil` if a key has expired by the group's clock but not yet by log time.
    private func evaluate(_ request: Request, _ reader: GroupReader, in group: LocalGroup, mayWait: Bool)
        throws(EngineError) -> Result<KvResponse.Result, KeyRefusal>?
    {
        guard let shardCount = try group.shardCount(in: reader) else { return .failure(.wrongGroup(shard: 0)) }
        if let get = request.single, get.form == .get {
            // Its response holds only the value, so it needs no list of results.
            let shard: ShardID = get.shard(of: shardCount)
            switch try reader.record(of: get.key, in: shard) {
            case .failure(let refusal): return .failure(refusal)
            case .success(let record):
                if mayWait, let expiry = record?.end, try expiry <= reader.time(of: shard, at: group.node.host?.time) {
                    return nil
                }
                if let type = record?.type, type != .string { return .failure(.invalid(type.nativeError)) }
                return .success(.value(record?.value))
            }
        }
        switch request.operation {
        case .execute(let batch):
            switch try reader.read(batch, shardCount: shardCount, mayWait: mayWait, clock: { group.node.host?.time }) {
            case .needsNewerLogTime: return nil
            case .refused(let refusal): return .failure(refusal)
            case .done(var outcome):
                if batch.count == 1, outcome.answers.contains(.absent), group.node.knownVersion.supports(.absenceGuards)
                {
                    outcome.readVersion = try reader.readVersion(of: batch.first.shard(of: shardCount))
                }
                return .success(.transacted(outcome))
            }
        case .scan(let scan):
            // Most shards have no key in a bounded range, and then need no look at their expiry index.
            let isBounded: Bool = !scan.end.isEmpty
            if mayWait, !isBounded, try hasDueKey(scan.shard, reader, in: group) { return nil }
            let page: Result<(pairs: [KvPair], more: Bool), KeyRefusal> = try reader.scan(
                scan.shard, start: scan.start, end: scan.end, limit: Self.pageSize(scan.limit), keysOnly: scan.keysOnly,
                withExpiry: scan.withExpiry, bytesMax: Self.pageBytesMax)
            if mayWait, isBounded, case .success(let found) = page, !found.pairs.isEmpty,
                try hasDueKey(scan.shard, reader, in: group)
            {
                return nil
            }
            return page.map { .page(pairs: $0.pairs, more: $0.more) }
        case .listSessions(let page):
            let time: Milliseconds = try reader.time(of: page.shard)
            return try reader.sessions(page.shard, after: page.after, limit: Self.pageSize(page.limit)).map {
                .sessions($0.sessions, more: $0.more, logTime: time)
            }
        case .closeSession, .clear: invariantFailure("a write reached the read stage")
        }
    }

    private func hasDueKey(_ shard: ShardID, _ reader: GroupReader, in group: LocalGroup) throws(EngineError) -> Bool {
        guard let expiry = try reader.nextKeyEnd(shard) else { return false }
        return try expiry <= reader.time(of: shard, at: group.node.host?.time)
    }

    private static func pageSize(_ limit: Int) -> Int { limit == 0 ? pageRowsMax : min(limit, pageRowsMax) }
}
