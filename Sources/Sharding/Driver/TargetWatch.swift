internal import Keyspace
internal import RaftLog

/// Whether the groups that are to have shards of this one have a leader. One that has had none for too long brings nothing
/// home: what isn't frozen for it stays.
struct TargetWatch: Sendable {
    private static let interval: Milliseconds = 5_000

    /// `nil`: they are waited for without end.
    var patience: Milliseconds?
    private var silentSince: [GroupID: Milliseconds] = [:]
    private var lookAt: Milliseconds = 0

    init(patience: Milliseconds?) { self.patience = patience }

    /// When `next` has somebody to name.
    var wakeAt: Milliseconds? { patience == nil ? nil : lookAt }

    /// Whose leaders are to be looked for now.
    mutating func next(among targets: Set<GroupID>, now: Milliseconds) -> [GroupID] {
        guard let patience, now >= lookAt else { return [] }
        lookAt = now + min(Self.interval, max(1, patience / 4))
        silentSince = silentSince.filter { targets.contains($0.key) }
        return targets.sorted()
    }

    mutating func handle(hasLeader: Bool, _ gid: GroupID, now: Milliseconds) {
        silentSince[gid] = hasLeader ? nil : silentSince[gid] ?? now
    }

    func isGivenUp(_ gid: GroupID, now: Milliseconds) -> Bool {
        guard let patience, let since = silentSince[gid] else { return false }
        return now >= since + patience
    }
}
