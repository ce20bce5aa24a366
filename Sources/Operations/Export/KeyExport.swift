package import Client
package import FlotillaDataModel
package import FlotillaInspect
internal import FlotillaSystem
package import Keyspace

/// Writes the keys of a running cluster as records, shard by shard.
package struct KeyExport {
    private static let concurrency: Int = 32

    private let client: FlotillaClient
    private let database: RedisDatabase
    private let format: RecordWriter.Format
    private let warn: (String) -> Void
    private let write: ([UInt8]) throws -> Bool

    /// - Parameter write: returns false once the output has no reader, which ends the export.
    package init(
        _ client: FlotillaClient, database: RedisDatabase, format: RecordWriter.Format,
        warn: @escaping (String) -> Void, write: @escaping ([UInt8]) throws -> Bool
    ) {
        (self.client, self.database, self.format) = (client, database, format)
        (self.warn, self.write) = (warn, write)
    }

    /// - Parameter progress: receives the number of exported keys after each page.
    package func run(prefix: [UInt8], shards: [ShardID], progress: (ShardID, _ keys: Int) -> Void) async throws {
        let range = ScanRange(prefix: database.storedKey(prefix))
        let databaseShard = database.isStandalone ? Slot.shard(of: range.start, shardCount: shards.count) : nil
        var count = 0
        for shard in shards where databaseShard ?? shard == shard {
            var start: [UInt8]? = range.start
            while let key = start {
                let (pairs, more) = try await client.pageWithExpiries(KvScan(shard: shard, start: key, end: range.end))
                guard try write(encode(pairs.filter { $0.type == nil })) else { return }
                count += try await pairs.count - exportCollections(pairs.filter { $0.type != nil }.map { $0.key })
                start = more ? pairs.last.map { $0.key + [0] } : nil
                progress(shard, count)
            }
        }
    }

    /// Returns the number of keys that were deleted since the scan.
    private func exportCollections(_ keys: [[UInt8]]) async throws -> Int {
        var deleted: Int = 0
        for start in stride(from: 0, to: keys.count, by: Self.concurrency) {
            let window: ArraySlice<[UInt8]> = keys[start...].prefix(Self.concurrency)
            let reads: [Task<CommandOutcome, any Error>] = window.map { key in
                let page: TypedCommand = CollectionPage.command(reading: key, limit: CollectionPage.transferItems)
                return Task { [client] in try await client.execute(Transaction([page, GetString(key)])) }
            }
            for (key, read) in zip(window, reads) {
                let results: [CommandResult] = try await read.value.answers
                if let page = results.first.flatMap({ CollectionPage($0) }) {
                    try await export(key, from: page)
                } else if case .value(let value, let expiry, _)? = results.last {
                    // A string has replaced the collection.
                    var pair: KvPair = KvPair(key: key, value: value)
                    pair.expiry = expiry ?? .max
                    _ = try write(encode([pair]))
                } else {
                    deleted += 1
                }
            }
        }
        return deleted
    }

    private func export(_ key: [UInt8], from first: CollectionPage) async throws {
        var writer = RecordWriter(format)
        func writePage(_ page: CollectionPage, isFirst: Bool) throws -> Bool {
            var output: [UInt8] = []
            writer.append(page, of: database.clientKey(key), isFirst: isFirst, to: &output)
            return try write(output)
        }
        var isRead = try writePage(first, isFirst: true)
        var latest: CollectionPage? = first
        while let cursor = latest?.next, isRead {
            latest = try await client.collectionPage(of: key, from: cursor)
            guard let page = latest, page.type == first.type else { break }
            isRead = try writePage(page, isFirst: false)
        }
        guard latest?.version != first.version else { return }
        let name: String = String(decoding: TerminalText.escape(database.clientKey(key)), as: UTF8.self)
        warn("the \(first.type.name) \(name) changed during its export, so elements may be missing or repeated")
    }

    private func encode(_ pairs: [KvPair]) -> [UInt8] {
        let writer = RecordWriter(format)
        var output: [UInt8] = []
        for pair in pairs {
            writer.append(
                key: database.clientKey(pair.key), value: pair.value,
                expiry: pair.expiry == .max ? nil : pair.expiry, to: &output)
        }
        return output
    }
}
