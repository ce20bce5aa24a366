/// A hash table of byte keys that also supports range scans. It sorts its keys only when a scan needs them.
@usableFromInline package struct RowMap<Value> {
    @usableFromInline var table: KeyTable = KeyTable()
    /// By the positions of their keys in `table`.
    @usableFromInline var values: [Value] = []
    /// The positions of the keys that existed at the last scan, in key order.
    @usableFromInline var order: [Int] = []
    /// The keys of `order`. Only `keys(from:to:)` maintains them.
    @usableFromInline var sortedKeys: [[UInt8]] = []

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

    @inlinable package func key(at position: Int) -> [UInt8] { table.keys[position] }
    @inlinable package func value(at position: Int) -> Value { values[position] }

    /// Makes space for so many more rows.
    @inlinable package mutating func reserve(_ count: Int) {
        // Many small reservations would defeat the doubling of the arrays.
        guard count > values.count else { return }
        table.reserve(count)
        values.reserveCapacity(values.count + count)
    }

    /// Removes and returns all rows, in no particular order, but the same in every process.
    ///
    /// It moves them, because counting references would miss the cache for each one.
    @inlinable package mutating func takeRows<Wrapped>() -> [(key: [UInt8], value: Wrapped?)] where Value == Wrapped? {
        var keys = table.takeKeys()
        var rows: [(key: [UInt8], value: Wrapped?)] = []
        rows.reserveCapacity(keys.count)
        for index in keys.indices {
            let position = index < order.count ? order[index] : index
            rows.append((exchange(&keys[position], with: []), values[position].take()))
        }
        self = RowMap()
        return rows
    }

    /// The positions of the keys of `lower..<upper`, in key order. A key keeps its position.
    @inlinable package mutating func positions(from lower: [UInt8], to upper: [UInt8]?) -> ArraySlice<Int> {
        table.extend(&order)
        return order[table.range(from: lower, to: upper, in: order)]
    }

    /// The keys of `lower..<upper`, in order.
    @inlinable package mutating func keys(from lower: [UInt8], to upper: [UInt8]?) -> ArraySlice<[UInt8]> {
        if sortedKeys.count < order.count { sortedKeys = order.map(key) }
        let (added, places) = table.extend(&order)
        sortedKeys.insert(added.map(key), before: places)
        return sortedKeys[table.range(from: lower, to: upper, in: order)]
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
    overlay(written, on: stored, reverse: reverse, key: { $0 }, value: value)
}

/// The same for writes that are identified by something other than their keys.
@inlinable package func overlay<Write, Failure: Error>(
    _ written: ArraySlice<Write>, on stored: @escaping RowIterator<Failure>, reverse: Bool,
    key keyOf: @escaping (Write) -> [UInt8], value: @escaping (Write) -> [UInt8]?
) -> RowIterator<Failure> {
    guard !written.isEmpty else { return stored }
    var pending = written
    var next: (key: [UInt8], value: [UInt8])?
    var isExhausted: Bool = false
    return { () throws(Failure) in
        while true {
            if next == nil, !isExhausted {
                next = try stored()
                isExhausted = next == nil
            }
            guard let write = reverse ? pending.last : pending.first else { return next.take() }
            let key = keyOf(write)
            if let other = next?.key {
                if other == key {
                    next = nil
                } else if other.lexicographicallyPrecedes(key) != reverse {
                    return next.take()
                }
            }
            pending = reverse ? pending.dropLast() : pending.dropFirst()
            if let found = value(write) { return (key, found) }
        }
    }
}
