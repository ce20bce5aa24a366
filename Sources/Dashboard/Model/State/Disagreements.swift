internal import Keyspace

/// Tracks which replicas disagree, from the nodes' alarms and the dashboard's own content checks.
struct Disagreements: Sendable {
    private struct Finding: Sendable {
        let gid: GroupID
        /// Each node's repair count at the last observation, by address.
        var repairs: [String: UInt64]
    }

    private var findings: [ShardID: Finding] = [:]

    /// The first shard of each group that has failed its content check.
    var shardsByGroup: [GroupID: ShardID] { Dictionary(findings.map { ($1.gid, $0) }, uniquingKeysWith: min) }

    mutating func record(_ check: Answer.Content, in group: GroupState) {
        if check.verdict == .differ {
            findings[check.shardId] = Finding(gid: group.gid, repairs: Self.repairs(in: group))
        } else if check.verdict == .agree, check.replicas.allSatisfy({ $0.error == nil }) {
            findings[check.shardId] = nil
        }
    }

    /// Drops a finding when its shard has migrated or its group has repaired a replica.
    mutating func update(groups: [GroupState], map: ShardMap?) {
        for (shard, finding) in findings {
            guard map?.row(shard)?.gid == finding.gid, let group = groups.first(where: { $0.gid == finding.gid }),
                case let repairs = Self.repairs(in: group),
                repairs.allSatisfy({ $0.value <= finding.repairs[$0.key, default: .max] })
            else {
                findings[shard] = nil
                continue
            }
            findings[shard]?.repairs = repairs
        }
    }

    /// Why the node's data is in doubt. Until the damaged copy is identified, this applies to the whole group.
    func reason(for node: NodeTrack, in group: GroupState) -> String? {
        if let alarm = node.report?.alarms.first(where: { $0.kind == .damagedShard }) { return alarm.message.clipped }
        let alarms = group.nodes.filter(\.answers).flatMap { $0.report?.alarms ?? [] }
        if let alarm = alarms.first(where: { $0.kind == .shardMismatch || $0.kind == .controllerMismatch }) {
            return alarm.message.clipped
        }
        return shardsByGroup[group.gid].map {
            "the replicas of shard \($0) differed in its last content check; "
                + "run `flotilla group check --gid \(group.gid)`, then check the shard again"
        }
    }

    private static func repairs(in group: GroupState) -> [String: UInt64] {
        group.nodes.reduce(into: [:]) { $0[$1.address] = $1.report?.consistency.repairs }
    }
}
