package import RaftLog

/// Spaces out compactions that free nothing. On a nearly full disk, even a few small writes can make one rewrite a shard.
package struct CompactionBackoff: Sendable {
    private static let usefulBytes: Int = 4 << 20
    /// Multiples of the time that the last compaction took.
    private static let (pauseFactor, urgentPauseFactor): (UInt64, UInt64) = (200, 5)
    private static let urgentPauseMax: Milliseconds = 20_000

    private var endedAt: Milliseconds = 0
    private var wasted: Milliseconds = 0

    package init() {}

    package mutating func record(freedBytes: Int, start: Milliseconds, end: Milliseconds) {
        (endedAt, wasted) = (end, freedBytes < Self.usefulBytes ? end - start : 0)
    }

    /// - Parameter isUrgent: writes are being refused.
    package func allows(at now: Milliseconds, isUrgent: Bool) -> Bool {
        now - endedAt
            >= (isUrgent ? min(wasted * Self.urgentPauseFactor, Self.urgentPauseMax) : wasted * Self.pauseFactor)
    }
}
