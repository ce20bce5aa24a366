internal import FlotillaDataModel
internal import FlotillaInspect
internal import FoundationEssentials
internal import Keyspace

/// Reads the keys of one Redis database in bounded memory.
///
/// Small keys are read together, with one pipeline per step: `SCAN`, `TYPE`, size, value, `PTTL`. A key that is large,
/// or that meets any obstacle there, is read alone in pages.
final class DatabaseReader {
    struct Batch {
        /// With their whole values.
        var small: [SourceKey] = []
        /// To be read with `readPages`.
        var large: [SourceKey] = []
        var unfit: [(name: [UInt8], cause: String)] = []
        /// The number of keys that have expired or were deleted since `SCAN` returned them.
        var vanished: Int = 0
    }

    /// The estimated size of a batch's small keys, and the limit in case the estimate is wrong.
    private static let batchBytes: Int = 4 << 20
    private static let batchBytesMax: Int = 16 << 20
    private static let smallBytesMax: Int = 1 << 20
    private static let smallPageItems: Int = 256
    /// The assumed size of a collection on a server that refuses `MEMORY USAGE`.
    private static let unknownBytes: Int = 32 << 10
    /// Redis stores small collections much more compactly than their decoded items.
    private static let compactEncodingFactor: Int = 4
    private static let pageBytes: Int = 2 << 20
    private static let pageItemsMax: Int = 8_192
    /// Elements may suddenly become much larger, and Redis builds the whole reply in memory.
    private static let valuePageItemsMax: Int = 1_024
    private static let pageGrowth: Int = 8
    /// 285,000 years. Longer TTLs are shortened, because their expiry could overflow.
    private static let ttlMillisecondsMax: Int = 1 << 53

    private let connection: RedisConnection
    private let target: RedisDatabase
    /// `nil` after the last page of keys.
    private var scanCursor: String? = "0"
    private var scanCount: Int = smallPageItems
    private var scanned: ArraySlice<(key: SourceKey, bytes: Int)> = []

    init(_ connection: RedisConnection, target: RedisDatabase) { (self.connection, self.target) = (connection, target) }

    private var now: Int { Int(Date().timeIntervalSince1970 * 1_000) }

    /// Returns `nil` at the end. A key can appear in several batches, but only once in each.
    func nextBatch() async throws -> Batch? {
        var batch = Batch()
        if scanned.isEmpty {
            guard let names = try await scan() else { return nil }
            try await measure(identify(names, &batch), &batch)
        }
        var (keys, bytes) = ([SourceKey](), 0)
        while bytes < Self.batchBytes, let next = scanned.popFirst() {
            keys.append(next.key)
            bytes += next.bytes
        }
        let complete = try await readTogether(keys, deferringTo: &batch.large)
        batch.small = try await existing(complete.filter { !$0.items.isEmpty })
        batch.vanished += complete.count - batch.small.count
        return batch
    }

    /// Passes each non-empty page to `body`. Throws an `ImportError` if the key does not fit or was replaced.
    ///
    /// - Returns: the key with its expiry, or `nil` if it has vanished, in which case the pages may be incomplete.
    func readPages(of key: SourceKey, _ body: (SourceKey) async throws -> Void) async throws -> SourceKey? {
        guard var page = try await existing([key]).first else { return nil }
        var (cursor, count) = (ValueCursor(key.name, type: key.type), 1)
        do {
            while !cursor.isFinished {
                guard let reply = try await readPage(count: &count, cursor.request) else {
                    throw ImportError("its elements are too large; the limit is \(Limits.valueBytesMax) bytes each")
                }
                page.items = try cursor.advance(reply, count: count, now: now)
                count = min(
                    Self.valuePageItemsMax, Self.count(after: count, bytes: SourceKey.bytes(of: page.items.joined())))
                try page.checkItems()
                if !page.items.isEmpty { try await body(page) }
                page.items = []
            }
        } catch let error as ImportError {
            guard try await existing([key]).isEmpty else { throw error }
            return nil
        }
        return try await existing([key]).first
    }

    private func scan() async throws -> [[UInt8]]? {
        guard let cursor = scanCursor else { return nil }
        let reply = try await readPage(count: &scanCount) { RedisRequest("SCAN", cursor, "COUNT", "\($0)") }
        guard let parts = try reply?.asList(atLeast: 2) else {
            throw RedisSourceError("a key's name exceeds \(RedisConnection.replyBytesMax) bytes; delete it in Redis")
        }
        let (next, names) = (try parts[0].asText(), try parts[1].asList().map { try $0.asBytes() })
        scanCursor = next == "0" ? nil : next
        scanCount = Self.count(after: scanCount, bytes: SourceKey.bytes(of: names))
        return Array(Set(names))
    }

