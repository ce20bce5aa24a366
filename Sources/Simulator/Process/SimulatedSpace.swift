internal import FlotillaSharding
internal import FlotillaTransfer
internal import RaftLog

/// A disk's space for transfers. In a fifth of the runs, no disk has space for an export's files during the faults.
final class SimulatedSpace: DiskMeter, @unchecked Sendable {
    private static let streamCheckInterval: UInt64 = 10
    /// The old rows that a stream's snapshot keeps for each applied entry. Simulated values are too small to count.
    private static let pinnedBytesPerEntry: Int = 2 << 20

    private let node: WorldNode
    private let scheduler: VirtualRuntime
    private let isSmall: Bool
    /// The disk and the log when the first open stream began.
    private var start: (freeBytes: Int, applied: Int)?

    init(_ node: WorldNode, _ scheduler: VirtualRuntime, seed: UInt64) {
        (self.node, self.scheduler, isSmall) = (node, scheduler, seed % 5 == 2)
    }

    var spareBytes: UInt64? {
        node.fullUntil > scheduler.now ? 0 : isSmall && !scheduler.outbox.isCalm ? 16 << 20 : nil
    }
    var diskFreeBytes: UInt64? { spareBytes }
    private var applied: Int { Int(node.shell?.driver.core.applied ?? 0) }

    var gauge: SpaceGauge {
        var sample = SpaceGauge.Sample(freeBytes: 1 << 40)
        if let start, spareBytes != nil {
            sample.freeBytes = max(0, start.freeBytes - (applied - start.applied) * Self.pinnedBytesPerEntry)
        }
        sample.isStalled = node.shell?.driver.isDiskFull == true
        var gauge = SpaceGauge(headroomBytes: 0)
        _ = gauge.report(sample, applied: 0)
        return gauge
    }

    /// The first call marks the start of a stream.
    func currentGauge() -> SpaceGauge {
        guard start == nil else { return gauge }
        start = (Int(spareBytes == 0 ? scheduler.random() % 16 : 16 + scheduler.random() % 40) << 20, applied)
        scheduler.count(\.streamedExports)
        scheduler.spawn { await self.measureWhileStreaming() }
        return gauge
    }

    private func measureWhileStreaming() async {
        var isStreaming = true
        while exchange(&isStreaming, with: false), await scheduler.tick(Self.streamCheckInterval),
            let process = node.process
        {
            let hasClosed = process.exports.closePinned {
                isStreaming = true
                return process.transferSpace.mustEndStream($0)
            }
            if hasClosed { scheduler.count(\.closedExports) }
        }
        start = nil
    }
}
