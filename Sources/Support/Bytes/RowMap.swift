/// A hash table of byte keys that also supports range scans. It sorts its keys only when a scan needs them.
@usableFromInline package struct RowMap<Value> {
    @usableFromInline struct Key: Hashable {
        @usableFromInline let bytes: [UInt8]

        @inlinable init(_ bytes: [UInt8]) { self.bytes = bytes }

        /// An array would be hashed byte by byte.
        @inlinable func hash(into hasher: inout Hasher) { bytes.withUnsafeBytes { hasher.combine(bytes: $0) } }
    }

    @usableFromInline var values: [Key: Value] = [:]
    @usableFromInline var sorted: [[UInt8]] = []
    @usableFromInline var unsorted: [[UInt8]] = []

    @inlinable package init() {}

    @inlinable package subscript(key: [UInt8]) -> Value? { values[Key(key)] }

    /// Returns the previous value.
    @discardableResult
    @inlinable package mutating func set(_ key: [UInt8], _ value: Value) -> Value? {
        let previous = values.updateValue(value, forKey: Key(key))
        if previous == nil { unsorted.append(key) }
        return previous
    }

    /// In no particular order, but the same in every process.
    @inlinable package var keys: [[UInt8]] { sorted.isEmpty ? unsorted : sorted + unsorted }

    /// The keys of `lower..<upper`, in order.
    package mutating func keys(from lower: [UInt8], to upper: [UInt8]?) -> ArraySlice<[UInt8]> {
        if unsorted.count > 256 {
            sorted += unsorted
            sorted.sort { $0.lexicographicallyPrecedes($1) }
        } else {
            for key in unsorted { sorted.insert(key, at: position(of: key)) }
        }
        unsorted = []
        let start: Int = position(of: lower)
        return sorted[start..<max(start, upper.map(position) ?? sorted.count)]
    }

    private func position(of key: [UInt8]) -> Int {
        var (low, high): (Int, Int) = (0, sorted.count)
        while low < high {
            let middle: Int = (low + high) / 2
            if sorted[middle].lexicographicallyPrecedes(key) { low = middle + 1 } else { high = middle }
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
