internal import Engines
package import FlotillaSharding
package import RaftLog

/// The simulator lowers these, so that short runs with small shards reach every path.
package struct TransferSettings: Sendable {
    package var moveTimeout: Milliseconds?
    package var copyLimits: CopyLimits = CopyLimits()
    package var throttleLimits: WriteThrottle.Minimums = WriteThrottle.Minimums()
    /// The size of a page of changes. The target's writer waits while it stores one.
    package var pageBytes: Int = 256 << 10
    /// Each batch costs a request. Backups keep the chunk size of archives.
    package var batchBytes: Int = 2 * ExportBatch.targetBytes
    /// The memory for one export's batches.
    package var windowBytes: Int = 8 << 20
    package var injectedBug: MovePlant?

    /// 0 disables periodic consistency checks.
    package var checkInterval: Milliseconds = 0
    package var checkBytesPerSecond: Int = 1 << 30
    package var checkRangeBytes: Int = 16 << 20
    /// The polling interval of checks and repairs. The times below scale with it.
    package var pollInterval: Milliseconds = 1_000

    package init() {}

    /// A new leader checks soon, since it serves the reads now.
    var firstCheckDelay: Milliseconds { min(checkInterval, 15 * pollInterval) }
    /// The pause between checks or snapshots while damage is suspected or unresolved.
    var disputeDelay: Milliseconds { 5 * pollInterval }
    /// A replica that lags more than this is left out of a comparison.
    var applyTimeout: Milliseconds { 5 * pollInterval }
    /// The wait for a second replica covers an election. It is short, because the group may need the receiver for its quorum.
    var confirmationTimeout: Milliseconds { 3 * pollInterval }
    var confirmationRetryDelay: Milliseconds { pollInterval / 5 }
    var logHoldTime: Milliseconds { 5 * pollInterval }
    var repairRetryDelayMax: Milliseconds { 10 * pollInterval }
    var repairTimeout: Milliseconds { 60 * pollInterval }
    var installTimeout: Milliseconds { 10 * pollInterval }
}
