internal import Bytes
package import FlotillaSharding
internal import RaftLog
internal import Synchronization

/// Measurements of a node's disk. Sizes are `nil` if they are unknown.
package protocol DiskMeter: Sendable {
    var diskFreeBytes: UInt64? { get }
    /// The free bytes above the gauge's floor.
    var spareBytes: UInt64? { get }
    /// The result of the latest periodic measurement.
    var gauge: SpaceGauge { get }
    /// It blocks.
    func currentGauge() -> SpaceGauge
}

/// Decides whether exports and transfers fit on a node's disk.
package final class TransferSpace: Sendable {
    private static let exportMarginBytes: UInt64 = 24 << 20
    private static let backupPause: Milliseconds = 30_000

    let disk: any DiskMeter
    private let reservations: DiskRoom
    private let runtime: any Runtime
    private let shortages: Mutex<Shortages> = Mutex(Shortages())
    private let backupsResumeAt: Mutex<Milliseconds> = Mutex(0)

    package init(_ disk: any DiskMeter, _ runtime: any Runtime) {
        (self.disk, self.runtime) = (disk, runtime)
        reservations = DiskRoom { disk.spareBytes }
    }

    package var hasSpace: Bool { disk.spareBytes != 0 }

    /// An export's files stop growing before the group would refuse writes.
    var hasSpaceForExport: Bool { disk.spareBytes ?? .max > Self.exportMarginBytes }

    /// The bytes that a new transfer may take.
    var availableBytes: UInt64 { reservations.promise { ($0, 0) }.result }

    /// Whether data of this estimated size fits with a wide margin.
    func hasAmpleSpace(for bytes: UInt64) -> Bool { bytes.addingClamped(Self.exportMarginBytes) <= availableBytes / 2 }

    func canStore(_ bytes: Int) -> Bool { disk.spareBytes ?? .max >= bytes }

    /// Returns `nil` if the bytes do not fit.
    func reserve(_ bytes: UInt64) -> DiskRoom.Promise? {
        let (fits, promise) = reservations.promise { bytes <= $0 ? (true, bytes) : (false, 0) }
        return fits ? promise : nil
    }

    /// For the files of an export that cannot do without them.
    func reserveWithMargin(_ bytes: UInt64) -> DiskRoom.Promise? {
        bytes.addingClamped(bytes / 8 + 2 * Self.exportMarginBytes) <= availableBytes ? reserve(bytes) : nil
    }

    /// Returns `nil` for a backup soon after a stream was ended, while the engine may still hold that space. It blocks.
    func streamAllowance(for kind: ExportStore.Kind) -> StreamAllowance? {
        if kind == .backup, runtime.now < backupsResumeAt.withLock({ $0 }) { return nil }
        return StreamAllowance(disk.currentGauge(), yieldsToWrites: kind == .backup, isRebuild: kind == .snapshot)
    }

    /// It blocks.
    package func mustEndStream(_ allowance: StreamAllowance) -> Bool {
        // The latest measurement may be older than the allowance.
        guard allowance.isExceeded(by: disk.gauge), allowance.isExceeded(by: disk.currentGauge()) else { return false }
        backupsResumeAt.withLock { $0 = runtime.now + Self.backupPause }
        return true
    }

    /// Records that an export of this size was refused.
    func noteShortage(of subject: ExportSubject, taking bytes: UInt64) {
        shortages.withLock { $0.note(subject, takes: bytes, now: runtime.now) }
    }

    func forgetShortage(of subject: ExportSubject) { shortages.withLock { $0.forget(subject) } }

    package func lacksSpaceToCatchUp(needsShard: Bool) -> Bool {
        let left = availableBytes
        return shortages.withLock { $0.blockReplica(needsShard: needsShard, room: left, now: runtime.now) }
    }

    /// The reason not to request the export now, or `nil` if it may fit.
    func obstacle(to subject: ExportSubject) -> String? {
        let left = availableBytes
        return shortages.withLock { $0.obstacle(to: subject, room: left, now: runtime.now) }
    }
}
