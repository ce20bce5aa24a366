import CLevelDB
import Engines

/// LevelDB has one key space, so every key begins with an 8-byte number that stands for its family.
typealias Prefix = UInt64

extension UInt64 {
    var bytes: [UInt8] { withUnsafeBytes(of: bigEndian) { Array($0) } }

    init(bytes: some Collection<UInt8>) { self = bytes.prefix(8).reduce(0) { $0 << 8 | UInt64($1) } }
}

/// One thread uses it at a time.
final class Snapshot: ReadSnapshot, @unchecked Sendable {
    private var database: Database?
    private let prefixes: [FamilyID: Prefix]
    private let raw: OpaquePointer
    private let options: OpaquePointer = leveldb_readoptions_create()

    init(_ database: Database, _ prefixes: [FamilyID: Prefix] = [:]) {
        (self.database, self.prefixes) = (database, prefixes)
        raw = leveldb_create_snapshot(database.raw)
        leveldb_readoptions_set_snapshot(options, raw)
        leveldb_readoptions_set_verify_checksums(options, 1)
    }

    deinit { close() }

    func close() {
        guard let handle = database?.raw else { return }
        leveldb_readoptions_destroy(options)
        leveldb_release_snapshot(handle, raw)
        database = nil
    }

    func get(_ family: FamilyID, key: [UInt8]) throws(EngineError) -> [UInt8]? {
        guard let database else { throw .closed }
        let key = try prefix(of: family).bytes + key
        guard key.count > 8 else { return nil }
        var count = 0
        guard let value = try call({ leveldb_get(database.raw, options, key, key.count, &count, $0) }) else {
            return nil
        }
        defer { leveldb_free(value) }
        return Array(UnsafeRawBufferPointer(start: value, count: count))
    }

    func cursor(_ family: FamilyID, lower: [UInt8], upper: [UInt8]?, reverse: Bool, reading: CursorContents)
        throws(EngineError) -> any Cursor
    {
        let cursor = try rows(try bounds(family, lower, upper), reverse: reverse)
        (cursor.hiddenKeyBytes, cursor.contents) = (8, reading)
        return cursor
    }

    func prefix(of family: FamilyID) throws(EngineError) -> Prefix {
        guard let prefix = prefixes[family] else { throw .familyMissing(family) }
        return prefix
    }

    func bounds(_ family: FamilyID, _ lower: [UInt8], _ upper: [UInt8]?) throws(EngineError) -> Bounds {
        let prefix = try prefix(of: family)
        return Bounds(
            lower: prefix.bytes + (lower.isEmpty ? [0] : lower),
            upper: upper.map { prefix.bytes + $0 } ?? (prefix + 1).bytes)
    }

    /// A cursor whose keys include their prefixes.
    func rows(_ bounds: Bounds, reverse: Bool = false) throws(EngineError) -> RowCursor {
        guard let database else { throw .closed }
        return RowCursor(database, options, bounds, reverse: reverse)
    }
}

struct Bounds {
    let lower: [UInt8]
    let upper: [UInt8]

    func contains(_ key: some Sequence<UInt8>) -> Bool {
        !key.lexicographicallyPrecedes(lower) && key.lexicographicallyPrecedes(upper)
    }
}

final class RowCursor: Cursor {
    private let database: Database
    private let raw: OpaquePointer
    private let bounds: Bounds
    private let reverse: Bool
    fileprivate var hiddenKeyBytes: Int = 0
    fileprivate var contents: CursorContents = .pairs
    private(set) var valueBytesRead: Int = 0

    init(_ database: Database, _ options: OpaquePointer, _ bounds: Bounds, reverse: Bool) {
        (self.database, self.bounds, self.reverse) = (database, bounds, reverse)
        raw = leveldb_create_iterator(database.raw, options)
        let start = reverse ? bounds.upper : bounds.lower
        leveldb_iter_seek(raw, start, start.count)
        guard reverse else { return }
        if leveldb_iter_valid(raw) == 0 { leveldb_iter_seek_to_last(raw) } else { leveldb_iter_prev(raw) }
    }

    deinit { leveldb_iter_destroy(raw) }

    func next<Result>(_ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> Result) throws(EngineError) -> Result?
    {
        // An iterator skips a damaged block and stays valid.
        try call { leveldb_iter_get_error(raw, $0) }
        guard leveldb_iter_valid(raw) != 0 else { return nil }
        var count = 0
        let key = UnsafeRawBufferPointer(start: leveldb_iter_key(raw, &count), count: count)
        guard bounds.contains(key) else { return nil }
        let value = UnsafeRawBufferPointer(start: leveldb_iter_value(raw, &count), count: count)
        valueBytesRead += value.count
        defer { if reverse { leveldb_iter_prev(raw) } else { leveldb_iter_next(raw) } }
        return body(UnsafeRawBufferPointer(rebasing: key[hiddenKeyBytes...]), contents == .keys ? .noValue : value)
    }
}
