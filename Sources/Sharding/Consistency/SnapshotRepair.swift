public import Engines
internal import Keyspace
public import RaftLog

/// The repair of a replica whose apply has reached unreadable rows.
///
///     apply fails ─> roll back, quarantine the shard, pause ─> install a snapshot ─> remove the quarantines
///
/// A `RepairOrder` cannot help, because apply would never reach its checkpoint. The replica appends and votes throughout.
package struct SnapshotRepair: Sendable {
    /// The value of `ReplicaDriver.waitsFor` while the repair is needed.
    package static let waitName: String = "a snapshot that replaces the damaged rows"

    /// The scopes to set aside before the snapshot, and to release after it.
    package let quarantined: [(key: CheckScope, value: ReplicaMarks.Quarantine)]
    private let snapshotsBefore: UInt64

    /// - Parameter snapshotsInstalled: the replica's count, read after the marks.
    package init(_ marks: ReplicaMarks, snapshotsInstalled: UInt64) {
        quarantined = marks.quarantined.sorted { $0.key < $1.key }
        snapshotsBefore = snapshotsInstalled
    }

    /// The members to ask, in order. The leader comes first, because it keeps the log that follows its snapshot.
    package static func donors(for own: ReplicaID, in membership: Membership, leader: ReplicaID?) -> [Member] {
        let others = membership.members.filter { $0.id != own }
        return others.filter { $0.id == leader } + others.filter { $0.id != leader }
    }

    /// Any later snapshot has replaced all quarantined rows. The driver may also discard a snapshot that it was given.
    package func isComplete(snapshotsInstalled: UInt64) -> Bool { snapshotsInstalled > snapshotsBefore }
}

extension GroupMachine {
    public mutating func didFindDamage(inFamily name: String, at index: LogIndex, in context: inout ApplyContext)
        throws(EngineError)
    {
        // No confirmed snapshot would arrive in an offline tool, in a group of one, or under an older version.
        guard context.takesCheckpoints, context.membership.members.count > 1, version.supports(.consistencyChecks),
            let scope = CheckScope(name: name)
                ?? shards.keys.map(CheckScope.shard).first(where: { $0.families.contains(name) })
        else { return }
        let mark = ReplicaMarks.quarantineName(scope)
        if try context.staged(mark) == nil { context.stage(mark, ReplicaMarks.Quarantine(index: index).row) }
        context.wait(forStaged: SnapshotRepair.waitName)
    }
}
