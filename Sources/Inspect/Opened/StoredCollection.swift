internal import Bytes
public import Engines
public import FlotillaDataModel
internal import Keyspace

/// A collection in an inspected store. Like a string, it is shown even if it has expired.
public final class StoredCollection {
    public let key: [UInt8]
    private let source: Source

    /// Returns `nil` for a string.
    init?(_ key: some Sequence<UInt8>, row: some Collection<UInt8>, in shard: UserShard) {
        guard KeyRows.type(ofFlags: row.first) != .string else { return nil }
        self.key = Array(key)
        source = Source(Array(row), shard)
    }

    public func page(from cursor: [UInt8] = []) throws(EngineError) -> CollectionPage {
        let read: Transaction = Transaction([
            CollectionPage.command(reading: key, from: cursor, limit: CollectionPage.transferItems)
        ])
        let damage: EngineError = .corruption(
            place: "the collection \(BytesText.escaped(key)) in shard \(source.shard.shard)")
        let result: CommandResult?
        do { result = try read.execute(on: source, version: 0, isLogged: false).outcome.answers.first } catch {
            throw error as? EngineError ?? damage
        }
        guard let page = result.flatMap({ CollectionPage($0) }), page.next.map(cursor.lexicographicallyPrecedes) ?? true
        else { throw damage }
        return page
    }

    public func forEachPage(_ progress: ReadProgress, _ body: (CollectionPage, _ isFirst: Bool) throws -> Void) throws {
        var next: [UInt8]? = []
        while let cursor = next {
            let page: CollectionPage = try page(from: cursor)
            progress.count(page.items.joined().reduce(0) { $0 + $1.count })
            try body(page, cursor.isEmpty)
            next = page.next
        }
    }

    /// Equal collections have equal hashes, whatever their history. `bytes` is the size of all items.
    func summary(_ progress: ReadProgress) throws(EngineError) -> (hash: ContentHash, bytes: Int) {
        var (hash, bytes, next): (ContentHash, Int, [UInt8]?) = (ContentHash(), 0, [])
        while let cursor = next {
            let page: CollectionPage = try page(from: cursor)
            for item in page.items {
                let position: [UInt8] = [page.type.rawValue] + bigEndianBytes(page.type == .list ? hash.count : 0)
                let encoded: [UInt8] = ByteWriter.bytes { for string in item { $0.blob(string) } }
                position.withUnsafeBytes { key in encoded.withUnsafeBytes { hash.add(key: key, value: $0) } }
                bytes = item.reduce(bytes) { $0 + $1.count }
                progress.count(encoded.count)
            }
            next = page.next
        }
        return (hash, bytes)
    }

    private final class Source: RowSource {
        let record: [UInt8]
        let shard: UserShard

        init(_ record: [UInt8], _ shard: UserShard) { (self.record, self.shard) = (record, shard) }

        func time() -> UInt64 { 0 }

        func row(_ key: [UInt8]) throws -> [UInt8]? {
            key.first == KeyRows.user ? record : try shard.group.view.get(shard.family.family, key: key)
        }

        func rows(from lower: [UInt8], to upper: [UInt8], reverse: Bool, keysOnly: Bool) throws -> RowScan {
            let cursor: any Cursor = try shard.group.view.cursor(
                shard.family.family, lower: lower, upper: upper, reverse: reverse)
            return { try cursor.next { (Array($0), Array($1)) } }
        }
    }
}

extension UserShard {
    /// Returns `nil` if the key is absent or holds a string.
    public func collection(_ key: [UInt8]) throws(EngineError) -> StoredCollection? {
        try group.view.get(family.family, key: KeyRows.userKey(key)).flatMap {
            StoredCollection(key, row: $0, in: self)
        }
    }
}
