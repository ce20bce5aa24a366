internal import Engines
internal import FlotillaClientCore
internal import FlotillaSharding
internal import Keyspace
internal import RaftLog

/// Reads a page of one or several shards from one snapshot.
extension RequestPipeline {
    /// `nil` if a key has expired by the group's clock but not yet by log time.
    typealias Page = Result<KvResponse.Result, KeyRefusal>?

    func page(_ scan: KvScan, _ reader: GroupReader, mayWait: Bool) throws(EngineError) -> Page {
        guard let shards = scan.shards else { return try shardPage(scan, reader, mayWait: mayWait) }
        let feature = ClusterFeature.groupScans
        if !supports(feature), let active = group?.activeVersion, !active.supports(feature) {
            return .success(.failed(.needsFinalize(feature.name, version: feature.version, active: active)))
        }
        // One cursor at a time: open cursors on all shards could each hold a large value.
        var merge = ScanMerge(scan, .page, sources: shards.map { [$0] }, spareRows: 2)
        while let part = merge.nextPart() {
            switch try shardPage(part.scan, reader, mayWait: mayWait) {
            case .success(let page)?:
                do { try merge.receive(page, for: part) } catch { return .success(.failed(error)) }
            case .failure(.frozen(let frozen))?:
                // Waiting could starve the scan while one shard after another migrates.
                let message = "shard \(frozen.shard) is migrating; scan it separately"
                return .success(.failed(KvError(.wrongGroup, message, config: routes.number)))
            case let other: return other
            }
        }
        return .success(.page(pairs: merge.take(), more: merge.hasMore))
    }

    private func shardPage(_ scan: KvScan, _ reader: GroupReader, mayWait: Bool) throws(EngineError) -> Page {
        var page: (pairs: [KvPair], more: Bool)
        switch try reader.scan(
            scan.shard, start: scan.start, end: scan.end, limit: scan.pageRows, keysOnly: scan.keysOnly,
            withExpiry: true, bytesMax: scan.pageBytes)
        {
        case .failure(let refusal): return .failure(refusal)
        case .success(let found): page = found
        }
        if mayWait, !page.pairs.isEmpty {
            // Without records, only the shard's expiry index knows.
            let expiry = try scan.keysOnly ? reader.nextKeyEnd(scan.shard) : page.pairs.lazy.map { $0.expiry }.min()
            if let expiry, expiry != .max, try expiry <= reader.time(of: scan.shard, at: group?.time) { return nil }
        }
        if !scan.withExpiry { for index in page.pairs.indices { page.pairs[index].expiry = 0 } }
        return .success(.page(pairs: page.pairs, more: page.more))
    }
}
