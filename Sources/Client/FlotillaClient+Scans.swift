internal import FlotillaClientCore
public import Keyspace

extension FlotillaClient {
    /// Pairs with `start <= key < end` in key order over all shards, at most `limit`. An empty `end` means no end.
    ///
    /// It requests one page at a time from each group, and each page comes from one snapshot. A key that exists during
    /// the whole scan is returned once, even if its shard migrates. A range within one hash tag queries only one shard.
    public func scan(
        start: [UInt8] = [], end: [UInt8] = [], limit: Int, keysOnly: Bool = false
    ) async throws(ClientError) -> [Pair] {
        var pairs: [Pair] = []
        try await scan(start: start, end: end, limit: limit, keysOnly: keysOnly) { piece in
            pairs += piece
            return true
        }
        return pairs
    }

    /// Like `scan`, with each key's version.
    public func scanWithVersions(start: some ByteConvertible, end: some ByteConvertible = "", limit: Int)
        async throws(ClientError) -> [KvPair]
    {
        var pairs: [KvPair] = []
        try await scanRecords(start: start.flotillaBytes, end: end.flotillaBytes, limit: limit, keysOnly: false) {
            pairs += $0
            return true
        }
        return pairs
    }

    /// A piece that `scan` hands over ends with the pair that reaches it.
    private static let pieceBytes = 1 << 20

    /// The same, piece by piece: nothing is kept of those that were taken.
    ///
    /// - Parameter take: false: no more are wanted.
    public func scan(
        start: [UInt8] = [], end: [UInt8] = [], limit: Int, keysOnly: Bool = false, take: ([Pair]) -> Bool
    ) async throws(ClientError) {
        try await scanRecords(start: start, end: end, limit: limit, keysOnly: keysOnly) {
            take($0.map { ($0.key, $0.value) })
        }
    }

    /// Like `scan`, with `KvPair.type`.
    package func scanRecords(start: [UInt8], end: [UInt8], limit: Int, keysOnly: Bool, take: ([KvPair]) -> Bool)
        async throws(ClientError)
    {
        let scan = KvScan(shard: 0, start: start, end: end, limit: limit, keysOnly: keysOnly)
        var planned = try await loadedRoutes()
        var merge = ScanMerge(scan, .stream, sources: planned.sources(of: scan))
        var (piece, bytes, hasPairs) = ([KvPair](), 0, false)
        while true {
            var parts: [ScanMerge.Part] = []
            while let part = merge.nextPart() { parts.append(part) }
            if parts.isEmpty { break }
            let responses = await fetch(parts)
            // Another cluster at the same addresses may have another number of shards.
            if routes.cluster != planned.cluster {
                if hasPairs { throw ClientError(.unavailable, "the cluster was replaced during the scan; repeat it") }
                planned = routes
                merge = ScanMerge(scan, .stream, sources: planned.sources(of: scan))
                continue
            }
            for (part, response) in responses {
                let result = try response.get()
                do { try merge.receive(result, for: part) } catch { throw Self.confused }
            }
            for pair in merge.take() {
                piece.append(pair)
                (bytes, hasPairs) = (bytes + pair.key.count + pair.value.count + 64, true)
                guard bytes >= Self.pieceBytes else { continue }
                guard take(piece) else { return }
                (piece, bytes) = ([], 0)
            }
        }
        if !piece.isEmpty { _ = take(piece) }
    }

    private typealias Fetched = (part: ScanMerge.Part, response: Result<KvResponse.Result, ClientError>)

    private func fetch(_ parts: [ScanMerge.Part]) async -> [Fetched] {
        guard parts.count > 1 else { return [await fetch(parts[0])] }
        return await withTaskGroup(of: Fetched.self) { group in
            for part in parts { group.addTask { await self.fetch(part) } }
            return await group.reduce(into: []) { $0.append($1) }
        }
    }

    private func fetch(_ part: ScanMerge.Part) async -> Fetched {
        var call = KvCall(.shard(part.scan.shard), isWrite: false, end: ClientClock.now + options.deadline)
        call.hasShardList = part.scan.shards != nil
        do { return (part, .success(try await carryOut(call) { _ in .operation(.scan(part.scan)) }.result)) } catch {
            return (part, .failure(error))
        }
    }
}
