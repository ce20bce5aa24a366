/// The disk space that a streamed export may cost. Its open snapshot keeps overwritten and deleted rows on the disk.
package struct StreamAllowance: Sendable {
    /// The part of the recovery space that a stream may use.
    private static let recoveryBytesMax: Int = 4 << 20

    private let initialFreeBytes: Int
    private let usableBytesMin: Int
    private let toleratedStall: Int?

    /// - Parameters:
    ///   - yieldsToWrites: the stream ends before it makes the group refuse new data.
    ///   - isRebuild: a stall that precedes the stream does not end it. The group may need the receiver for its quorum.
    package init(_ gauge: SpaceGauge, yieldsToWrites: Bool, isRebuild: Bool = false) {
        toleratedStall = isRebuild && gauge.isStalled ? gauge.stallCount : nil
        let spare = gauge.usableBytes - SpaceGauge.usableBytesMin
        initialFreeBytes = gauge.freeBytes
        // A disk that is full already must still be backed up.
        let yields = yieldsToWrites && spare >= SpaceGauge.usableBytesMin
        usableBytesMin = yields ? SpaceGauge.usableBytesMin + min(spare, SpaceReport.ampleBytes) / 4 : .min
    }

    package func isExceeded(by gauge: SpaceGauge) -> Bool {
        if gauge.isStalled && gauge.stallCount != toleratedStall || gauge.usableBytes < usableBytesMin { return true }
        return gauge.level >= .deletesOnly && initialFreeBytes - gauge.freeBytes >= Self.recoveryBytesMax
    }
}
