package import Keyspace

/// A set of watch targets. Finding those that cover a key takes one pass over the key and no allocation.
package struct TargetIndex: Sendable {
    private static let emptyHash: UInt64 = 0xcbf2_9ce4_8422_2325

    /// By the FNV-1a hash of their bytes.
    private var targets: [UInt64: [WatchTarget]] = [:]
    /// The number of prefixes of each length.
    private var prefixLengths: [Int] = []
    private(set) var keyCount: Int = 0
    private(set) var prefixCount: Int = 0
    private(set) var byteCount: Int = 0

    package init() {}

    var isEmpty: Bool { targets.isEmpty }

    func contains(_ target: WatchTarget) -> Bool { targets[Self.hash(target)]?.contains(target) == true }

    package mutating func insert(_ target: WatchTarget) {
        guard !contains(target) else { return }
        targets[Self.hash(target), default: []].append(target)
        count(target, 1)
    }

    package mutating func remove(_ target: WatchTarget) {
        guard contains(target) else { return }
        let rest = targets[Self.hash(target)]?.filter { $0 != target }
        targets[Self.hash(target)] = rest == [] ? nil : rest
        count(target, -1)
    }

    /// Visits the targets that cover the key, until `predicate` returns true.
    @discardableResult
    package func contains(covering key: UnsafeRawBufferPointer, where predicate: (WatchTarget) -> Bool) -> Bool {
        var hash = Self.emptyHash
        for length in 0...(keyCount > 0 ? key.count : min(key.count, prefixLengths.count)) {
            if length > 0 { hash = Self.mix(hash, key[length - 1]) }
            guard length == key.count || length < prefixLengths.count && prefixLengths[length] > 0,
                let candidates = targets[hash]
            else { continue }
            if candidates.contains(where: { $0.covers(key) && predicate($0) }) { return true }
        }
        return false
    }

    private mutating func count(_ target: WatchTarget, _ change: Int) {
        byteCount += change * target.bytes.count
        guard target.isPrefix else { return keyCount += change }
        prefixLengths += repeatElement(0, count: max(0, target.bytes.count + 1 - prefixLengths.count))
        prefixLengths[target.bytes.count] += change
        prefixCount += change
    }

    private static func mix(_ hash: UInt64, _ byte: UInt8) -> UInt64 { (hash ^ UInt64(byte)) &* 0x100_0000_01b3 }
    private static func hash(_ target: WatchTarget) -> UInt64 { hash(target.bytes) }
    static func hash(_ bytes: some Sequence<UInt8>) -> UInt64 { bytes.reduce(emptyHash, mix) }
}
