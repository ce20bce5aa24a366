package import Keyspace

/// What `init --from` needs to know about a backup.
package struct BackupSummary: Sendable, Equatable, Codable {
    package let location: BackupLocation
    /// Identifies the contents.
    package let seal: String
    package let createdAt: UInt64
    package let shards: Int
    /// Includes the controller.
    package let groups: [GroupID]
    package var needsTLS: Bool = false
    /// Set only if the backup is known to be inconsistent.
    package var warning: String?
    /// `nil` if the cluster had no managed hosts.
    package var settings: HostRegistry.Settings?
    package var schedule: BackupSchedule.Settings?

    package init(location: BackupLocation, seal: String, createdAt: UInt64, shards: Int, groups: [GroupID]) {
        (self.location, self.seal, self.createdAt, self.shards, self.groups) = (
            location, seal, createdAt, shards, groups
        )
    }
}

/// The input from which every host computes the same restored cluster. It never changes.
package struct RestoreSource: Sendable, Equatable, Codable {
    package let location: BackupLocation
    package let seal: String
    package let createdAt: UInt64
    /// The first replica of each group. The planner may have replaced some before a slow host begins.
    package let replicas: [ManagedReplica]
    package var warning: String?
}

extension HostRegistry {
    /// Gives each group of the backup one replica on a host that can read it. The registry must have no groups yet.
    package mutating func restore(_ summary: BackupSummary, on readers: [HostID], now: UInt64) throws(KvError) {
        var replicas: [ManagedReplica] = []
        for (index, gid) in summary.groups.sorted().enumerated() {
            guard !readers.isEmpty, let replica = assign(gid, to: readers[index % readers.count], as: .restoring) else {
                throw KvError(
                    .failedPrecondition,
                    """
                    the backup needs \(summary.groups.count) replicas, and a host runs at most \
                    \(ManagedHost.replicasMax); make it readable on more hosts
                    """)
            }
            replicas.append(replica)
            // An operator may have chosen an ID so high that no others could follow it.
            if gid.rawValue < UInt32.max { nextGroupID = max(nextGroupID, gid.rawValue + 1) }
        }
        settings.shards = summary.shards
        restoreSource = RestoreSource(
            location: summary.location, seal: summary.seal, createdAt: summary.createdAt, replicas: replicas,
            warning: summary.warning)
        backup = summary.schedule.map { BackupSchedule($0, createdAt: now) }
        backup?.isPaused = true
    }
}
