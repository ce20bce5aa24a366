internal import FlotillaRESP
internal import Keyspace
internal import RaftHost
internal import RaftLog

/// The node's role for `ROLE`, `INFO` and `HELLO`.
extension RedisDesk {
    /// A node that forwards accepts writes, so its clients must take it for a master.
    var isReplica: Bool { !isProxy && !group.isLeader }

    func replication(listsFollowers: Bool) async -> NodeInfo.Replication {
        var replication: NodeInfo.Replication = NodeInfo.Replication()
        replication.isReplica = isReplica
        guard let status = group.node.host?.status else { return replication }
        (replication.offset, replication.followerCount) = (status.applied, max(0, status.membership.members.count - 1))
        if replication.isReplica {
            replication.leader = await directory.find(group.node.leaderAddress)
        } else if listsFollowers, !isProxy {
            for member in status.membership.members where member.id != status.id && status.live.contains(member.id) {
                guard let address = await directory.find(member.address) else { continue }
                replication.followers.append((address, status.matches[member.id] ?? 0))
            }
        }
        return replication
    }
}
