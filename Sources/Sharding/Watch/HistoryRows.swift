internal import Bytes
internal import Engines
internal import FlotillaDataModel
internal import Keyspace
package import RaftLog

/// How much history a shard keeps. The leader chooses it, and logs it with each registration.
package struct HistoryRetention: Sendable, Equatable {
    package var age: Milliseconds
    package var bytes: UInt64

    package init(age: Milliseconds, bytes: UInt64) { (self.age, self.bytes) = (age, bytes) }

    /// An interest lapses this long after its last renewal.
    var interestTTL: Milliseconds { age.addingClamped(age) }
    /// A read renews an interest that has less time left.
    var renewalThreshold: Milliseconds { age.addingClamped(age / 2) }
    /// Nodes renew this often, so an interest in use has more than 5/4 of `age` left.
    package var renewalInterval: Milliseconds { age / 4 }
    var maintenanceInterval: Milliseconds { age / 8 }
    /// A release leaves an interest this much time, so that its tokens stay valid for `age`.
    var releasedTTL: Milliseconds { age.addingClamped(age / 8) }
    /// After a release, other nodes have this long to renew the interest before it can be displaced.
    var releaseGrace: Milliseconds { age / 400 }
    /// Trimming by size spares a quiet target's rows until they have this age.
    var sparedAge: Milliseconds { age / 20 }
}

/// The row `ShardRows.historyState`. It exists while the shard has interests or history rows.
struct HistoryState: Sendable {
    /// Trimming has left gaps above `floor`. Each interest's `since` tells whether they concern it.
    struct Gaps: Sendable {
        /// The highest version of a deleted row.
        var lastVersion: UInt64 = 0
        /// The version at which an interest was last removed. Nothing tells whether that one has lost changes.
        var lastRemoval: UInt64
        /// The size of the spared rows, which are those with a `totalBytes` up to `trimmedBytes`.
        var sparedBytes: UInt64 = 0
        /// No spared row has an earlier version.
        var oldestSpared: UInt64 = 0
    }

    static let key: [UInt8] = [ShardRows.historyState]

    var retention: HistoryRetention
    /// The shard's `versionShift` when the row was written. After a restore or a forced recovery it differs, which
    /// invalidates the history without an offline write to the shard.
    var versionShift: UInt64
    /// Interests from before this version are void.
    var origin: UInt64
    /// Changes up to this version may be missing.
    var floor: UInt64
    /// Only spared rows have an earlier version. Trimming starts here, to skip the engine's tombstones.
    var oldestVersion: UInt64 = 0
    /// The `totalBytes` of the last row that was trimmed.
    var trimmedBytes: UInt64 = 0
    /// The shard time of the next maintenance.
    var dueAt: Milliseconds = 0
    /// `nil` until the first registration under cluster version 5. Until then, trimming raises `floor`.
    var gaps: Gaps?

    var row: [UInt8] {
        let numbers = [retention.age, retention.bytes, versionShift, origin, floor, oldestVersion, trimmedBytes, dueAt]
        return encodeNumbers(
            numbers + (gaps.map { [$0.lastVersion, $0.lastRemoval, $0.sparedBytes, $0.oldestSpared] } ?? []))
    }
}

extension HistoryState {
    init(row: [UInt8]) throws(EngineError) {
        self = try decodeHistory(row) { (reader) throws(CodingError) in
            try HistoryState(
                retention: HistoryRetention(age: reader.varint(), bytes: reader.varint()),
                versionShift: reader.varint(), origin: reader.varint(), floor: reader.varint(),
                oldestVersion: reader.varint(), trimmedBytes: reader.varint(), dueAt: reader.varint(),
                gaps: reader.isAtEnd
                    ? nil
                    : Gaps(
                        lastVersion: reader.varint(), lastRemoval: reader.varint(), sparedBytes: reader.varint(),
                        oldestSpared: reader.varint()))
        }
    }
}

/// A row `ShardRows.interest`: the shard records the changes of one target.
struct Interest: Sendable {
    /// The history has all later changes, down to its `floor`.
    var since: UInt64
    var lapsesAt: Milliseconds
    /// Who has renewed it last.
    var owner: InterestOwner = .unrestricted
    /// The size of the spared rows that it covers.
    var sparedBytes: UInt64 = 0

