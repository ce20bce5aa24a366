package import Keyspace

extension NodeStatus {
    /// Why the node does not count toward its group's quorum, by its own state.
    package var participationProblem: String? {
        if let obstacle { return obstacle.sentence }
        if let alarm = alarms.first(where: { $0.kind == .invalidCertificate }) { return alarm.message }
        if leaderID == nil { return "the node knows no leader" }
        return role == .learner ? "the node has no vote yet" : nil
    }
}

/// Judges one Raft group by its members' statuses.
package struct GroupHealth: Sendable {
    package struct Member: Sendable {
        package let address: String
        /// `nil` if the node did not respond.
        package let status: NodeStatus?
        /// Why the TLS handshake or the authorization failed.
        let refusal: String?

        package init(address: String, status: NodeStatus?, refusal: String? = nil) {
            self.address = address
            self.status = status
            self.refusal = refusal
        }
    }

    package enum Unreadiness: Sendable, Equatable {
        case refusesConnection(reason: String)
        case unreachable
        case notParticipating(reason: String)
        case noLeader
        case cutOffFromLeader
        case behind(entries: UInt64)
    }

    package let gid: GroupID
    package let members: [Member]
    /// The member that leads in the highest term.
    package let leader: Member?
    private let requiredIndex: UInt64

    /// - Parameter earlier: a previous sample. A member that has applied its commit index counts as caught up, since
    ///   under load no member has applied the current one.
    package init(gid: GroupID, members: [Member], earlier: GroupHealth? = nil) {
        self.gid = gid
        self.members = members
        leader = members.filter { $0.status?.role == .leader }.max { $0.status?.term ?? 0 < $1.status?.term ?? 0 }
        requiredIndex = (earlier?.leader ?? leader)?.status?.commitIndex ?? 0
    }

    package var name: String { gid == .controller ? "controller" : "group \(gid)" }
    package var readyMembers: [Member] { members.filter { unreadiness(of: $0) == nil } }

    package func unreadiness(of member: Member) -> Unreadiness? {
        if let refusal = member.refusal { return .refusesConnection(reason: refusal) }
        guard let status = member.status else { return .unreachable }
        if let text = status.participationProblem { return .notParticipating(reason: text) }
        guard let leader = leader?.status else { return .noLeader }
        if leader.members.contains(where: { $0.id == status.id && $0.isInactive }) { return .cutOffFromLeader }
        return status.lastApplied < requiredIndex ? .behind(entries: requiredIndex - status.lastApplied) : nil
    }

    /// Why a member must keep running; `nil` if it is safe to stop. The others must be a quorum of ready voters with free
    /// disk space.
    package func refusalToStop(_ address: String) -> String? {
        if let refusal = members.first(where: { $0.address == address })?.refusal {
            return "it may not restart with its current files: \(refusal)"
        }
        guard let leader = leader?.status else { return "\(name) has no leader" }
        let quorum: Int = leader.members.count { $0.isVoter } / 2 + 1
        let remaining: Int = readyMembers.count { $0.address != address && $0.status?.isShortOfSpace == false }
        return remaining >= quorum ? nil : "\(name) needs \(quorum) ready nodes and would have \(remaining)"
    }
}
