/// Distinct byte keys, numbered from 0 in the order of their insertion.
///
/// Unlike a `Dictionary`, it hashes a key only once, and not at all while it has few keys.
@usableFromInline package struct KeyTable {
    private static let unhashedKeysMax: Int = 8

    @usableFromInline package private(set) var keys: [[UInt8]] = []
    /// Open addressing. A slot holds 32 bits of a key's hash and its position plus 1, or 0 if it is free.
    private var slots: [UInt64] = []

    @usableFromInline package init() {}

    @usableFromInline package func position(of key: [UInt8]) -> Int? {
        slots.isEmpty ? keys.firstIndex { compareBytes($0, key) == 0 } : probe(key, hash: Self.hash(key)).position
    }

    /// Adds a key unless it is present.
    @usableFromInline package mutating func insert(_ key: [UInt8]) -> (position: Int, isNew: Bool) {
        if slots.isEmpty, keys.count < Self.unhashedKeysMax {
            if let position = position(of: key) { return (position, false) }
            keys.reserveCapacity(Self.unhashedKeysMax)
        } else {
            if 4 * keys.count >= 3 * slots.count { resize(for: 2 * keys.count) }
            let hash = Self.hash(key)
            let (slot, position) = probe(key, hash: hash)
            if let position { return (position, false) }
            slots[slot] = hash << 32 | UInt64(keys.count + 1)
        }
        keys.append(key)
        return (keys.count - 1, true)
    }

    /// Makes space for so many more keys.
    @usableFromInline package mutating func reserve(_ count: Int) {
        let total = keys.count + count
        keys.reserveCapacity(total)
        if total > Self.unhashedKeysMax, 4 * total >= 3 * slots.count { resize(for: total) }
    }

    /// Empties the table.
    @usableFromInline mutating func takeKeys() -> [[UInt8]] {
        slots = []
        return exchange(&keys, with: [])
    }

    /// Clients choose the keys, so the hash has a random seed. It affects no result.
    private static func hash(_ key: [UInt8]) -> UInt64 {
        var hasher = Hasher()
        key.withUnsafeBytes { hasher.combine(bytes: $0) }
        return UInt64(UInt32(truncatingIfNeeded: hasher.finalize()))
    }

    /// The key's slot and position, or the free slot for it.
    private func probe(_ key: [UInt8], hash: UInt64) -> (slot: Int, position: Int?) {
        var slot = Int(hash) & (slots.count - 1)
        while slots[slot] != 0 {
            let position = Int(slots[slot] & 0xffff_ffff) - 1
            if slots[slot] >> 32 == hash, compareBytes(keys[position], key) == 0 { return (slot, position) }
            slot = (slot + 1) & (slots.count - 1)
        }
        return (slot, nil)
    }

    private mutating func resize(for count: Int) {
        let old = slots.isEmpty ? keys.indices.map { Self.hash(keys[$0]) << 32 | UInt64($0 + 1) } : slots
        slots = [UInt64](repeating: 0, count: 1 << (Int.bitWidth - (count * 4 / 3).leadingZeroBitCount))
        for entry in old where entry != 0 {
            var slot = Int(entry >> 32) & (slots.count - 1)
            while slots[slot] != 0 { slot = (slot + 1) & (slots.count - 1) }
            slots[slot] = entry
        }
    }
}

// MARK: - Sorting

extension KeyTable {
    private typealias SortEntry = (number: UInt64, position: Int)

    /// Keys that agree in this many bytes are compared as a whole.
    private static let numberedBytesMax: Int = 64

    /// Sorts positions by a number, and those with equal numbers by their keys.
    ///
    /// It compares eight bytes at a time as numbers, because following two pointers per comparison misses the cache.
    package func sorted(_ positions: Range<Int>, by number: (Int) -> UInt64 = { _ in 0 }) -> [Int] {
        var entries = positions.map { SortEntry(number($0), $0) }
        entries.withUnsafeMutableBufferPointer { sort($0, nextOffset: 0) }
        return entries.map { $0.position }
    }

    /// Adds the newer keys to sorted positions. Returns their positions, and the former index that each one precedes.
    @discardableResult
    @usableFromInline func extend(_ order: inout [Int]) -> (added: [Int], places: [Int]) {
        guard order.count < keys.count else { return ([], []) }
        let added = sorted(order.count..<keys.count)
        let places = order.isEmpty ? added.map { _ in 0 } : added.map { index(of: keys[$0], in: order) }
        order.insert(added, before: places)
        return (added, places)
    }

    /// The part of sorted positions whose keys lie in `lower..<upper`.
    @usableFromInline func range(from lower: [UInt8], to upper: [UInt8]?, in order: [Int]) -> Range<Int> {
        let start = index(of: lower, in: order)
        return start..<max(start, upper.map { index(of: $0, in: order) } ?? order.count)
    }

    private func index(of key: [UInt8], in order: [Int]) -> Int {
        var (low, high) = (0, order.count)
        while low < high {
            let middle = (low + high) / 2
            if compareBytes(keys[order[middle]], key) < 0 { low = middle + 1 } else { high = middle }
        }
        return low
    }

    private func sort(_ buffer: UnsafeMutableBufferPointer<SortEntry>, nextOffset offset: Int) {
        var entries = buffer
        entries.sort { $0.number < $1.number }
        var start = 0
        while start < entries.count {
            var end = start + 1
            while end < entries.count, entries[end].number == entries[start].number { end += 1 }
            var ties = UnsafeMutableBufferPointer(rebasing: entries[start..<end])
            if ties.count > 4, offset < Self.numberedBytesMax {
                for index in ties.indices {
                    ties[index].number = Self.number(in: keys[ties[index].position], at: offset)
                }
                sort(ties, nextOffset: offset + 8)
            } else if ties.count > 1 {
                ties.sort { compareBytes(keys[$0.position], keys[$1.position]) < 0 }
            }
            start = end
        }
    }

    /// Eight bytes of a key as a big-endian number, padded with zeros.
    private static func number(in key: [UInt8], at offset: Int) -> UInt64 {
        key.withUnsafeBytes { bytes in
            if offset + 8 <= bytes.count {
                return bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self).bigEndian
            }
            return (offset..<offset + 8).reduce(0) { $0 << 8 | ($1 < bytes.count ? UInt64(bytes[$1]) : 0) }
        }
    }
}

extension Array {
    /// Inserts each element before its index. The indexes ascend, and refer to the array as it was.
    @inlinable mutating func insert(_ elements: [Element], before places: [Int]) {
        guard !isEmpty else { return self = elements }
        guard elements.count > 16 else {
            for offset in elements.indices { insert(elements[offset], at: places[offset] + offset) }
            return
        }
        // It works from the end, so that each older element moves once.
        var end = count
        self += elements
        for (offset, place) in places.enumerated().reversed() {
            for index in (place..<end).reversed() { swapAt(index, index + offset + 1) }
            self[place + offset] = elements[offset]
            end = place
        }
    }
}
