internal import FlotillaClientCore
package import GRPCCore
public import Keyspace
package import Wire

/// Asks single nodes about themselves and their group's membership.
public final class StatusClient: Sendable {
    /// About 10 s of silence. Long requests are costly to repeat.
    private static let missedProbesMax: Int = 7
    /// A server may take this long to run `--check-config`.
    private static let restartCheckTime: Duration = .seconds(10)

    let connections: ConnectionPool
    let timeout: Duration

    public convenience init(timeout: Duration = .seconds(3)) { self.init(timeout: timeout, security: .plaintext) }

    /// Connects with TLS and credentials.
    public init(timeout: Duration = .seconds(3), security: ClientSecurity) {
        self.timeout = timeout
        connections = security.makeConnectionPool()
    }

    /// Closes the connections to all other nodes.
    public func keepOnly(_ addresses: some Sequence<String>) {
        connections.keepOnly(Set(addresses.compactMap { Address($0) }))
    }

    /// Why the node could not start with its current files. Release 0.2.0 and earlier never report a problem.
    package func restartProblem(at address: String) async throws(ClientError) -> String? {
        try await call(address, timeout: timeout + Self.restartCheckTime) { client, options in
            var request = Flotilla_V1_NodeStatusRequest()
            (request.brief, request.checkRestart) = (true, true)
            let response = try await Flotilla_V1_Status.Client(wrapping: client).node(request, options: options)
            return response.restartProblem.isEmpty ? nil : response.restartProblem
        }
    }

    /// Ends a long request with `unavailable` if its node stops responding to other requests.
    package func whileResponding<Response: Sendable>(
        _ address: String, _ request: @escaping @Sendable () async throws -> Response
    ) async throws -> Response {
        guard let endpoint = Address(toCall: address) else { return try await request() }
        let liveness = Liveness(connections: connections, missesMax: Self.missedProbesMax)
        do { return try await liveness.whileAlive(endpoint, request) } catch let error as KvError {
            throw ClientError(.unavailable, error.message)
        }
    }

    /// - Parameter changes: whoever hears nothing must not think that nothing was done.
    package func call<Result: Sendable>(
        _ address: String, timeout: Duration, changes: Bool = false,
        _ body: @Sendable (GRPCClient<Connection.Transport>, CallOptions) async throws -> Result
    ) async throws(ClientError) -> Result {
        guard let endpoint = Address(toCall: address) else {
            throw ClientError(.invalidArgument, "\"\(address)\" is not an address; give HOST:PORT")
        }
        let options = CallOptions.flotilla(timeout: timeout)
        let departure = Departure()
        do {
            let connection = connections.connection(to: endpoint)
            return try await departure.watch {
                try await body(connection.client, options)
            }
        } catch {
            if let rejection: Rejection = Rejection(error) { throw ClientError(.failedPrecondition, rejection.message) }
            if let refusal = KvError(carriedBy: error) {
                switch refusal.code {
                case .invalidArgument: throw ClientError(.invalidArgument, refusal.message)
                case .failedPrecondition: throw ClientError(.failedPrecondition, refusal.message)
                case .outcomeUnknown: throw ClientError(.outcomeUnknown, refusal.message)
                default:
                    let hint = refusal.leader.isEmpty ? "" : "; the leader is \(refusal.leader)"
                    throw ClientError(.unavailable, refusal.message + hint)
                }
            }
            if changes, departure.hasLeft {
                throw ClientError(
                    .outcomeUnknown,
                    "the node at \(address) did not respond and may have applied the change; check `member list`")
            }
            throw ClientError(.unavailable, "no node answers at \(address)")
        }
    }

    /// - Parameters:
    ///   - exact: have the node count keys and hash what it holds, by scanning.
    ///   - exactShards: the same for these alone.
    public func node(
        _ address: String, exact: Bool = false, exactShards: [ShardID] = []
    ) async throws(ClientError) -> NodeStatus {
        var request = Flotilla_V1_NodeStatusRequest()
        request.exact = exact
        request.exactShards = exactShards.map(\.rawValue)
        let scans = exact || !exactShards.isEmpty
        return try await call(address, timeout: scans ? .seconds(120) : timeout) { [request] in
            NodeStatus(try await Flotilla_V1_Status.Client(wrapping: $0).node(request, options: $1))
        }
    }

    public func members(_ address: String) async throws(ClientError) -> GroupMembers {
        try await call(address, timeout: timeout) {
            GroupMembers(
                try await Flotilla_V1_Status.Client(wrapping: $0).members(Flotilla_V1_MembersRequest(), options: $1))
        }
    }

    /// Asks the leader: `address` may be any node of the group.
    ///
    /// - Parameter gid: whose members are meant. At an address that was one of its nodes' another group's may listen by now.
    public func change(
        _ change: MemberChange, of gid: GroupID? = nil, at address: String
    ) async throws(ClientError) -> GroupMembers {
        let status = try await node(address)
        if let gid, status.gid != gid {
            throw ClientError(
                .failedPrecondition, "the node at \(address) belongs to group \(status.gid), not group \(gid)")
        }
        let leader = status.leaderAddress.isEmpty ? address : status.leaderAddress
        var request = change.wire
        request.gid = status.gid.rawValue
        return try await call(leader, timeout: .seconds(40), changes: true) { [request] in
            GroupMembers(try await Flotilla_V1_Status.Client(wrapping: $0).changeMembers(request, options: $1))
        }
    }
}
