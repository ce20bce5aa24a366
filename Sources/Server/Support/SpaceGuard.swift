internal import Engines
internal import FlotillaPipeline
package import FlotillaSharding
internal import FlotillaTransfer
internal import Logging
internal import RaftHost
internal import RaftLog
internal import Synchronization

/// Measures a node's disk for write admission and transfers, and reclaims space when little is left.
///
/// Part of the recovery space is a reserve file, so that other programs cannot take it.
package final class SpaceGuard: DiskMeter {
    private struct State {
        var gauge: SpaceGauge
        var report: SpaceReport?
        var hasFailedWrite: Bool = false
    }

    /// Between measurements, in milliseconds.
    private static let pauseMin: UInt64 = 200
    private static let pauseMax: UInt64 = 1_000
    /// The most that a disk writes in a millisecond.
    private static let fillBytes: UInt64 = 4 << 20
    /// Snapshots and other files can free space without a write, so an idle node compacts too, but less often.
    private static let idleCompactionRounds: Int = 5

    private let directory: NodeDirectory
    private let engine: any StorageEngine
    private let log: Logger
    private let fileSystem: String
    /// The gauge's floor, without the reserve file.
    private let lowBytes: UInt64
    private let state: Mutex<State>
    let account: SpaceAccount
    /// The peers that have sent `Identify` while the ledger lacked their report.
    let callers: (stream: AsyncStream<ReplicaID>, continuation: AsyncStream<ReplicaID>.Continuation) =
        AsyncStream.makeStream(bufferingPolicy: .bufferingNewest(16))

    init(_ directory: NodeDirectory, _ engine: any StorageEngine, id: ReplicaID, shares: Int, log: Logger) {
        (self.directory, self.engine, self.log) = (directory, engine, log)
        let gauge = SpaceGauge(headroomBytes: Int(engine.capabilities.headroomBytes), shares: shares)
        lowBytes = UInt64(gauge.floorBytes) - NodeDirectory.reserveBytes
        state = Mutex(State(gauge: gauge))
        fileSystem = directory.fileSystem?.name ?? ""
        account = SpaceAccount(id: id)
        directory.makeReserve()
    }

    package var gauge: SpaceGauge { state.withLock { $0.gauge } }
    /// The latest measurement.
    var report: SpaceReport? { state.withLock { $0.report } }
    /// This replica has no space for new data.
    var isShort: Bool { gauge.level != .normal }

    package var diskFreeBytes: UInt64? { directory.freeBytes }
    package var spareBytes: UInt64? { diskFreeBytes.map { $0 - min($0, lowBytes + engine.pendingGrowthBytes) } }

    // MARK: - Measuring

    /// The time until the next measurement, in milliseconds.
    package static func pause(free: UInt64, enough: UInt64) -> UInt64 {
        min(max(pauseMin, (free - min(free, enough)) / fillBytes), pauseMax)
    }

    /// It blocks. Only one caller may measure at a time.
    func measure(applied: LogIndex, isStalled: Bool) -> SpaceReport {
        var gauge = gauge
        let wasShort = gauge.level != .normal
        var report = gauge.report(sample(isStalled: isStalled), applied: applied)
        report.fileSystem = fileSystem
        state.withLock { ($0.gauge, $0.report) = (gauge, report) }
        if report.level == .normal, wasShort { log.notice("disk space is available again in \(directory.path)") }
        if report.level != .normal, !wasShort {
            log.error("the disk of \(directory.path) is nearly full; only deletes are accepted until space is freed")
        }
        return report
    }

    private func sample(isStalled: Bool) -> SpaceGauge.Sample {
        var sample = SpaceGauge.Sample(freeBytes: freeBytes)
        // Read after the free space, so that a running checkpoint is not counted twice.
        sample.pendingBytes = Int(clamping: engine.pendingGrowthBytes)
        sample.isStalled = isStalled
        if gauge.isLimited(freeBytes: sample.freeBytes - sample.pendingBytes) {
            sample.engine = try? engine.statistics()
            sample.extents = try? (engine as? any FragmentingEngine)?.freeExtents()
        }
        return sample
    }

    /// Measures without publishing the result.
    package func currentGauge() -> SpaceGauge {
        var gauge = gauge
        _ = gauge.report(sample(isStalled: gauge.isStalled), applied: 0)
        return gauge
    }

    private var freeBytes: Int { Int(min(directory.freeBytesWithReserve ?? .max, UInt64(SpaceReport.unlimitedBytes))) }

    // MARK: - Reclaiming

    /// A write found no space. Called by the thread that will retry it.
    func noteFull() {
        directory.releaseReserve()
        state.withLock { $0.hasFailedWrite = true }
    }

    /// Returns when the task is cancelled.
    ///
    /// - Parameter removeSpareFiles: removes cached exports and leftovers.
    func reclaim(removeSpareFiles: @Sendable () -> Void) async {
        var (compactedAt, idleRounds): (LogIndex?, Int) = (nil, 0)
        var backoff = CompactionBackoff()
        while await Tick.wait(.seconds(1)) {
            let rewrites = gauge.wantsRewrite
            let needsReserve = state.withLock { exchange(&$0.hasFailedWrite, with: false) } || isShort || rewrites
            guard needsReserve || gauge.wantsCompaction else {
                directory.makeReserve()
                continue
            }
            removeSpareFiles()
            idleRounds += 1
            let (start, freeBefore) = (HostClock.monotonic(), freeBytes)
            guard backoff.allows(at: start, isUrgent: needsReserve || gauge.reliesOnFreePages),
                report?.applied != compactedAt
                    || needsReserve && idleRounds >= (rewrites ? 1 : Self.idleCompactionRounds)
            else {
                continue
            }
            (compactedAt, idleRounds) = (report?.applied, 0)
            // A compaction takes space before it frees any.
            if needsReserve { directory.releaseReserve() }
            do { try await offloadLong { try self.compact(rewriting: rewrites) } } catch {
                log.warning("compacting: \(error)")
            }
            backoff.record(freedBytes: freeBytes - freeBefore, start: start, end: HostClock.monotonic())
        }
    }

    private func compact(rewriting: Bool) throws(EngineError) {
        try engine.compact()
        guard rewriting, let engine = engine as? any CompactableEngine else { return }
        do throws(EngineError) { try engine.rewrite(CompactionProgress()) } catch {
            // It may fit after more deletes.
            if !error.isForWantOfRoom { throw error }
        }
    }
}