    private func identify(_ names: [[UInt8]], _ batch: inout Batch) async throws -> [SourceKey] {
        let replies = try await connection.send(names.lazy.map { RedisRequest("TYPE", data: [$0]) })
        var keys = [SourceKey]()
        for (name, reply) in zip(names, replies) {
            let (typeName, storedName) = (try reply.asText(), target.storedKey(name))
            if typeName == "none" {
                batch.vanished += 1
            } else if storedName.isEmpty {
                batch.unfit.append((name, "the empty key needs --standalone"))
            } else if storedName.count > Limits.keyBytesMax {
                let limit = Limits.keyBytesMax - target.prefix.count
                batch.unfit.append((name, "the key has \(name.count) bytes; the limit is \(limit)"))
            } else if let type = ValueType(name: typeName) {
                keys.append(SourceKey(name: name, storedName: storedName, type: type))
            } else {
                batch.unfit.append((name, "the type \(BytesText.escaped(typeName.utf8)) is not supported"))
            }
        }
        return keys
    }

    /// Sizes keep a pipeline from filling the server's output buffer with large values.
    private func measure(_ keys: [SourceKey], _ batch: inout Batch) async throws {
        let requests = keys.lazy.map {
            $0.type == .string
                ? RedisRequest("STRLEN", data: [$0.name]) : RedisRequest("MEMORY", "USAGE", data: [$0.name])
        }
        scanned = []
        for (key, reply) in zip(keys, try await connection.send(requests)) {
            let bytes = if case .integer(let size) = reply { max(0, size) } else { Self.unknownBytes }
            if key.type == .string, bytes > Limits.valueBytesMax {
                batch.unfit.append((key.name, KeyspaceError.valueTooLarge(bytes: bytes).description))
            } else if bytes > Self.smallBytesMax {
                batch.large.append(key)
            } else {
                scanned.append((key, key.type == .string ? bytes : bytes * Self.compactEncodingFactor))
            }
        }
    }

    /// Returns the keys whose values it has read completely.
    private func readTogether(_ keys: [SourceKey], deferringTo large: inout [SourceKey]) async throws -> [SourceKey] {
        var (read, cursors) = (keys, keys.map { ValueCursor($0.name, type: $0.type) })
        var (active, complete, budget) = (Array(keys.indices), [SourceKey](), Self.batchBytesMax)
        while !active.isEmpty {
            let requests = active.map { cursors[$0].request(count: Self.smallPageItems) }
            let (replies, time) = (try await connection.send(requests, bytesMax: max(0, budget)), now)
            for (index, reply) in zip(exchange(&active, with: []), replies) {
                // `readPages` meets a lasting error again, and reports it.
                guard let reply, let items = try? cursors[index].advance(reply, count: Self.smallPageItems, now: time),
                    case let bytes = SourceKey.bytes(of: items.joined()), bytes <= Self.pageBytes
                else {
                    budget += SourceKey.bytes(of: exchange(&read[index].items, with: []).joined())
                    large.append(keys[index])
                    continue
                }
                budget -= bytes
                read[index].items += items
                if cursors[index].isFinished { complete.append(read[index]) } else { active.append(index) }
            }
        }
        return complete
    }

    /// Returns the keys that still exist, with their expiries.
    private func existing(_ keys: [SourceKey]) async throws -> [SourceKey] {
        let replies = try await connection.send(keys.lazy.map { RedisRequest("PTTL", data: [$0.name]) })
        let received = ContinuousClock.now
        return try zip(keys, replies).compactMap { key, reply in
            var key = key
            let ttl = min(try reply.asInteger(), Self.ttlMillisecondsMax)
            if ttl >= 0 { key.expiry = received + .milliseconds(ttl) }
            return ttl >= -1 ? key : nil
        }
    }

    /// Falls back to a `count` of 1 if the reply is too large. Returns `nil` if it still is.
    private func readPage(count: inout Int, _ request: (Int) -> RedisRequest) async throws -> Reply? {
        if count > 1, let reply = try await connection.send([request(count)], bytesMax: Self.batchBytesMax)[0] {
            return reply
        }
        count = 1
        return try await connection.send([request(1)], bytesMax: RedisConnection.replyBytesMax)[0]
    }

    /// The number of elements to ask for after a page of this size.
    private static func count(after count: Int, bytes: Int) -> Int {
        max(1, min(pageItemsMax, count * pageGrowth, count * pageBytes / max(1, bytes)))
    }
}
