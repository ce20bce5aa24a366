/// A log command, message or apply rule that needs a cluster version. A released feature never changes its version.
package enum ClusterFeature: CaseIterable, Sendable {
    /// Several transactions in one log entry or forwarded request.
    case commandBatches
    case followerReads
    /// Guards that fail if an absent key was written and deleted again.
    case absenceGuards
    /// Hashes, lists, sets, sorted sets, streams and bit commands.
    case collections
    case scripts
    /// Logged bounds on true time, shard clocks and padded expiries.
    case timeBounds
    case authentication
    /// Comparison and repair of replicas.
    case consistencyChecks
    /// A quorum confirms the content of each migration, snapshot and backup.
    case quorumConfirmation
    /// Key versions keep rising after a forced command or a restore.
    case uniqueKeyVersions
    /// A lost shard starts empty, and its older copies become void.
    case shardResets
    case keySamples
    /// A session keeps the result of every write, whatever its size.
    case largeResults
    /// The shard map has a priority for migrations.
    case movePriority
    /// A script is acknowledged after a quorum has applied it with the same result.
    case scriptConfirmation
    /// Apply charges all of a command's work to its transaction's budget.
    case requestBudgets
    /// Apply validates a script at the time of its run, so a key that expires meanwhile is no conflict.
    case scriptTimes
    /// One request scans several shards of a group.
    case groupScans
    /// An entry states how many bytes it may write, and apply refuses it beyond that.
    case writeAllowances
    /// Large sorted sets have rank counts, and small collections get a new ID after many deletes.
    case collectionMaintenance
    /// Several scripts in one log entry or forwarded request.
    case scriptBatches
    /// One message wakes several blocked clients, whose attempts name them.
    case wakeBatches
    /// The controller stores hosts and their replicas.
    case managedHosts
    /// Shards record the changes of watched keys.
    case watch
    /// The shard map has Redis's `notify-keyspace-events`.
    case keyspaceNotifications
    case longKeys
    /// Larger transactions, and removals that are charged only for the memory that they keep.
    case bulkCommands
    /// A shard clock that started while the voters' clocks disagreed restarts once they agree.
    case shardClockRestarts
    /// The planner migrates shards, and the registry has each group's share of the data.
    case placementBySize
    /// The replica count and the replacement delay change after `init`.
    case hostSettings
    /// Archives store their chunks compressed.
    case compressedArchives
    /// The backup schedule records the hosts' checks of its target, requested backups, and retention by age.
    case backupChecks
    /// A TTL can be lengthened without a new key version or an event.
    case renewals
    /// A put returns the key's version, and its session keeps that for a retry.
    case putVersions
    /// Interests have an owner and can be released, and each one loses its history separately.
    case fairWatches
    /// The registry has each group's fork points, and each host's diverged directories.
    case forkRecords
    /// A shard whose clients have used up its sessions still accepts those of the nodes.
    case reservedSessions
    /// Unions and intersections of sorted sets combine scores in Redis's order, and treat 0 × ∞ as it does.
    case scoreAggregation
    /// The registry has the operator's minimum number of shard groups.
    case groupMinimum
    /// The schedule can archive the log, and a flush is logged as such on every path.
    case continuousBackups
    /// Maintenance writes no key sample into a shard without keys, which some replicas store as no family at all.
    case emptyShards

    /// The cluster version that introduced the feature.
    package var version: ClusterVersion {
        switch self {
        case .commandBatches, .followerReads, .absenceGuards, .collections, .scripts, .timeBounds, .authentication,
            .consistencyChecks, .quorumConfirmation, .uniqueKeyVersions, .shardResets, .keySamples:
            .v3
        case .groupScans, .movePriority, .managedHosts, .watch, .longKeys, .bulkCommands: .v4
        case .largeResults, .scriptConfirmation, .requestBudgets, .scriptTimes, .writeAllowances: .v4
        case .collectionMaintenance, .scriptBatches, .wakeBatches, .keyspaceNotifications: .v4
        case .shardClockRestarts, .placementBySize, .hostSettings, .compressedArchives, .backupChecks: .v5
        case .renewals, .putVersions, .fairWatches: .v5
        case .forkRecords, .reservedSessions, .scoreAggregation, .groupMinimum, .continuousBackups, .emptyShards: .v6
        }
    }

    /// The subject of the error "… needs cluster version N".
    package var name: String {
        switch self {
        case .commandBatches: "a command batch"
        case .followerReads: "a follower read"
        case .absenceGuards: "WATCH on absent keys"
        case .collections: "a collection or bit command"
        case .scripts: "a script"
        case .timeBounds: "a TTL with time bounds"
        case .authentication: "authentication"
        case .consistencyChecks: "the consistency check"
        case .quorumConfirmation: "quorum confirmation"
        case .uniqueKeyVersions: "keeping key versions unique"
        case .shardResets: "resetting a shard"
        case .keySamples: "key sampling"
        case .movePriority: "a migration priority"
        case .largeResults: "keeping large results"
        case .scriptConfirmation: "confirming a script's result"
        case .requestBudgets: "a request budget"
        case .groupScans: "a scan of several shards"
        case .scriptTimes: "a script's own time"
        case .writeAllowances: "a write allowance"
        case .collectionMaintenance: "counting ranks"
        case .scriptBatches: "a script batch"
        case .wakeBatches: "waking several clients"
        case .managedHosts: "a managed host"
        case .watch: "a watch"
        case .keyspaceNotifications: NotificationFlags.settingName
        case .longKeys: "a key of more than \(Limits.shortKeyBytesMax) bytes"
        case .bulkCommands: "a transaction of more than \(Limits.smallTransactionStepsMax) steps or keys"
        case .shardClockRestarts: "restarting a shard's clock"
        case .placementBySize: "placement by size"
        case .hostSettings: "changing the cluster's settings"
        case .compressedArchives: "a compressed backup"
        case .backupChecks: "this change of the backup schedule"
        case .renewals: "a renewal"
        case .putVersions: "the version of a put"
        case .fairWatches: "releasing a watched key"
        case .forkRecords: "recording fork points"
        case .reservedSessions: "reserving sessions for hosts"
        case .scoreAggregation: "combining scores as Redis does"
        case .groupMinimum: "setting the number of groups"
        case .continuousBackups: "archiving the log"
        case .emptyShards: "skipping empty shards"
        }
    }
}

extension ClusterVersion {
    package func supports(_ feature: ClusterFeature) -> Bool { self >= feature.version }
}
