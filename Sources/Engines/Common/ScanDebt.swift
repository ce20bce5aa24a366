/// Decides when to remove tombstones: once skipping them has cost scans about as much as the last removal did.
struct ScanDebt: Sendable {
    /// Cursors report no fewer skips than this.
    static let reportMin: Int = 16
    private static let thresholds: ClosedRange<Int> = 10_000...20_000_000
    private static let skipTime: Duration = .nanoseconds(500)

    var skipped: Int = 0
    private var threshold: Int = thresholds.lowerBound

    var isDue: Bool { skipped >= threshold }

    mutating func reset(removalTime: Duration) {
        skipped = 0
        threshold = min(max(Int(removalTime / Self.skipTime), Self.thresholds.lowerBound), Self.thresholds.upperBound)
    }
}
