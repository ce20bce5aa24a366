package import FlotillaInspect

/// The records that are on their way to the cluster, and how far everything before them is there.
///
/// Answers come in any order. What counts for going on later is the last record up to which all are answered.
package struct PutWindow {
    /// What has been answered, everything before it included.
    package struct Answered: Equatable {
        package var keys: UInt64 = 0
        /// Of keys and values.
        package var bytes: UInt64 = 0
        /// Of `keys`: left as they were, because they existed.
        var kept: UInt64 = 0
        package var last: ArchiveKeys.Position?

        package init(keys: UInt64 = 0, bytes: UInt64 = 0, kept: UInt64 = 0, last: ArchiveKeys.Position? = nil) {
            self.keys = keys
            self.bytes = bytes
            self.kept = kept
            self.last = last
        }
    }

    private struct Entry {
        var position: ArchiveKeys.Position
        var bytes: Int
        var overhead: Int
        /// `nil` while it is on its way.
        var wasWritten: Bool?
    }

    /// Enough that a cluster is never idle for want of puts, and little memory whatever the values.
    static let countMax = 8_192
    package static let bytesMax = 16 << 20

    package private(set) var answered: Answered
    private var entries: ArraySlice<Entry> = []
    /// The number of the first entry.
    private var first = 0
    private var bytes = 0

    package init(after answered: Answered = Answered()) { self.answered = answered }

    package var isEmpty: Bool { entries.isEmpty }
    package var hasRoom: Bool { entries.count < Self.countMax && bytes < Self.bytesMax }

    /// Sends off a record; the number is for its answer.
    ///
    /// - Parameter overhead: the memory that it takes beyond its bytes.
    package mutating func begin(_ position: ArchiveKeys.Position, bytes: Int, overhead: Int = 0) -> Int {
        entries.append(Entry(position: position, bytes: bytes, overhead: overhead))
        self.bytes += bytes + overhead
        return first + entries.count - 1
    }

    package mutating func finish(_ number: Int, wasWritten: Bool) {
        guard (first..<first + entries.count).contains(number) else { return }
        entries[entries.startIndex + number - first].wasWritten = wasWritten
        while let entry = entries.first, let wasWritten = entry.wasWritten {
            answered.keys += 1
            answered.bytes += UInt64(entry.bytes)
            if !wasWritten { answered.kept += 1 }
            answered.last = entry.position
            bytes -= entry.bytes + entry.overhead
            entries.removeFirst()
            first += 1
        }
    }
}
