internal import Client
internal import FlotillaDataModel
internal import FlotillaListeners
internal import FlotillaOperations
internal import Keyspace

/// Reads keys for people, as a client of the cluster.
struct KeyReader: Sendable {
    /// Of a scan, values that are read at once: each may be long.
    private static let concurrencyMax = 16
    /// A page ends there: it is for people.
    private static let pageBytesMax = 4 << 20
    /// Also counts the values that are cut or filtered out.
    private static let readBytesMax: Int = 64 << 20

    private static let previewItems: Int = 100

    private struct Preview: Sendable {
        var value: [UInt8] = []
        var collection: Answer.CollectionSummary?
        let type: ValueType
        let version: UInt64
        let remainingMs: UInt64?
    }

    let client: FlotillaClient
    let view: ClusterView

    func get(_ question: HTTPQuestion) async throws -> Answer.KeyValue {
        let key = try key(in: question)
        let found: Preview? = try await preview(key)
        guard let map = view.current.config?.map, map.shardCount > 0 else {
            throw APIError(.unavailable, "no controller has answered yet, so the shard map isn't known")
        }
        let shard = Slot.shard(of: key, shardCount: map.shardCount)
        var answer: Answer.KeyValue = Answer.KeyValue(
            key: key, value: found?.value, shardId: shard, groupId: map[shard].gid, version: found?.version ?? 0,
            remainingMs: found?.remainingMs)
        answer.collection = found?.collection
        return answer
    }

    func items(_ request: HTTPQuestion) async throws -> Answer.ItemPage {
        let key = try key(in: request)
        let limit = try request.number("limit", 1...1_000, default: 100)
        let cursor = try request.bytes("cursor") ?? []
        guard cursor.count <= Limits.keyBytesMax, cursor.first != 0xff else {
            throw APIError(.badRequest, "the cursor is invalid; give the cursorBase64 of the previous page")
        }
        guard let page = try await client.collectionPage(of: key, from: cursor, limit: limit) else {
            throw APIError(.notFound, "the key is absent or holds a string; get the key to see which")
        }
        return Answer.ItemPage(
            type: page.type.name, elements: page.count, version: page.version, items: page.items, next: page.next)
    }

    /// - Parameter type: if set, the items of other types are not read.
    private func preview(_ key: [UInt8], type: ValueType? = nil) async throws -> Preview? {
        let outcome: CommandOutcome = try await client.transactOnAnyType(KvTransaction([KeyStep(key, .read)]))
        guard let header = outcome.answers.first?.header else { return nil }
        var preview: Preview = Preview(
            type: header.type, version: header.version, remainingMs: header.expiry.map { $0 - min($0, outcome.time) })
        if case .value(let value, _, _) = outcome.answers[0] {
            preview.value = value
        } else if type == nil || type == header.type {
            guard let page = try await client.collectionPage(of: key, limit: Self.previewItems) else { return nil }
            preview.value = page.json
            preview.collection = Answer.CollectionSummary(
                type: page.type.name, elements: page.count, more: page.next != nil)
        }
        return preview
    }

    func scan(_ question: HTTPQuestion) async throws -> Answer.KeyPage {
        let filter = try KeyQuery(question)
        guard filter.window > 0 else { return Answer.KeyPage(pairs: [], after: nil) }
        // Keys first: a page of long values from every shard at once would be too much.
        let found = try await client.scan(
            start: filter.start, end: filter.end, limit: filter.window + 1, keysOnly: true)
        let window = found.prefix(filter.window).map(\.key)
        let candidates = window.filter(filter.matches)
        let (pairs, consumed) = try await read(candidates.prefix(KeyQuery.readsMax), filter)
        let examined = consumed < candidates.count ? window.prefix { $0 != candidates[consumed] } : window[...]
        var page = Answer.KeyPage(pairs: pairs, after: examined.count < found.count ? examined.last : nil)
        if filter.isSelective { page.examined = examined.count }
        return page
    }

    /// Reads keys in order until the page is full or its budget is spent.
    private func read(_ keys: ArraySlice<[UInt8]>, _ filter: KeyQuery) async throws
        -> (pairs: [Answer.KeyPage.Pair], consumed: Int)
    {
        var pairs: [Answer.KeyPage.Pair] = []
        var (consumed, shownBytes, readBytes) = (0, 0, 0)
        while consumed < keys.count, pairs.count < filter.limit, shownBytes < Self.pageBytesMax,
            readBytes < Self.readBytesMax
        {
            let batch = keys.dropFirst(consumed).prefix(Self.concurrencyMax)
            for (key, preview) in try await values(of: batch, type: filter.type) {
                readBytes += preview.value.count
                guard filter.type == nil || filter.type == preview.type else { continue }
                guard pairs.count < filter.limit else { return (pairs, consumed + batch.prefix { $0 != key }.count) }
                pairs.append(Answer.KeyPage.Pair(key: key, value: preview.value))
                pairs[pairs.count - 1].collection = preview.collection
                shownBytes += key.count + min(preview.value.count, Answer.KeyPage.valueBytesMax)
            }
            consumed += batch.count
        }
        return (pairs, consumed)
    }

    /// In order; without those that were deleted since.
    private func values(of keys: ArraySlice<[UInt8]>, type: ValueType?) async throws -> [(key: [UInt8], value: Preview)]
    {
        try await withThrowingTaskGroup(of: (Int, [UInt8], Preview?).self) { group in
            for (number, key) in keys.enumerated() {
                group.addTask {
                    let value: Preview? = try await preview(key, type: type)
                    return (number, key, value)
                }
            }
            var found: [(Int, [UInt8], Preview)] = []
            for try await (number, key, value) in group { if let value { found.append((number, key, value)) } }
            return found.sorted { $0.0 < $1.0 }.map { ($0.1, $0.2) }
        }
    }

    private func key(in request: HTTPQuestion) throws(APIError) -> [UInt8] {
        guard let key = try request.bytes("key") else { throw APIError(.badRequest, "give key= or keyBase64=") }
        return key
    }
}
