internal import FlotillaAuth
internal import FlotillaPipeline
internal import FlotillaSharding
internal import FlotillaTransfer
internal import Keyspace
internal import RaftHost
internal import RaftLog

extension Node {
    /// The reasons why this node should get no traffic, and why the next node should not be restarted yet.
    ///
    /// A follower's own commit index says nothing about the entries that it lacks. It is ready if it applies within a
    /// second everything that the leader had committed at the start of the check.
    func readinessProblems() async -> [String] {
        if let failure { return [failure.description] }
        if work.isStopping { return ["the node is stopping"] }
        let own: NodeStatus = status
        if let problem = own.participationProblem { return [problem] }
        guard access.authorizer.isConfirmed else { return [Authorizer.unconfirmed.message] }
        let leader: NodeStatus? =
            own.role == .leader ? own : await statusCalls.status(of: own.leaderAddress, isBrief: true)
        guard let leader, leader.role == .leader, leader.gid == own.gid else { return ["the leader does not respond"] }
        if await waitForReplica(upTo: 1_000, until: { $0.applied >= leader.commitIndex }) { return [] }
        return [
            "the node is \(leader.commitIndex - min(leader.commitIndex, host?.status.applied ?? 0)) entries behind the leader"
        ]
    }
}
