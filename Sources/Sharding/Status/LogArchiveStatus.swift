package import Keyspace

/// Every time from `startMs` through `endMs` can be restored. Both are log times in Unix milliseconds.
package struct RestoreWindow: Sendable, Equatable, Codable {
    package var startMs: UInt64
    package var endMs: UInt64
    /// Why it does not reach the end of the archived log.
    package var endedBy: String?

    package init(startMs: UInt64, endMs: UInt64, endedBy: String? = nil) {
        (self.startMs, self.endMs, self.endedBy) = (startMs, endMs, endedBy)
    }

    /// Sorts the windows, and joins those that overlap.
    package static func merge(_ windows: [RestoreWindow]) -> [RestoreWindow] {
        windows.sorted { $0.startMs < $1.startMs }.reduce(into: []) { merged, window in
            guard let last = merged.last, window.startMs <= last.endMs else { return merged.append(window) }
            guard window.endMs > last.endMs || window.endMs == last.endMs && window.endedBy == nil else { return }
            merged[merged.count - 1] = RestoreWindow(
                startMs: last.startMs, endMs: window.endMs, endedBy: window.endedBy)
        }
    }
}

/// The report of the host that archives the log. The controller keeps it in memory, because storing it would add to the log.
package struct LogArchiveStatus: Sendable, Equatable, Codable {
    /// The newest ones, oldest first.
    package var windows: [RestoreWindow] = []
    /// All writes that are older than this are archived. `nil` if the host has not caught up yet.
    package var lagMs: UInt64?
    /// Why the latest round has not archived every write.
    package var problem: String?
    /// Names two groups whose log times are far apart. The windows end at the earlier one.
    package var clockSkew: String?
    /// For how long the host has been unable to use the target.
    package var failingMs: UInt64 = 0
    /// Why a window has ended, if that was recently or no new one has begun.
    package var gap: String?
    /// The last archived index of each group whose log is still read, as of the shard map `mapNumber`.
    package var positions: [GroupID: UInt64] = [:]
    package var mapNumber: UInt64 = 0

    package init() {}
}
