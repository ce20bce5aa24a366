internal import Engines
internal import FlotillaSharding
internal import Keyspace
internal import RaftLog

/// Reads a page of one or several shards from one snapshot.
extension RequestPipeline {
    /// `nil` if a key has expired by the group's clock but not yet by log time.
    typealias Page = Result<KvResponse.Result, KeyRefusal>?

    func page(_ scan: KvScan, _ reader: GroupReader, mayWait: Bool) throws(EngineError) -> Page {
        let feature = ClusterFeature.groupScans
        if scan.shards != nil, !supports(feature), let active = group?.activeVersion, !active.supports(feature) {
            return .success(.failed(.needsFinalize(feature.name, version: feature.version, active: active)))
        }
        switch try reader.scan(
            scan.shards ?? [scan.shard], start: scan.start, end: scan.end, limit: scan.pageRows,
            keysOnly: scan.keysOnly, bytesMax: scan.pageBytes)
        {
        case .failure(.frozen(let frozen)) where scan.shards != nil:
            // Waiting could starve the scan while one shard after another migrates.
            let message = "shard \(frozen.shard) is migrating; scan it separately"
            return .success(.failed(KvError(.wrongGroup, message, config: routes.number)))
        case .failure(let refusal): return .failure(refusal)
        case .success(let page):
            for (shard, earliest) in page.expiries where mayWait {
                // Without records, only the shard's expiry index knows.
                let expiry = try scan.keysOnly ? reader.nextKeyEnd(shard) : earliest
                if let expiry, expiry != .max, try expiry <= reader.time(of: shard, at: group?.time) { return nil }
            }
            var pairs = page.pairs
            if !scan.withExpiry { for index in pairs.indices { pairs[index].expiry = 0 } }
            return .success(.page(pairs: pairs, more: page.more))
        }
    }
}
