internal import FlotillaPlacement
internal import Keyspace
internal import RaftLog

/// The state of the scenarios with managed hosts.
final class ManagedHosts {
    /// A machine that runs `flotilla start`.
    final class Machine {
        /// Its identity.
        var report: HostReport
        var registry: HostRegistry?
        /// By node.
        var supervision: [Int: ReplicaSupervision] = [:]
        /// Nodes that ask for a planned restart.
        var restarts: Set<Int> = []
        var backups: SimulatedBackupRunner?
        var smallDisk: SmallDisk?
        var sizedDisk: SizedDisk?
        var downUntil: UInt64 = 0
        /// Until then, it runs its replicas and does not report.
        var silentUntil: UInt64 = 0
        /// The names of its directories that are set aside.
        var oldDirectories: Set<String> = []
        var isFlapping: Bool = false
        var isDestroyed: Bool = false

        init(_ report: HostReport) { self.report = report }
    }

    struct Planner {
        let life: UInt64
        let term: Term
        var planner: ReplicaPlanner
        /// For each group, the process that runs its consistency check.
        var checking: [GroupID: (node: Int, life: UInt64)] = [:]
    }

    static let replicas: Int = 3

    var machines: [Machine] = []
    /// A stored document is an index into this list.
    var documents: [HostRegistry] = []
    /// The newest registry that a controller has read.
    var registry: HostRegistry = HostRegistry(id: "simulated", settings: HostRegistry.Settings())
    /// By controller node.
    var planners: [Int: Planner] = [:]
    /// The operator repeats each until the registry has it.
    var changes: [HostChange] = []
    /// The incarnation with which each node's directory was created.
    var directories: [Int: Incarnation] = [:]
    /// By node. `converts` holds until the directory has the new engine.
    var conversions: [Int: (state: ConversionState, converts: Bool)] = [:]
    /// Whether each stored backup is complete, by its number.
    var backupFiles: [UInt64: Bool] = [:]
    /// The groups in which `markPeerUnverified` has marked a replica.
    var markedGroups: Set<GroupID> = []
    /// Nodes whose disks were replaced by older copies, and those of them that have noticed it.
    var restored: Set<Int> = []
    var outdated: Set<Int> = []
    /// The nodes that took part in a history which their group has lost.
    var forked: Set<Int> = []
    /// The applied index of those that have the only copy of some writes, until the operator deletes it.
    var lostWrites: [Int: LogIndex] = [:]
    /// The new directory names of those that have noticed it.
    var diverged: [Int: String] = [:]
    var missingFromMap: (gid: GroupID, until: UInt64)?
    /// Nodes whose hosts are destroyed.
    var destroyed: Set<Int> = []
    /// When the operator first saw each problem, or last acted on it.
    var problemsSince: [String: UInt64] = [:]
    var vanishedBackups: Set<UInt64> = []
    /// The orchestrator waits until then.
    var restoringUntil: UInt64 = 0
    /// The nodes that a forced recovery has excluded.
    var setAside: Set<Int> = []
    /// Nodes that the recovered controller has never known. It may assign their IDs again.
    var forgotten: Set<Int> = []
    /// Recovered groups that have not had all their voters since.
    var regrowing: Set<GroupID> = []
    /// The number of voters that each group has reached and must keep.
    var votersMin: [GroupID: Int] = [:]
    /// Nominal sizes. A shard without one is empty.
    var shardBytes: [ShardID: UInt64] = [:]
    var moved: AddressChanges = AddressChanges()
    var hasStepsLeft: Bool = false
    /// When a replica or a shard was last being copied.
    var busyAt: UInt64 = 0
    /// The run ends by then, even if placement still advances.
    var endMax: UInt64 = 0
    var health: ClusterHealth?
    var deleted: Set<Int> = []
    /// The result of each group's first `entries` committed entries.
    var memberships: [GroupID: (entries: Int, membership: Membership)] = [:]
    var activities: [HostOverview.Activity] = []

    /// Production's timeouts, scaled like the election timeout.
    var timing: ReplicaPlanner.Timing {
        var timing = ReplicaPlanner.Timing()
        (timing.hostTimeout, timing.settleTime, timing.joinTimeout, timing.backoff) = (800, 800, 4_000, 200...2_000)
        (timing.balanceInterval, timing.coolDown, timing.checkValidity) = (1_500, 3_000, 4_000)
        return timing
    }
}
