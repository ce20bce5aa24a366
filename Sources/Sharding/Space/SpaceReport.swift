package import RaftLog

/// What one replica can still write. Replicas send it to their leader.
package struct SpaceReport: Sendable, Equatable {
    /// The raw values are sent to peers.
    package enum Level: UInt32, Sendable, Comparable {
        case normal
        /// Commands that add data are refused.
        case removalsOnly
        /// The recovery space is in use, and the rest of it is kept for deleting keys.
        case deletesOnly
        /// The same, but because of files that are not the engine's.
        case filledByOthers

        package static func < (left: Level, right: Level) -> Bool { left.rawValue < right.rawValue }
    }

    /// More than any disk holds, and small enough for sums.
    package static let unlimitedBytes: Int = 1 << 56
    /// A budget from which a measurement stays useful for seconds.
    package static let ampleBytes: Int = 1 << 30

    package let level: Level
    /// The bytes that requests may write after `applied`. Their expansion may take as much again.
    package let budgetBytes: Int
    /// The largest row or log entry that fits, or `nil` if only the budget limits it.
    package let rowBytesMax: Int?
    /// The measurement includes the entries up to here.
    package let applied: LogIndex
    /// Equal for replicas that share a file system; empty if unknown.
    package var fileSystem: String = ""

    package init(_ level: Level, budgetBytes: Int, rowBytesMax: Int? = nil, applied: LogIndex) {
        (self.level, self.rowBytesMax, self.applied) = (level, rowBytesMax, applied)
        self.budgetBytes = min(budgetBytes, Self.unlimitedBytes)
    }

    /// For a peer that responds without a report, because it is still starting or runs an old release. It limits writes
    /// only if it is short of space and the quorum needs it.
    package static func unmeasured(isShortOfSpace: Bool) -> SpaceReport {
        SpaceReport(isShortOfSpace ? .filledByOthers : .normal, budgetBytes: .max, applied: .max)
    }

    var isMeasured: Bool { applied != .max }
}
