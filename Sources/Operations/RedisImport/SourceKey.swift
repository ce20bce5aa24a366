internal import Client
internal import FlotillaDataModel
internal import Keyspace

/// A Redis key with its whole value, or with one page of it.
struct SourceKey: Sendable {
    /// The size of one write. Only a single item can be larger.
    static let partBytesMax: Int = 512 << 10
    /// A key that expires this soon may already be gone from the cluster.
    private static let expiryMargin: Duration = .seconds(2)

    let name: [UInt8]
    let storedName: [UInt8]
    let type: ValueType
    /// On the monotonic clock, so that no two hosts need to agree on the time.
    var expiry: ContinuousClock.Instant?
    var items: [CollectionPage.Item] = []

    /// The remaining TTL, which is negative after the expiry.
    var ttl: Duration? { expiry.map { $0 - .now } }
    var hasExpired: Bool { ttl.map { $0 <= .zero } ?? false }

    /// About an item's size in memory.
    static func bytes(of item: some Sequence<[UInt8]>) -> Int {
        item.reduce(0) { $0 + $1.count + ReplyDecoder.valueOverhead }
    }

    /// Throws if the cluster would refuse an item for its size.
    func checkItems() throws(ImportError) {
        for item in items where Self.bytes(of: item) > Limits.valueBytesMax {
            let part = CollectionPart(type, items: [item], isContinuation: false)
            let fits =
                type == .string
                ? item[0].count <= Limits.valueBytesMax
                : (try? part.validate(for: storedName, earlierGroups: [])) != nil
            guard fits else {
                let bytes = item.reduce(0) { $0 + $1.count }
                throw ImportError("an element has \(bytes) bytes; split it into parts below \(Limits.valueBytesMax)")
            }
        }
    }

    /// Replaces the stored keys, or continues them. Returns those that were deleted between two writes.
    static func write(_ keys: [SourceKey], with client: FlotillaClient, isContinuation: Bool = false) async throws
        -> [SourceKey]
    {
        try await client.write(keys.map { $0.records(isContinuation: isContinuation) }).map { keys[$0] }
            .filter { !$0.hasExpired }
    }

    private func records(isContinuation: Bool) -> [TransferRecord] {
        let lifetime = ttl.map { KeyLifetime.lasts(UInt64(max(1, ($0 / .milliseconds(1)).rounded(.up)))) } ?? .endless
        if type == .string { return [TransferRecord(key: storedName, value: items[0][0], expiry: lifetime)] }
        var (rest, records) = (items[...], [TransferRecord]())
        while !rest.isEmpty {
            var bytes = 0
            let fitting = rest.prefix(CollectionPage.transferItems).prefix { item in
                bytes += Self.bytes(of: item)
                return bytes <= Self.partBytesMax
            }
            let part = CollectionPart(
                type, items: Array(rest.prefix(max(1, fitting.count))),
                isContinuation: isContinuation || rest.startIndex > 0)
            records.append(TransferRecord(key: storedName, collection: part, expiry: lifetime))
            rest = rest.dropFirst(part.items.count)
        }
        return records
    }

    /// Whether the stored key has this type and TTL, and a value with this digest.
    ///
    /// - Parameter tolerance: for the TTL.
    func matches(_ expected: ValueDigest, in client: FlotillaClient, tolerance: Duration) async throws -> Bool {
        var mayBeGone: Bool { ttl.map { $0 <= Self.expiryMargin } ?? false }
        let outcome = try await client.transactOnAnyType(KvTransaction([KeyStep(storedName, .read)]))
        guard let result = outcome.answers.first, let header = result.header else { return mayBeGone }
        guard header.type == type, (header.expiry == nil) == (expiry == nil) else { return false }
        if let ttl, let storedExpiry = header.expiry {
            let difference = Duration.milliseconds(storedExpiry) - .milliseconds(outcome.time) - ttl
            guard max(difference, .zero - difference) <= tolerance else { return false }
        }
        if case .value(let value, _, _) = result { return ValueDigest(type, [[value]]) == expected }
        var (found, next) = (ValueDigest(type), Optional([UInt8]()))
        while let cursor = next {
            guard let page = try await client.collectionPage(of: storedName, from: cursor) else { return mayBeGone }
            guard page.type == type else { return false }
            found.add(page.items)
            next = page.next
        }
        return found == expected
    }
}
