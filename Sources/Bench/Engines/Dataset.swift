/// Families that the workloads use.
enum BenchFamily {
    static let data: UInt64 = 1
    static let log: UInt64 = 2
    static let meta: UInt64 = 4
    static let incoming: UInt64 = 5
    static let doomed: UInt64 = 6
    static let queue: UInt64 = 7
    /// The memory workload has its own engine; its families count up from here.
    static let many: UInt64 = 100
}

/// Random numbers that every engine and its C library get alike (SplitMix64).
package struct Randomness {
    private var state: UInt64

    package init(_ seed: UInt64) { state = seed }

    mutating func next() -> UInt64 {
        state &+= 0x9e37_79b9_7f4a_7c15
        var mixed = state
        mixed = (mixed ^ (mixed >> 30)) &* 0xbf58_476d_1ce4_e5b9
        mixed = (mixed ^ (mixed >> 27)) &* 0x94d0_49bb_1331_11eb
        return mixed ^ (mixed >> 31)
    }

    /// Below `bound`; the high product needs no division and is even enough here.
    package mutating func below(_ bound: Int) -> Int { Int(next().multipliedFullWidth(by: UInt64(bound)).high) }
}

/// Numbered rows in key order: generated with one value size, or taken from a source.
package struct Dataset: Sendable {
    /// Eight bytes that all share and eight that count, so that keys have an order and a common start as real ones.
    package static let keyBytes = 16
    private static let start = Array("bench:k/".utf8)
    /// More values than this would only measure the processor's cache.
    private static let valuesMax = 64

    let keys: Int
    let valueBytes: Int
    let values: [[UInt8]]
    let source: SourceRows?
    /// Random bytes. A longer generated key continues with a part of them.
    private var keyFiller: (bytes: [UInt8], count: Int) = ([], 0)

    init(_ source: SourceRows, meanValueBytes: Int) {
        (keys, valueBytes, values, self.source) = (source.count, meanValueBytes, [], source)
    }

    init(keys: Int, keyBytes: Int = Dataset.keyBytes, valueBytes: Int) {
        source = nil
        self.keys = keys
        self.valueBytes = valueBytes
        var random = Randomness(UInt64(valueBytes))
        values = (0..<Self.valuesMax).map { _ in Self.value(bytes: valueBytes, &random) }
        guard keyBytes > Self.keyBytes else { return }
        keyFiller = (
            (0..<(1 << 16) + keyBytes).map { _ in UInt8(truncatingIfNeeded: random.next()) }, keyBytes - Self.keyBytes
        )
    }

    /// Half of a value compresses, and half does not.
    fileprivate static func value(bytes: Int, _ random: inout Randomness) -> [UInt8] {
        (0..<bytes).map { $0 < bytes / 2 ? UInt8(truncatingIfNeeded: random.next()) : 0x76 }
    }

    /// Bytes of one generated key and value.
    var recordBytes: Int { Self.keyBytes + keyFiller.count + valueBytes }

    var totalBytes: Int { bytes(rows: 0..<keys) }

    func bytes(rows: Range<Int>) -> Int {
        source.map { $0.offset(rows.upperBound) - $0.offset(rows.lowerBound) } ?? rows.count * recordBytes
    }

    func valueBytes(row: Int) -> Int { source?.value(row).count ?? valueBytes }

    /// Overwrites a buffer from `Dataset.key` with the row's key, or with a missing key that sorts just after it.
    func setKey(_ key: inout [UInt8], row: Int, isMissing: Bool = false) {
        guard let source else {
            key.removeLast(key.count - Self.keyBytes)
            Self.set(&key, row, isMissing: isMissing)
            if keyFiller.count > 0 { key += keyFiller.bytes[(row &* 7_919 & 0xffff)...].prefix(keyFiller.count) }
            return
        }
        key.removeAll(keepingCapacity: true)
        key += source.key(row)
        guard isMissing else { return }
        var next = row
        repeat {
            key.append(0)
            next += 1
        } while next < keys && key.elementsEqual(source.key(next))
    }

    /// A generated key, also if the rows come from a source.
    func generatedKey(_ number: Int) -> [UInt8] {
        var key = Self.key(number)
        if source == nil { setKey(&key, row: number) }
        return key
    }

    package static func key(_ number: Int) -> [UInt8] {
        var key = start + [UInt8](repeating: 0, count: 8)
        set(&key, number)
        return key
    }

    /// Even numbers exist; odd ones lie between them.
    package static func set(_ key: inout [UInt8], _ number: Int, isMissing: Bool = false) {
        putBigEndian(UInt64(number) << 1 | (isMissing ? 1 : 0), into: &key, at: 8)
    }

    static func putBigEndian(_ number: UInt64, into key: inout [UInt8], at offset: Int) {
        key.withUnsafeMutableBytes { bytes in
            bytes.storeBytes(of: number.bigEndian, toByteOffset: offset, as: UInt64.self)
        }
    }
}

/// Puts that are ready to go: filled outside of what is measured, and used again.
struct PutBatch {
    struct Put {
        var family: UInt64
        var key: [UInt8]
        /// An index into `values`.
        var value: Int
    }

    var puts: [Put]
    var values: [[UInt8]]
    /// Applied after the puts.
    var deletes: [(family: UInt64, key: [UInt8])] = []
    private let data: Dataset
    /// The first puts are log entries, so many; what comes after them follows from the log.
    var logged: Int?

    init(count: Int, family: UInt64, _ data: Dataset) {
        let values = data.source == nil ? data.values : Array(repeating: [], count: count)
        puts = (0..<count).map { Put(family: family, key: Dataset.key($0), value: $0 % values.count) }
        (self.values, self.data) = (values, data)
    }

    /// Keys and values of the batch, in bytes.
    var byteCount: Int { puts.reduce(0) { $0 + $1.key.count + values[$1.value].count } }

    /// Makes a put write a row of the data set, and returns its size in bytes.
    ///
    /// - Parameter version: varies the value, because SQLite does not rewrite unchanged pages. `nil` loads the row
    ///   into a new batch.
    @discardableResult mutating func set(_ index: Int, row: Int, version: UInt64?) -> Int {
        data.setKey(&puts[index].key, row: row)
        if let source = data.source {
            var value = Array(source.value(row))
            if let version {
                for place in stride(from: value.count - 1, through: 0, by: -512) {
                    value[place] = UInt8(truncatingIfNeeded: version)
                }
            }
            values[puts[index].value] = value
        } else if let version {
            puts[index].value = Int(version % UInt64(data.values.count))
        } else {
            // Repeated values would compress far better than by half.
            var random = Randomness(UInt64(row))
            puts[index].value = values.count
            values.append(Dataset.value(bytes: data.valueBytes, &random))
        }
        return data.bytes(rows: row..<row + 1)
    }

    /// Draws a random row for each put, and returns their size in bytes.
    @discardableResult mutating func draw(_ random: inout Randomness, of keys: Int) -> Int {
        puts.indices.reduce(0) { $0 + set($1, row: random.below(keys), version: random.next()) }
    }
}
