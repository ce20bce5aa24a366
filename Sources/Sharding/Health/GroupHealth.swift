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

    package struct Problem: Sendable, Equatable, Encodable {
        package let subject: String
        package let problem: String
        package let remedy: String

        package init(_ subject: String, _ problem: String, remedy: String) {
            (self.subject, self.problem, self.remedy) = (subject, problem, remedy)
        }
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
    package var readyMembers: [Member] { members.filter { readinessProblem(of: $0) == nil } }

    private func readinessProblem(of member: Member) -> Problem? {
        func problem(_ text: String, _ remedy: String) -> Problem {
            Problem("\(member.address) (\(name))", text, remedy: remedy)
        }
        if let refusal = member.refusal { return problem("no secure connection", refusal) }
        guard let status = member.status else {
            return problem("unreachable", "start the node, or replace it with `flotilla group member replace`")
        }
        if let text = status.participationProblem { return problem(text, "if this persists, read the node's log") }
        guard let leader = leader?.status else { return problem("its leader is unreachable", "wait for the election") }
        if leader.members.contains(where: { $0.id == status.id && $0.isInactive }) {
            return problem("the leader cannot reach it", "check the network and the firewall between the nodes")
        }
        guard status.lastApplied < requiredIndex else { return nil }
        return problem(
            "\(requiredIndex - status.lastApplied) entries behind the leader",
            "wait for it to catch up; if it does not, check its disk")
    }

    package var problems: [Problem] {
        var problems: [Problem] =
            leader == nil
            ? [
                Problem(
                    name, "no leader",
                    remedy: "start a majority of its nodes; if they are lost, see `flotilla group recover`")
            ] : []
        for member in members {
            if let problem = readinessProblem(of: member) { problems.append(problem) }
            guard let status = member.status else { continue }
            func add(_ text: String, _ remedy: String) {
                problems.append(Problem("\(member.address) (\(name))", text, remedy: remedy))
            }
            for alarm in status.alarms { add("alarm \(alarm.kind.rawValue)", alarm.message) }
            if status.isShortOfSpace { add("the disk is nearly full", "free disk space") }
            if status.isControllerUnreachable {
                add("it cannot reach the controller", "check the network and its --controllers")
            }
            if status.clockAhead.magnitude >= 1_000 {
                add("its clock has jumped by \(status.clockAhead / 1_000) s", "correct the system time")
            }
        }
        return problems
    }

    /// Risks that do not affect service yet.
    package var warnings: [Problem] {
        var warnings = members.compactMap { member in
            member.status?.certificateWarning.map {
                Problem("\(member.address) (\(name))", $0, remedy: "replace the file; the node reloads it within 1 s")
            }
        }
        if leader?.status?.members.count(where: \.isVoter) == 1 {
            warnings.append(
                Problem(
                    name, "it has only one voter, and tolerates no failure",
                    remedy: "add two nodes with `flotilla group member add`"))
        }
        return warnings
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
