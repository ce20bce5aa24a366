/// The disk space that a streamed export may cost. Its open snapshot keeps overwritten and deleted rows on the disk.
package struct StreamAllowance: Sendable {
    /// The part of the recovery space that a stream may use.
    private static let recoveryBytesMax: Int = 4 << 20

    private let initialFreeBytes: Int
    private let costBytesMax: Int

    /// - Parameters:
    ///   - freeBytes: including the reserve file.
    ///   - yieldsToWrites: the stream ends before it makes the group refuse new data.
    package init(freeBytes: Int, _ gauge: SpaceGauge, yieldsToWrites: Bool) {
        let spare = freeBytes - gauge.floorBytes - SpaceGauge.usableBytesMin
        initialFreeBytes = freeBytes
        // A disk that is full already must still be backed up.
        costBytesMax = yieldsToWrites && spare >= SpaceGauge.usableBytesMin ? spare / 4 * 3 : .max
    }

    /// - Parameter isStalled: the writer is waiting for space.
    package func isExceeded(freeBytes: Int, level: SpaceReport.Level, isStalled: Bool) -> Bool {
        isStalled || initialFreeBytes - freeBytes >= (level >= .deletesOnly ? Self.recoveryBytesMax : costBytesMax)
    }
}
