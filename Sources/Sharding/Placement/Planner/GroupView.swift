internal import Keyspace

/// A group's membership according to a leader whose term a quorum has just confirmed.
struct GroupView: Sendable {
    struct Member: Sendable {
        let id: UInt64
        let address: String
        let isVoter: Bool
        /// It responds to the leader.
        let isActive: Bool
        /// An active voter that has caught up and has no alarm.
        let isHealthy: Bool
        /// It is short of disk space and has not caught up.
        let isStalled: Bool
    }

    let leader: NodeStatus
    let members: [Member]
    /// A member that has applied this index has caught up.
    let requiredIndex: UInt64

    /// - Parameter requiredIndex: the commit index of the previous survey. Under load, no follower has the current one.
    init?(_ statuses: [NodeStatus], requiredIndex: UInt64?) {
        guard let leader = statuses.leader else { return nil }
        func status(of member: NodeStatus.Member) -> NodeStatus? {
            statuses.first { $0.id == member.id && $0.term == leader.term }
        }
        let voters = leader.members.filter(\.isVoter)
        guard 2 * voters.count(where: { status(of: $0) != nil }) > voters.count else { return nil }
        self.leader = leader
        let required = requiredIndex ?? leader.commitIndex
        self.requiredIndex = required
        members = leader.members.map { member in
            let isReady = status(of: member).map {
                $0.takesPart && $0.alarms.isEmpty && $0.lastApplied >= required
            }
            return Member(
                id: member.id, address: member.address, isVoter: member.isVoter, isActive: !member.isInactive,
                isHealthy: member.isVoter && !member.isInactive && isReady == true,
                isStalled: status(of: member).map { $0.isShortOfSpace && $0.lastApplied < required } == true)
        }
    }

    var hasSoleVoter: Bool { members.count(where: \.isVoter) == 1 }

    subscript(id: UInt64) -> Member? { members.first { $0.id == id } }

    /// A removed or stalled replica finishes no check, so its mismatch alarm would outlast the dispute.
    func ignoresAlarm(of id: UInt64) -> Bool {
        guard let member = self[id] else { return true }
        return member.isStalled && 2 * members.count(where: \.isHealthy) > members.count { $0.isVoter && $0.id != id }
    }

    func healthy(_ replicas: [ManagedReplica]) -> [ManagedReplica] {
        replicas.filter { self[$0.id]?.isHealthy == true }
    }
}
