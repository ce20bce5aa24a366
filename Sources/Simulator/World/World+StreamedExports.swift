internal import FlotillaSharding
internal import Keyspace
internal import RaftLog

/// A source without space for an export's files streams it, as `Node.export` does.
extension World {
    /// The disk under one open stream.
    private struct StreamSpace {
        let allowance: StreamAllowance
        var gauge: SpaceGauge
        let initialFreeBytes: Int
        let initialIndex: LogIndex
    }

    private static let streamCheckInterval: UInt64 = 10
    /// The old rows that a stream's snapshot keeps for each applied entry. Simulated values are too small to count.
    private static let pinnedBytesPerEntry: Int = 2 << 20

    /// Makes the export a stream if the disk is full. In a fifth of the runs, all disks are nearly full during faults.
    mutating func streamIfShortOfSpace(_ id: UInt64, on node: Int) {
        let isFull = nodes[node].fullUntil > now
        guard isFull || (options.seed % 5 == 2 && !isCalm), let core = nodes[node].shell?.driver.core else { return }
        var generator = SplitMix64(seed: options.seed ^ id)
        let free = Int.random(in: isFull ? 0...16 : 16...56, using: &generator) << 20
        var gauge = SpaceGauge(headroomBytes: 0)
        _ = gauge.report(SpaceGauge.Sample(freeBytes: free), applied: core.applied)
        let space = StreamSpace(
            allowance: StreamAllowance(gauge, yieldsToWrites: false), gauge: gauge, initialFreeBytes: free,
            initialIndex: core.applied)
        note(node, "streams export \(id) with \(free >> 20) MiB free")
        report.streamedExports += 1
        after(Self.streamCheckInterval, on: node) { $0.checkStream(id, space, on: node) }
    }

    /// Does the work of `ExportDesk.closeStreams`.
    private mutating func checkStream(_ id: UInt64, _ space: StreamSpace, on node: Int) {
        guard !isHealed, nodes[node].desks.files[id] != nil, let shell = nodes[node].shell else { return }
        let applied = shell.driver.core.applied
        let pinned = (Int(applied) - Int(space.initialIndex)) * Self.pinnedBytesPerEntry
        var sample = SpaceGauge.Sample(freeBytes: max(0, space.initialFreeBytes - pinned))
        sample.isStalled = shell.driver.isDiskFull
        var space = space
        _ = space.gauge.report(sample, applied: applied)
        guard space.allowance.isExceeded(by: space.gauge) else {
            return after(Self.streamCheckInterval, on: node) { [space] in $0.checkStream(id, space, on: node) }
        }
        note(node, "closes export \(id) to free disk space")
        report.closedExports += 1
        nodes[node].desks.exports.failed(id)
        nodes[node].desks.files[id] = nil
    }
}
