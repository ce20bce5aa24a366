package import Bytes
internal import FlotillaDataModel
package import Keyspace

/// A node's request for the history of some shards of one group.
package struct HistoryQuery: Sendable, Equatable {
    package enum Kind: Sendable, Equatable {
        /// Reads all recorded changes. The leader may wait so many milliseconds for one.
        case follow(wait: UInt64)
        /// Ensures the interest in a target, and returns the current positions.
        case register(WatchTarget)
        /// Reads a target's changes, and renews its interest.
        case read(WatchTarget)
        /// Lists the keys that have not changed since the cursor's position.
        case list(WatchTarget, after: [UInt8])
        /// Reports that the node's last watcher of a target has left.
        case release(WatchTarget)
    }

    package struct Cursor: Sendable, Equatable {
        package let shard: ShardID
        package let position: HistoryPosition

        package init(_ shard: ShardID, _ position: HistoryPosition) { (self.shard, self.position) = (shard, position) }
    }

    package let kind: Kind
    /// At least one. The first one routes the request.
    package let cursors: [Cursor]
    /// For a renewal. Leaders before cluster version 5 decode only `unrestricted`.
    package let owner: InterestOwner

    package init(_ kind: Kind, _ cursors: [Cursor], owner: InterestOwner = .unrestricted) {
        (self.kind, self.cursors, self.owner) = (kind, cursors, owner)
    }

    package var target: WatchTarget? {
        switch kind {
        case .follow: nil
        case .register(let target), .read(let target), .list(let target, _), .release(let target): target
        }
    }

    package var encoded: [UInt8] {
        var writer = ByteWriter(reserving: 64 + 8 * cursors.count)
        switch kind {
        case .follow(let wait):
            writer.byte(1)
            writer.varint(wait)
        case .register: writer.byte(2)
        case .read: writer.byte(3)
        case .list(_, let key):
            writer.byte(4)
            writer.blob(key)
        case .release: writer.byte(5)
        }
        target?.encode(to: &writer)
        writer.varint(cursors.count)
        for cursor in cursors {
            writer.varint(cursor.shard.index)
            writer.position(cursor.position)
        }
        if owner != .unrestricted { writer.varint(owner.rawValue) }
        return writer.bytes
    }

    package init(encoded: [UInt8]) throws(CodingError) {
        var reader = ByteReader(encoded, place: "history query")
        switch try reader.byte() {
        case 1: kind = .follow(wait: try reader.varint())
        case 2: kind = .register(try WatchTarget(from: &reader))
        case 3: kind = .read(try WatchTarget(from: &reader))
        case 4:
            let key = try reader.blob()
            guard key.count <= Limits.keyBytesMax else { throw CodingError("history query") }
            kind = .list(try WatchTarget(from: &reader), after: key)
        case 5: kind = .release(try WatchTarget(from: &reader))
        default: throw CodingError("history query")
        }
        let count = try reader.count()
        guard (1...Limits.shardCountMax).contains(count) else { throw CodingError("history query") }
        cursors = try (0..<count).map { (_) throws(CodingError) in
            try Cursor(ShardID(clamping: reader.varint()), reader.position())
        }
        owner = reader.isAtEnd ? .unrestricted : InterestOwner(rawValue: try reader.varint())
        try reader.finish()
    }
}

/// One shard's part of the response to a `HistoryQuery`. It never ends inside a log entry's changes.
package struct HistoryPage: Sendable, Equatable {
    /// The raw values are sent between nodes.
    package enum Status: UInt8, Sendable {
        case complete, partial
        /// Changes after the cursor may be missing.
        case expired
        case notServed
    }

    package let shard: ShardID
    package var status: Status
    /// The cursor for the next query.
    package var next: HistoryPosition
    /// Where a partial listing continues.
    package var lastKey: [UInt8] = []
    package var events: [WatchEvent] = []
    /// The targets whose changes may be missing from the page.
    package var lapsed: [WatchTarget] = []
    /// The targets whose interests were released within the page. Their changes are still recorded.
    package var released: [WatchTarget] = []

    /// In the status byte: `released` follows. Only cluster version 5 has releases.
    private static let releasedFlag: UInt8 = 0x80

    package init(_ cursor: HistoryQuery.Cursor, _ status: Status) {
        (shard, self.status, next) = (cursor.shard, status, cursor.position)
    }

    package static func encode(_ pages: [HistoryPage]) -> [UInt8] {
        var writer = ByteWriter(reserving: pages.reduce(0) { $1.events.reduce($0 + 16) { $0 + $1.bytes } })
        for page in pages {
            writer.varint(page.shard.index)
            writer.position(page.next)
            writer.byte(page.status.rawValue | (page.released.isEmpty ? 0 : releasedFlag))
            if !page.released.isEmpty { writer.varint(page.released.count) }
            for target in page.released { target.encode(to: &writer) }
            writer.blob(page.lastKey)
            writer.varint(page.lapsed.count)
            for target in page.lapsed { target.encode(to: &writer) }
            writer.varint(page.events.count)
            for event in page.events {
                writer.byte(HistoryRow.Kind(event.kind).rawValue)
                writer.byte((event.collection.flatMap { ValueType(name: $0) } ?? .string).rawValue)
                writer.blob(event.key)
                writer.blob(event.value)
                writer.position(event.position)
                writer.byte(event.isInitial ? 1 : 0)
            }
        }
        return writer.bytes
    }

    package static func decode(_ bytes: [UInt8]) throws(CodingError) -> [HistoryPage] {
        var (reader, pages) = (ByteReader(bytes, place: "history page"), [HistoryPage]())
        while !reader.isAtEnd {
            let cursor = try HistoryQuery.Cursor(ShardID(clamping: reader.varint()), reader.position())
            let code = try reader.byte()
            guard let status = Status(rawValue: code & ~releasedFlag) else { throw CodingError("history page") }
            var page = HistoryPage(cursor, status)
            if code & releasedFlag != 0 {
                for _ in 0..<(try reader.count()) { page.released.append(try WatchTarget(from: &reader)) }
            }
            page.lastKey = try reader.blob()
            for _ in 0..<(try reader.count()) { page.lapsed.append(try WatchTarget(from: &reader)) }
            for _ in 0..<(try reader.count()) {
                guard let kind = HistoryRow.Kind(rawValue: try reader.byte())?.event,
                    let type = ValueType(rawValue: try reader.byte())
                else { throw CodingError("history page") }
                try page.events.append(
                    WatchEvent(
                        kind, key: reader.blob(), value: reader.blob(), collection: type.collectionName,
                        at: reader.position(), isInitial: reader.byte() != 0))
            }
            pages.append(page)
        }
        return pages
    }
}

extension ValueType {
    var collectionName: String? { self == .string ? nil : name }
}

extension ByteWriter {
    fileprivate mutating func position(_ position: HistoryPosition) {
        varint(position.version)
        varint(UInt64(position.sequence))
    }
}

extension ByteReader {
    fileprivate mutating func position() throws(CodingError) -> HistoryPosition {
        try HistoryPosition(version: varint(), sequence: UInt32(clamping: varint()))
    }
}
