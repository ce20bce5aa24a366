internal import FlotillaSharding
internal import RaftHost
internal import RaftLog

/// A replica with an unverified snapshot keeps all members from compacting their logs. The member that can verify the
/// snapshot then catches up from the log, and its independent copy is not overwritten by another snapshot.
extension Node {
    private static var logHoldTime: Milliseconds { 5_000 }

    func holdLog() { host?.holdLog(for: Self.logHoldTime) }

    /// Call it about once a second.
    func holdLogsIfUnverified() async {
        guard integrity.marks.unverifiedAt != nil else { return }
        await holdLogs()
    }

    func holdLogs() async {
        holdLog()
        _ = await fellows.concurrentMap { [self] in await consistencyCalls.holdLog(of: party, at: address(of: $0)) }
    }
}
