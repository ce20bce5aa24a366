internal import Keyspace
internal import Logging
internal import RaftHost
internal import RaftLog

extension Node {
    /// Returns once the target leads. Without a target, it picks the most up-to-date other voter.
    func transferLeadership(to requested: ReplicaID?) async throws(KvError) {
        guard let host else { throw unavailable() }
        let replica: ReplicaStatus = host.status
        guard replica.role == .leader else { throw notLeader() }
        guard requested != id else { return }
        let active: [ReplicaID] = replica.membership.voters.filter { $0 != id && replica.live.contains($0) }
        guard let target = requested ?? active.max(by: { replica.matches[$0] ?? 0 < replica.matches[$1] ?? 0 }) else {
            throw KvError(.failedPrecondition, "the group has no other reachable voter; see `flotilla health`")
        }
        guard active.contains(target) else {
            throw KvError(
                .failedPrecondition, "node \(target) is not a reachable voter; see `flotilla group member list`")
        }
        log.info("transferring leadership to node \(target)")
        host.transferLeadership(to: target)
        guard await waitForReplica(upTo: .seconds(5), until: { $0.leader == target }) else {
            throw KvError(.unavailable, "node \(target) did not become the leader within 5 s; see `flotilla health`")
        }
    }
}
