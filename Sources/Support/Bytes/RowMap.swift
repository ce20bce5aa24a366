/// A hash table of byte keys that also supports range scans. It sorts its keys only when a scan needs them.
@usableFromInline package struct RowMap<Value> {
    @usableFromInline var table: KeyTable = KeyTable()
    /// By the positions of their keys in `table`.
    @usableFromInline var values: [Value] = []
    @usableFromInline var order: KeyOrder = KeyOrder()

    @inlinable package init() {}

    @inlinable package subscript(key: [UInt8]) -> Value? { table.position(of: key).map { values[$0] } }

    /// Returns the previous value.
    @discardableResult
    @inlinable package mutating func set(_ key: [UInt8], _ value: Value) -> Value? {
        let (position, isNew) = table.insert(key)
        guard isNew else { return exchange(&values[position], with: value) }
        if position == 0 { values.reserveCapacity(8) }
        values.append(value)
        return nil
    }

    /// In no particular order, but the same in every process.
    @inlinable package var rows: [(key: [UInt8], value: Value)] {
        let (keys, sorted) = (table.keys, order.positions)
        return values.indices.map { index in
            let position = index < sorted.count ? sorted[index] : index
            return (keys[position], values[position])
        }
    }

    /// The keys of `lower..<upper`, in order.
    @inlinable package mutating func keys(from lower: [UInt8], to upper: [UInt8]?) -> ArraySlice<[UInt8]> {
        order.keys(of: table, from: lower, to: upper)
    }
}

/// The sorted keys that a `KeyTable` had at its last scan.
@usableFromInline struct KeyOrder {
    /// More new keys are merged instead of being inserted one by one.
    private static let insertedKeysMax: Int = 16

    private var keys: [[UInt8]] = []
    /// The position of each key in the table.
    @usableFromInline private(set) var positions: [Int] = []

    @usableFromInline init() {}

    @usableFromInline mutating func keys(of table: KeyTable, from lower: [UInt8], to upper: [UInt8]?)
        -> ArraySlice<[UInt8]>
    {
        let added = keys.count..<table.keys.count
        if added.count > Self.insertedKeysMax {
            merge(table.sorted(added), of: table)
        } else {
            for position in added {
                let index = index(of: table.keys[position])
                keys.insert(table.keys[position], at: index)
                positions.insert(position, at: index)
            }
        }
        let start = index(of: lower)
        return keys[start..<max(start, upper.map(index) ?? keys.count)]
    }

    /// Works from the end, so that each older key moves once.
    private mutating func merge(_ added: [Int], of table: KeyTable) {
        let places = added.map { index(of: table.keys[$0]) }
        var end = keys.count
        keys += repeatElement([], count: added.count)
        positions += added
        for (offset, place) in places.enumerated().reversed() {
            for index in (place..<end).reversed() {
                keys.swapAt(index, index + offset + 1)
                positions[index + offset + 1] = positions[index]
            }
            (keys[place + offset], positions[place + offset]) = (table.keys[added[offset]], added[offset])
            end = place
        }
    }

    private func index(of key: [UInt8]) -> Int {
        var (low, high) = (0, keys.count)
        while low < high {
            let middle = (low + high) / 2
            if compareBytes(keys[middle], key) < 0 { low = middle + 1 } else { high = middle }
        }
        return low
    }
}

/// Returns the next row of a scan, or `nil` at its end.
@usableFromInline package typealias RowIterator<Failure: Error> = () throws(Failure) -> (key: [UInt8], value: [UInt8])?

/// Overlays buffered writes on a scan of stored rows.
///
/// - Parameters:
///   - written: the written keys of the scanned range, in ascending order.
///   - value: a written key's value, or `nil` if it was deleted.
@inlinable package func overlay<Failure: Error>(
    _ written: ArraySlice<[UInt8]>, on stored: @escaping RowIterator<Failure>, reverse: Bool,
    value: @escaping ([UInt8]) -> [UInt8]?
) -> RowIterator<Failure> {
    guard !written.isEmpty else { return stored }
    var pending: ArraySlice<[UInt8]> = written
    var next: (key: [UInt8], value: [UInt8])?
    var isExhausted: Bool = false
    return { () throws(Failure) in
        while true {
            if next == nil, !isExhausted {
                next = try stored()
                isExhausted = next == nil
            }
            guard let key = reverse ? pending.last : pending.first else { return next.take() }
            if let other = next?.key {
                if other == key {
                    next = nil
                } else if other.lexicographicallyPrecedes(key) != reverse {
                    return next.take()
                }
            }
            pending = reverse ? pending.dropLast() : pending.dropFirst()
            if let found = value(key) { return (key, found) }
        }
    }
}
