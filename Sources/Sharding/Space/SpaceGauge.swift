package import Engines
package import RaftLog

/// Turns measurements of one replica's disk into a `SpaceReport`.
///
///     0 ── engine headroom ── recovery space ──┬── usable space ── free
///                                            floor
package struct SpaceGauge: Sendable {
    package struct Sample: Sendable {
        /// On the file system, including the reserve file.
        package var freeBytes: Int
        /// The engine's `pendingGrowthBytes`. They count as if its files had grown already.
        package var pendingBytes: Int = 0
        /// `nil` if it was not measured.
        package var engine: EngineStatistics?
        /// Set by a `FragmentingEngine`.
        package var extents: FreeExtents?
        /// The writer is waiting for space, whatever the file system reports.
        package var isStalled: Bool = false

        package init(freeBytes: Int, engine: EngineStatistics? = nil, extents: FreeExtents? = nil) {
            (self.freeBytes, self.engine, self.extents) = (freeBytes, engine, extents)
        }
    }

    /// For the log entries, tombstones and copied pages of deletes, and for compaction.
    package static let recoveryBytes: Int = 40 << 20
    /// The part of the recovery space that other removals may use.
    private static let removalBytes: Int = 12 << 20
    private static let removalBudgetBytes: Int = 1 << 20
    /// New data is refused below this much usable space, and accepted again from twice as much.
    static let usableBytesMin: Int = 8 << 20
    /// A row may take twice its size, in a WAL or in half-empty pages. Requests and their expansion get half each.
    private static let budgetDivisor: Int = 4
    /// Larger than any row or log entry.
    private static let extentBytesMax: Int = 32 << 20
    /// The extent that the log entry of a large delete needs.
    private static let deleteExtentBytes: Int = 1 << 20
    private static let retainedLogBytesMin: Int = 2 << 20
    /// With this much above the floor, the file system alone takes the largest request.
    private static let largestWriteBytes: Int = 136 << 20
    /// A rewrite blocks writes, so only this much data is rewritten without the operator.
    private static let rewrittenBytesMax: Int = 32 << 20

    package let floorBytes: Int
    private let shares: Int
    package private(set) var level: SpaceReport.Level = .normal
    /// As in the latest sample, less the pending growth.
    private(set) var freeBytes: Int = SpaceReport.unlimitedBytes
    package private(set) var isStalled: Bool = false
    /// Tells one stall from the next.
    private(set) var stallCount: Int = 0
    /// Negative below the floor.
    package private(set) var usableBytes: Int = SpaceReport.unlimitedBytes
    /// The size of the engine's files before the current shortage.
    private var normalStorageBytes: Int?
    /// Large writes depend on free pages in the engine's files, which cannot always take them.
    package private(set) var reliesOnFreePages: Bool = false
    /// The files are nearly empty, so a short rewrite would return their free pages to the file system.
    package private(set) var wantsRewrite: Bool = false

    /// - Parameter shares: the replicas of different groups on this file system. Each needs its headroom, and may spend
    ///   its budget at the same time as the others.
    package init(headroomBytes: Int, shares: Int = 1) {
        (floorBytes, self.shares) = (headroomBytes * shares + Self.recoveryBytes, shares)
    }

    /// The applied Raft log shrinks as the disk fills, so that deletes reuse its space.
    package var retainedLogBytes: Int { max(reliesOnFreePages ? 0 : usableBytes / 4, Self.retainedLogBytesMin) }
    package var wantsCompaction: Bool { usableBytes < Self.recoveryBytes || reliesOnFreePages }

    /// Whether a sample should include the engine's statistics, which cost more than the free space.
    package func isLimited(freeBytes: Int) -> Bool { freeBytes - floorBytes < SpaceReport.ampleBytes }

    package mutating func report(_ sample: Sample, applied: LogIndex) -> SpaceReport {
        if sample.isStalled, !isStalled { stallCount += 1 }
        (freeBytes, isStalled) = (sample.freeBytes - sample.pendingBytes, sample.isStalled)
        var rowBytesMax: Int?
        let reusable = Int(clamping: sample.engine?.reusableBytes ?? 0)
        if let extents = sample.extents {
            (usableBytes, rowBytesMax) = usable(free: freeBytes, extents)
        } else {
            // Rows reach reusable pages through a WAL, which needs space on the file system once.
            let staged = 2 * (freeBytes - Self.recoveryBytes / 2)
            usableBytes = max(freeBytes - floorBytes, min(freeBytes + reusable - floorBytes, staged))
        }
        let storage = sample.engine.map { Int(clamping: $0.storageBytes) + sample.pendingBytes }
        reliesOnFreePages = reusable >= Self.recoveryBytes && freeBytes - floorBytes < Self.largestWriteBytes
        wantsRewrite = reliesOnFreePages && (storage ?? 0) - reusable <= min(Self.rewrittenBytesMax, reusable / 4)
        if !sample.isStalled, usableBytes >= Self.usableBytesMin * (level == .normal ? 1 : 2) {
            (level, normalStorageBytes) = (.normal, storage)
            let budget = usableBytes / Self.budgetDivisor / shares
            return SpaceReport(level, budgetBytes: budget, rowBytesMax: rowBytesMax, applied: applied)
        }
        normalStorageBytes = normalStorageBytes ?? storage
        let growth = max(0, (storage ?? 0) - (normalStorageBytes ?? 0))
        let deficit = -usableBytes - Self.removalBytes
        level = deficit <= 0 && !sample.isStalled ? .removalsOnly : deficit <= growth ? .deletesOnly : .filledByOthers
        return SpaceReport(level, budgetBytes: Self.removalBudgetBytes, applied: applied)
    }

    /// Picks the largest row size that leaves a fair share of the space that the smallest rows could use.
    private func usable(free: Int, _ extents: FreeExtents) -> (bytes: Int, rowBytesMax: Int?) {
        func usable(_ rowBytes: Int) -> Int { free + extents.capacity(forRowsOf: rowBytes) - floorBytes }
        let forDeletes = usable(Self.deleteExtentBytes)
        guard forDeletes >= -Self.recoveryBytes / 2 else { return (forDeletes, nil) }
        let wanted = max(2 * Self.usableBytesMin, min(usable(extents.pageBytes) / 4, SpaceReport.ampleBytes / 4))
        var rowBytes = Self.extentBytesMax
        while rowBytes > extents.pageBytes, usable(rowBytes) < wanted { rowBytes /= 2 }
        // Scattered pages do not count if they add little.
        if usable(rowBytes) < wanted { rowBytes = Self.deleteExtentBytes }
        return (usable(rowBytes), rowBytes < Self.extentBytesMax ? rowBytes : nil)
    }
}
