/// Counts the keys that complete in each slice of a round. A stall shows as empty slices.
package struct Timeline: Sendable, Codable {
    private static let slicesMax: Int = 400

    private let start: UInt64
    private let sliceNanoseconds: UInt64
    /// The last slice is incomplete.
    private var counts: [Int] = [0]

    /// Divides the round into 10 to 100 slices.
    package init(start: UInt64, seconds: Double) {
        self.start = start
        sliceNanoseconds = UInt64(seconds * 1e9) / UInt64(min(100, max(10, seconds * 10)))
    }

    package mutating func record(keys: Int, at now: UInt64) {
        while now - start >= UInt64(counts.count) * sliceNanoseconds, counts.count <= Self.slicesMax {
            counts.append(0)
        }
        counts[counts.count - 1] += keys
    }

    /// Adds a thread that ran at the same time.
    mutating func add(_ other: Timeline) {
        counts += repeatElement(0, count: max(0, other.counts.count - counts.count))
        for (slice, keys) in other.counts.enumerated() { counts[slice] += keys }
    }

    var sliceSeconds: Double { Double(sliceNanoseconds) / 1e9 }
    package var keysPerSecond: [Double] { counts.dropLast().map { (Double($0) / sliceSeconds).rounded() } }
}
