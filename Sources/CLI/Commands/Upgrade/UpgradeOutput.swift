import FlotillaClientCommands
internal import FlotillaHost
import FlotillaSharding
import Keyspace

/// The output of `flotilla upgrade status` and `finalize`.
struct UpgradeOutput: Encodable {
    enum State: String, Encodable {
        /// A node is old or unreachable, and finalization has not started.
        case blocked
        case ready
        case finalizing
        case finalized
    }

    struct Node: Encodable {
        var groupId: GroupID
        var address: String
        var reachable: Bool
        var build: String?
        var oldestVersion: ClusterVersion?
        var newestVersion: ClusterVersion?
        var activeVersion: ClusterVersion?
        var preparedVersion: ClusterVersion?
        var condition: String?
    }

    private static let protections: KeyValuePairs<ClusterFeature, String> = [
        .consistencyChecks: "consistency checks and repair of shards",
        .quorumConfirmation: "quorum confirmation of migrations, snapshots and backups",
        .timeBounds: "TTL bounds across migrations and past clock errors",
        .uniqueKeyVersions: "unique key versions after forced commands",
        .absenceGuards: "WATCH on absent keys",
        .largeResults: "results above 1 KiB for retried string commands and transactions",
        .scriptConfirmation: "quorum confirmation of scripts",
        .requestBudgets: "work limits for expiry and repeated scans",
        .scriptTimes: "scripts that commit while many keys expire",
        .writeAllowances: "exact admission of writes on a nearly full disk",
        .shardClockRestarts: "timely expiry in shards that migrated while clocks disagreed",
        .placementBySize: "placement of shards by size and free disk space",
        .fairWatches: "watches that other clients cannot end or crowd out",
        .renewals: "lock renewals that keep the key's version",
        .forkRecords: "a check for lost writes before a replica is deleted",
        .reservedSessions: "sessions for Redis writes that other clients cannot use up",
    ]

    var state: State
    var activeVersion: ClusterVersion
    var targetVersion: ClusterVersion
    /// The protections that start at finalization.
    var inactiveProtections: [String]
    var nodes: [Node]

    init(_ survey: ClusterSurvey) {
        let upgrade: UpgradeSurvey = survey.upgrade
        state =
            switch upgrade.next {
            case _ where upgrade.isFinalized: .finalized
            case _ where upgrade.hasStarted: .finalizing
            case .blocked: .blocked
            default: .ready
            }
        activeVersion = upgrade.active
        targetVersion = upgrade.target
        inactiveProtections = Self.protections.filter { !upgrade.active.supports($0.key) }.map { $0.value }
        nodes = upgrade.nodes.map { node in
            Node(
                groupId: node.gid, address: node.address, reachable: node.versions != nil, build: node.versions?.build,
                oldestVersion: node.versions?.supported.lowerBound, newestVersion: node.versions?.supported.upperBound,
                activeVersion: node.versions?.active, preparedVersion: node.versions?.prepared,
                condition: survey.statuses[node.address]?.problem)
        }
    }

    var summary: String {
        switch state {
        case .finalized: "cluster version \(activeVersion) is finalized"
        case .finalizing:
            "finalization of cluster version \(targetVersion) is incomplete; run `flotilla upgrade finalize` to resume"
        case .ready:
            "cluster version \(activeVersion); finalization is pending: `flotilla upgrade finalize` activates version "
                + "\(targetVersion) and ends rollback"
        case .blocked:
            "cluster version \(activeVersion); finalization is pending until every node is reachable and supports "
                + "version \(targetVersion)"
        }
    }

    var table: String {
        tableText(
            ["GROUP", "ADDRESS", "BUILD", "OLDEST", "NEWEST", "ACTIVE", "PREPARED", "CONDITION"],
            nodes.map { node in
                let group: String = node.groupId == .controller ? "controller" : "\(node.groupId)"
                let versions: [String] = [
                    node.oldestVersion, node.newestVersion, node.activeVersion, node.preparedVersion,
                ].map { $0?.description ?? "-" }
                let condition: String = node.reachable ? node.condition ?? "" : "unreachable"
                return [group, node.address, node.build ?? "-"] + versions + [condition]
            })
    }
}
