internal import FlotillaTLS
internal import FlotillaTransfer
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
        log.notice("this node's \(cause); transferring leadership to node \(successor)")
        host?.transferLeadership(to: successor)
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
        // A target that has not yet learned of its promotion ignores the first attempt.
        for _ in 0..<2 {
            if host.status.role == .leader { host.transferLeadership(to: target) }
            if await waitForReplica(upTo: 2_500, until: { $0.leader == target }) { return }
        }
        throw KvError(.unavailable, "node \(target) did not become the leader within 5 s; see `flotilla health`")
    }
}
