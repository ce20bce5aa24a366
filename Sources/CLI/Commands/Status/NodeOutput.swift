import ArgumentParser
import Client
import FlotillaClientCommands
internal import FlotillaHost
internal import FlotillaSystem
import FoundationEssentials
internal import Keyspace

/// eRaft's names; a node that doesn't take part yet follows.
func roleName(_ role: NodeStatus.Role) -> String {
    role == .unknown ? NodeStatus.Role.follower.rawValue : role.rawValue
}

struct ShardOutput: Encodable {
    var shardId: ShardID
    var groupId: GroupID
    var state: String
    var keys: UInt64
    var keysEstimated: Bool
    var bytes: UInt64
    var epoch: UInt64
    var contentHash: String?
    var sessionHash: String?
    var appliedIndex: UInt64?
    var unreadable: Bool?

    init(_ shard: ShardStatus, of gid: GroupID, _ contents: ReplicaContents) {
        shardId = shard.shard
        groupId = gid
        state = shard.state.rawValue
        (keys, keysEstimated) = (shard.keys, shard.keysEstimated)
        bytes = shard.bytes
        epoch = shard.epoch
        contentHash = contents.contentHash(of: shard)
        (sessionHash, appliedIndex) = (shard.exact?.sessionHash, shard.exact?.appliedIndex)
        unreadable = shard.isUnreadable ? true : nil
    }
}

/// A shard that comes to a node: how much of its copy is there, and, at the leader, how far the move is.
struct ArrivalOutput: Encodable {
    var shardId: ShardID
    var from: GroupID?
    var step: String?
    var sinceMs: UInt64?
    var behindBytes: UInt64?
    var copiedBytes: UInt64?
    var totalBytes: UInt64?

    init(_ shard: ShardID, _ status: NodeStatus) {
        let (arrival, transfer) = (
            status.arrivals.first { $0.shard == shard }, status.transfers.first { $0.shard == shard }
        )
        (shardId, from, step) = (shard, arrival?.from, arrival?.step.rawValue)
        (sinceMs, behindBytes) = (arrival?.sinceMs, arrival?.behindBytes)
        (copiedBytes, totalBytes) = (transfer?.copiedBytes, transfer?.totalBytes)
    }
}

struct NodeOutput: Encodable {
    var id: UInt64
    var groupId: GroupID
    var address: String
    var role: String
    var term: UInt64
    var commitIndex: UInt64
    var lastApplied: UInt64
    var storageBytes: UInt64
    var healthy: Bool
    var lastSeen: String?
    var engine: String?
    var version: String?
    var build: String?
    var clusterVersion: ClusterVersion?
    var finalizationPending: Bool?
    var alarms: [NodeStatus.Alarm]?
    var consistency: NodeStatus.Consistency?
    var config: UInt64?
    var firstIndex: UInt64?
    var lastIndex: UInt64?
    var snapshotsInstalled: UInt64?
    var snapshotsSent: UInt64?
    var condition: String?
    var conditionReason: NodeStatus.Obstacle.Reason?
    /// The time by which sessions and holds end, in Unix milliseconds.
    var logTimeMs: UInt64?
    var shards: [ShardOutput]?
    var arriving: [ArrivalOutput]?
    var rebuild: NodeStatus.Rebuild?

    init(_ node: AskedNode) { self.init(node, among: [node]) }

    /// - Parameter nodes: those whose content hashes must be comparable with this node's.
    init(_ node: AskedNode, among nodes: [AskedNode]) {
        address = node.address
        groupId = node.gid
        guard let status = node.status else {
            id = UInt64(node.number)
            role = "Offline"
            (term, commitIndex, lastApplied, storageBytes) = (0, 0, 0, 0)
            healthy = false
            return
        }
        id = status.id
        role = roleName(status.role)
        term = status.term
        commitIndex = status.commitIndex
        lastApplied = status.lastApplied
        storageBytes = status.storageBytes
        healthy = status.obstacle == nil && status.leaderID != nil
        lastSeen = node.askedAt.formatted(.iso8601)
        engine = status.engine
        version = status.version
        build = status.build
        clusterVersion = status.versions?.active
        finalizationPending = status.versions?.isFinalizationPending
        alarms = status.alarms
        if status.gid != .controller { consistency = status.consistency }
        config = status.config
        firstIndex = status.firstIndex
        lastIndex = status.lastIndex
        snapshotsInstalled = status.snapshotsInstalled
        snapshotsSent = status.snapshotsSent
        condition = status.problem ?? Self.clock(status)
        rebuild = status.rebuild
        conditionReason = status.obstacle?.reason
        logTimeMs = status.logTimeMs == 0 ? nil : status.logTimeMs
        let contents = ReplicaContents(of: status.gid, among: nodes)
        shards = status.shards.map { ShardOutput($0, of: status.gid, contents) }
        arriving = Set(status.arrivals.map(\.shard) + status.transfers.map(\.shard)).sorted().map {
            ArrivalOutput($0, status)
        }
    }
}

extension NodeOutput {
    /// It takes part, and the machine wants somebody to look at it.
    private static func clock(_ status: NodeStatus) -> String? {
        let seconds = status.clockAhead / 1000
        guard seconds != 0 else { return nil }
        return """
            its clock has jumped \(seconds > 0 ? "ahead" : "back") by \(seconds.magnitude) s; correct the system \
            time
            """
    }
}

func nodesText(_ nodes: [AskedNode]) -> String {
    let rows = nodes.map { node -> [String] in
        let output = NodeOutput(node)
        guard node.status != nil else {
            return ["\(output.id)", output.address, "Offline", "-", "-", "-", "-", "-", "-", "-", ""]
        }
        return [
            "\(output.id)", output.address, output.role, "\(output.term)", "\(output.commitIndex)",
            "\(output.lastApplied)", humanBytes(output.storageBytes), output.engine ?? "",
            "\(output.snapshotsInstalled ?? 0)", output.build ?? "",
            node.status?.rebuildText ?? output.condition
                ?? (output.finalizationPending == true ? "finalization pending: some data protections are off" : ""),
        ]
    }
    return tableText(
        ["ID", "ADDRESS", "ROLE", "TERM", "COMMIT", "APPLIED", "STORAGE", "ENGINE", "SNAPSHOTS", "BUILD", "CONDITION"],
        rows)
}
