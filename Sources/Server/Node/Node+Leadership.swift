internal import FlotillaTLS
internal import Keyspace
internal import Logging
internal import RaftHost
internal import RaftLog

extension Node {
    /// This node would give leadership up again.
    var declinesLeadership: Bool { alarms[.invalidCertificate] != nil || alarms[.damagedShard] != nil }

    func checkCertificate() { alarms[.invalidCertificate] = options.tls?.certificates.expiryProblem }

    /// A leader with an expired certificate or a full disk gives way to a voter that can serve more, if there is one.
    func transferLeadershipIfUnfit() async {
        let isExpired = alarms[.invalidCertificate] != nil
        guard isExpired || space.isShort, let successor = await fitSuccessor(needsSpace: !isExpired) else { return }
        let cause = isExpired ? "certificate is no longer valid" : "disk is full"
        log.info("this node's \(cause); transferring leadership to node \(successor)")
        host?.transferLeadership(to: successor)
    }

    /// A voter that would keep leadership. Returns `nil` if there is none, or if this node does not lead.
    ///
    /// It asks over the connections of the peer probe, since an expired certificate opens no new ones.
    func fitSuccessor(needsSpace: Bool) async -> ReplicaID? {
        guard let replica = host?.status, replica.role == .leader else { return nil }
        let candidates = RoomSuccessor.candidates(
            for: id, in: replica.membership, live: replica.live, matches: replica.matches)
        let successor = await RoomSuccessor.first(among: candidates) { member in
            guard let found = await identify(address(of: member)), found.id == member.id else { return false }
            return !found.declinesLeadership && found.blockedAt == 0 && !(needsSpace && found.isShortOfSpace)
        }
        return successor?.id
    }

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
                .failedPrecondition, "node \(target) is not a reachable voter; see `flotilla health`")
        }
        log.info("transferring leadership to node \(target)")
        host.transferLeadership(to: target)
        guard await waitForReplica(upTo: .seconds(5), until: { $0.leader == target }) else {
            throw KvError(.unavailable, "node \(target) did not become the leader within 5 s; see `flotilla health`")
        }
    }
}
