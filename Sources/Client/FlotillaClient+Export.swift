package import Keyspace

extension FlotillaClient {
    /// One page of one shard, with `KvPair.expiry`.
    package func pageWithExpiries(_ scan: KvScan) async throws(ClientError) -> (pairs: [KvPair], more: Bool) {
        var scan: KvScan = scan
        scan.withExpiry = true
        guard case .page(let pairs, let more) = try await ask(.scan(scan), of: scan.shard) else { throw Self.confused }
        guard pairs.first?.expiry != 0 else {
            throw ClientError(
                .failedPrecondition, "the leader of shard \(scan.shard) cannot report TTLs; upgrade it to 0.2.0")
        }
        return (pairs, more)
    }
}