    var row: [UInt8] {
        let isPlain = owner == .unrestricted && sparedBytes == 0
        return encodeNumbers(isPlain ? [since, lapsesAt] : [since, lapsesAt, owner.rawValue, sparedBytes])
    }

    /// False once it is released, or its watchers' nodes have stopped renewing it.
    func isInUse(at now: Milliseconds, _ retention: HistoryRetention) -> Bool {
        lapsesAt > now.addingClamped(retention.releasedTTL)
    }

    static func key(_ target: WatchTarget) -> [UInt8] { [ShardRows.interest, target.isPrefix ? 1 : 0] + target.bytes }

    /// The order of their rows.
    static func isOrdered(_ left: WatchTarget, _ right: WatchTarget) -> Bool {
        left.isPrefix != right.isPrefix ? right.isPrefix : left.bytes.lexicographicallyPrecedes(right.bytes)
    }

    static func target(ofKey key: [UInt8]) -> WatchTarget {
        WatchTarget(Array(key.dropFirst(2)), isPrefix: key.dropFirst().first == 1)
    }
}

extension Interest {
    init(row: [UInt8]) throws(EngineError) {
        self = try decodeHistory(row) { (reader) throws(CodingError) in
            var interest = try Interest(since: reader.varint(), lapsesAt: reader.varint())
            guard !reader.isAtEnd else { return interest }
            (interest.owner, interest.sparedBytes) = try (InterestOwner(rawValue: reader.varint()), reader.varint())
            return interest
        }
    }
}

/// A row `ShardRows.history`.
struct HistoryRow {
    /// The raw values are stored.
    enum Kind: UInt8 {
        case put = 1
        case delete, expire
        /// An interest has lapsed, or was displaced. The key is that of its row. With a value, it was only released.
        case lapse
        /// A recovered group has skipped the versions between the value (8 bytes, big-endian) and this row's.
        case skip

        init(_ kind: WatchEvent.Kind) { self = kind == .put ? .put : kind == .delete ? .delete : .expire }

        var event: WatchEvent.Kind? {
            self == .put ? .put : self == .delete ? .delete : self == .expire ? .expire : nil
        }
    }

    /// The size that a row counts with, beside its key and value.
    static let overheadBytes: Int = 64
    static let end: [UInt8] = [ShardRows.history + 1]

    let position: HistoryPosition
    let kind: Kind
    let type: ValueType
    let time: Milliseconds
    /// The size of this row and all earlier ones. It saves writing a counter row with every change.
    let totalBytes: UInt64
    let key: ArraySlice<UInt8>
    let value: ArraySlice<UInt8>

    var bytes: Int { key.count + value.count + Self.overheadBytes }

    static func key(_ position: HistoryPosition) -> [UInt8] {
        [ShardRows.history] + ByteWriter.bytes { append(position, to: &$0) }
    }

    static func append(_ position: HistoryPosition, to writer: inout ByteWriter) {
        writer.fixed64(position.version.byteSwapped)
        writer.fixed32(position.sequence.byteSwapped)
    }
}

extension HistoryRow {
    init(_ key: [UInt8], _ value: [UInt8]) throws(EngineError) {
        let position = try decodeHistory(key) { (reader) throws(CodingError) in
            _ = try reader.byte()
            return try HistoryPosition(version: reader.fixed64().byteSwapped, sequence: reader.fixed32().byteSwapped)
        }
        self = try decodeHistory(value) { (reader) throws(CodingError) in
            guard let kind = Kind(rawValue: try reader.byte()), let type = ValueType(rawValue: try reader.byte()) else {
                throw CodingError("history row")
            }
            return try HistoryRow(
                position: position, kind: kind, type: type, time: reader.varint(), totalBytes: reader.varint(),
                key: reader.borrowedBlob(), value: reader.borrowedBlob())
        }
    }
}

private func encodeNumbers(_ numbers: [UInt64]) -> [UInt8] {
    ByteWriter.bytes { writer in
        for number in numbers { writer.varint(number) }
    }
}

private func decodeHistory<Value>(_ row: [UInt8], _ read: (inout ByteReader) throws(CodingError) -> Value)
    throws(EngineError) -> Value
{
    var reader = ByteReader(row, place: "watch history")
    do throws(CodingError) {
        let value = try read(&reader)
        try reader.finish()
        return value
    } catch { throw .corruption(place: error.place) }
}
