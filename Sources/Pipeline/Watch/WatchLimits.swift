package import FlotillaSharding

/// The bounds of a node's watches. The simulator and tests use smaller ones. Times are in milliseconds.
package struct WatchLimits: Sendable {
    package var retention: HistoryRetention = HistoryRetention(age: 600_000, bytes: 32 << 20)
    package var interests: InterestLimits = .version4
    package var watchersMax: Int = 16_384
    /// A page or an update ends with the log entry that reaches it.
    package var pageBytes: Int = 512 << 10
    /// The recent changes that the node's watchers share.
    package var cacheBytes: Int = 8 << 20
    /// The pages from leaders that their watchers have not taken yet.
    package var unreadBytes: Int = 64 << 20
    package var progressInterval: UInt64 = 5_000

    /// Well below the 1.5 s of silence after which a node repeats a request.
    static let pollWait: UInt64 = 800
    /// Watches end if a shard's leader has not responded for this long.
    package static let silenceMax: UInt64 = 6_000
    /// The reads that a node sends to one group at a time for its watchers.
    static let readsMax: Int = 16
    /// Renewals and releases wait for a later tick while so many reads are queued.
    static let queuedReadsMax: Int = 1_024
    /// A registration that a limit refuses is repeated on so many ticks. That outlasts the release of closed watches.
    static let registrationRetriesMax: Int = 4

    package init() {}
}
