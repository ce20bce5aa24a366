internal import GRPCCore
public import Keyspace
internal import Wire

extension StatusClient {
    /// Makes another member the leader, and returns once it leads.
    ///
    /// - Parameters:
    ///   - target: the member's ID, or `nil` for the most up-to-date other voter.
    ///   - leader: the address of the current leader.
    public func transferLeadership(of gid: GroupID, to target: UInt64?, at leader: String) async throws(ClientError)
        -> GroupMembers
    {
        var request: Flotilla_V1_TransferLeaderRequest = Flotilla_V1_TransferLeaderRequest()
        request.gid = gid.rawValue
        if let target { request.target = target }
        return try await call(leader, timeout: .seconds(8), changes: true) { [request] in
            GroupMembers(try await Flotilla_V1_Status.Client(wrapping: $0).transferLeader(request, options: $1))
        }
    }
}
