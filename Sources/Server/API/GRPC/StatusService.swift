internal import FlotillaAuth
internal import GRPCCore
internal import Keyspace
internal import RaftLog
internal import Wire

/// The Status service: what a node says of itself, and changes of its group's membership.
struct StatusService<Machine: StateMachine>: Flotilla_V1_Status.SimpleServiceProtocol {
    let node: Node<Machine>
    /// Adds what only this kind of node knows. Blocks.
    let complete: @Sendable (_ status: inout NodeStatus, _ isExact: Bool, _ exactShards: Set<ShardID>) throws -> Void

    func node(request: Flotilla_V1_NodeStatusRequest, context: ServerContext) async throws -> Flotilla_V1_NodeStatus {
        var response = try await report(for: request).wire
        if request.checkRestart {
            response.restartProblem = try await offload { [node] in node.restartProblem() ?? "" }
        }
        return response
    }

    private func report(for request: Flotilla_V1_NodeStatusRequest) async throws -> NodeStatus {
        if request.brief { return node.status }
        var report: NodeStatus = try await status(
            isExact: request.exact, exactShards: Set(request.exactShards.map { ShardID($0) }))
        let rights: Rights = try node.access.authorizer.rights(of: RoutedCall.principal)
        report.hotKeys.removeAll { !rights.canRead($0.key) }
        return report
    }

    func status(isExact: Bool = false, exactShards: Set<ShardID> = []) async throws -> NodeStatus {
        let replica = node.status
        guard node.host != nil else { return replica }
        let complete = complete
        return try await offload {
            var status = replica
            try complete(&status, isExact, exactShards)
            return status
        }
    }

    func members(
        request: Flotilla_V1_MembersRequest, context: ServerContext
    ) async throws -> Flotilla_V1_MembersResponse {
        var members = try node.members().wire
        members.gid = node.options.gid.rawValue
        return members
    }

    func transferLeader(request: Flotilla_V1_TransferLeaderRequest, context: ServerContext) async throws
        -> Flotilla_V1_MembersResponse
    {
        try checkGroup(request.gid)
        try await node.transferLeadership(to: request.hasTarget ? ReplicaID(request.target) : nil)
        return try node.members().wire
    }

    func changeMembers(
        request: Flotilla_V1_ChangeMembersRequest, context: ServerContext
    ) async throws -> Flotilla_V1_MembersResponse {
        guard let change = MemberChange(request) else {
            throw KvError(.invalidArgument, "the request names no change")
        }
        if request.hasGid { try checkGroup(request.gid) }
        return try await node.change(change).wire
    }

    func compact(request: Flotilla_V1_CompactionRequest, context: ServerContext) async throws
        -> Flotilla_V1_CompactionStatus
    {
        try checkGroup(request.gid)
        node.startCompaction()
        return node.compactionStatus.wire
    }

    func getCompaction(request: Flotilla_V1_CompactionRequest, context: ServerContext) async throws
        -> Flotilla_V1_CompactionStatus
    {
        try checkGroup(request.gid)
        return node.compactionStatus.wire
    }

    private func checkGroup(_ gid: UInt64) throws(KvError) {
        guard gid == node.options.gid.rawValue else {
            throw KvError(.failedPrecondition, "this node belongs to group \(node.options.gid), not group \(gid)")
        }
    }
}
