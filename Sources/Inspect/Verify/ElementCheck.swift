internal import Engines
internal import FlotillaDataModel

/// Compares each collection's element rows with the count in its record. It takes a shard's rows in order.
struct ElementCheck {
    private static let prefixBytes: Int = 9

    private var deleted: Set<[UInt8]> = []
    /// The prefix of the current run of rows, and its rows by kind.
    private var prefix: [UInt8] = []
    private var counts: [UInt8: Int] = [:]
    private var found: ContentHash = ContentHash()
    private var expected: ContentHash = ContentHash()

    /// The first suffix bytes of the rows of which each element has one. List rows have no such byte.
    private static func kinds(of type: ValueType) -> String.UTF8View {
        switch type {
        case .string: "".utf8
        case .list: "l".utf8
        case .hash, .set: "m".utf8
        case .sortedSet: "ms".utf8
        case .stream: "e".utf8
        }
    }

    mutating func addGarbage(_ key: UnsafeRawBufferPointer) { deleted.insert(Array(key.dropFirst())) }

    mutating func addElement(_ key: UnsafeRawBufferPointer) {
        if !key.prefix(Self.prefixBytes).elementsEqual(prefix) {
            endRun()
            prefix = Array(key.prefix(Self.prefixBytes))
        }
        let kind: UInt8 = key.count == Self.prefixBytes + 8 ? UInt8(ascii: "l") : key[Self.prefixBytes]
        if "lmse".utf8.contains(kind) { counts[kind, default: 0] += 1 }
    }

    /// Returns false if the metadata is unreadable.
    mutating func addRecord(_ record: KeyRecord) -> Bool {
        guard let prefix = record.elementPrefix, let count = record.elementCount else { return false }
        for kind in Self.kinds(of: record.type) where count > 0 { Self.add(prefix + [kind], count, to: &expected) }
        return true
    }

    /// Returns whether they agree.
    mutating func finish() -> Bool {
        endRun()
        return found == expected
    }

    private mutating func endRun() {
        for (kind, count) in counts where !deleted.contains(prefix) { Self.add(prefix + [kind], count, to: &found) }
        counts.removeAll(keepingCapacity: true)
    }

    private static func add(_ name: [UInt8], _ count: Int, to hash: inout ContentHash) {
        name.withUnsafeBytes { key in withUnsafeBytes(of: count) { hash.add(key: key, value: $0) } }
    }
}
