internal import FlotillaAuth
internal import FlotillaHashing
internal import FlotillaTLS
internal import FoundationEssentials
internal import GRPCCore
internal import Keyspace
internal import Synchronization
internal import Wire

/// Requests from one node to the Auth service of another.
final class AuthCalls: Sendable {
    enum NodeState: Sendable { case requiresTLS, acceptsPlaintext, unreachable }

    private static let timeout: Duration = .seconds(1)
    private let connections: ConnectionPool
    private let leader: Mutex<String?> = Mutex(nil)

    init(security: OutgoingSecurity) { connections = ConnectionPool(security: security) }

    static func digest(of row: [UInt8]?) -> Data { Data(Hashing.sha256(row ?? [])) }

    /// Reads the policy from a group's leader. Returns `nil` if its row equals `known`.
    func fetchPolicy(
        of gid: GroupID, in clusterID: [UInt8], at addresses: [String], known: [UInt8]?, pushingTo own: String = ""
    ) async throws -> AuthPolicy? {
        var request: Flotilla_V1_FetchPolicyRequest = Flotilla_V1_FetchPolicyRequest()
        (request.clusterID, request.gid, request.knownDigest) = (Data(clusterID), gid.rawValue, Self.digest(of: known))
        request.address = own
        let (response, address): (Flotilla_V1_FetchPolicyResponse, String) = try await LeaderCaller(
            connections: connections
        ).call(
            addresses, first: leader.withLock { $0.take() }, timeout: Self.timeout
        ) { [request] client, options in
            do {
                return try await Flotilla_V1_Auth.Client(wrapping: client).fetchPolicy(request, options: options)
            } catch let error as RPCError where error.code == .unimplemented {
                // A member runs release 70b7754, so the cluster has no users.
                return Flotilla_V1_FetchPolicyResponse()
            }
        }
        leader.withLock { $0 = address }
        return response.hasPolicy ? try AuthPolicy(encoded: response.policy.array) : nil
    }

    /// - Parameter row: `nil` only asks for the node's state.
    func push(_ row: [UInt8]?, in clusterID: [UInt8], to address: String) async -> NodeState {
        var request: Flotilla_V1_PushPolicyRequest = Flotilla_V1_PushPolicyRequest()
        request.clusterID = Data(clusterID)
        if let row { request.policy = Data(row) }
        guard let endpoint = Address(toCall: address),
            let response = try? await Flotilla_V1_Auth.Client(wrapping: connections.connection(to: endpoint).client)
                .pushPolicy(request, options: .flotilla(timeout: Self.timeout))
        else { return .unreachable }
        return response.requiresTls ? .requiresTLS : .acceptsPlaintext
    }
}
