internal import Keyspace

/// A voter that responds to its leader, but stays behind its group without progress.
struct ReplicaStall: Sendable {
    /// A replica with one of these has stopped applying on purpose.
    private static let pauses: Set<NodeStatus.Alarm.Kind> = [.unsupportedEntry, .damagedShard]

    let since: UInt64
    private let progress: [UInt64]

    /// Fails unless the voter is behind.
    ///
    /// - Parameter status: `nil` if only its leader reaches it.
    init?(of id: UInt64, _ status: NodeStatus?, in view: GroupView, after previous: ReplicaStall?, now: UInt64) {
        guard let member = view.leader.members.first(where: { $0.id == id }), member.isVoter, !member.isInactive,
            status?.lastApplied ?? member.matchIndex < view.requiredIndex, status?.isShortOfSpace != true,
            status?.alarms.contains(where: { Self.pauses.contains($0.kind) }) != true
        else { return nil }
        // Loading a snapshot changes only the size of the engine's files, and a compaction only the free space.
        var progress = [member.matchIndex]
        if let status {
            progress = [status.lastApplied, status.transferredBytes, status.storageBytes, status.reusableBytes]
            if status.isCompacting { progress.append(status.storageFree) }
        }
        since = previous.flatMap { $0.progress == progress ? $0.since : nil } ?? now
        self.progress = progress
    }
}
