internal import FlotillaAuth
internal import FlotillaSharding
internal import FlotillaTransfer
internal import FoundationEssentials
internal import GRPCCore
internal import Keyspace
internal import RaftLog
internal import SwiftProtobuf
internal import Wire

/// The Auth service: users and roles, and their distribution to the nodes.
struct AuthService<Machine: StateMachine>: Flotilla_V1_Auth.SimpleServiceProtocol {
    let node: Node<Machine>
    /// `nil` on a shard group's node.
    let editor: PolicyEditor?

    private func requireEditor() throws(KvError) -> PolicyEditor {
        guard let editor else { throw KvError(.failedPrecondition, "\(node.options.address) is not a controller") }
        return editor
    }

    func whoAmI(request: Flotilla_V1_WhoAmIRequest, context: ServerContext) async throws -> Flotilla_V1_WhoAmIResponse {
        try Flotilla_V1_WhoAmIResponse(RoutedCall.principal, node.access.authorizer)
    }

    func list(request: Flotilla_V1_AuthListRequest, context: ServerContext) async throws -> Flotilla_V1_AuthListResponse
    {
        Flotilla_V1_AuthListResponse(try await AuthPolicy(row: requireEditor().node.readPolicyRow()))
    }

    func change(
        request: Flotilla_V1_AuthChangeRequest, context: ServerContext
    ) async throws -> Flotilla_V1_AuthChangeResponse {
        let editor: PolicyEditor = try requireEditor()
        try editor.checkPreconditions()
        guard try request.serializedData().count <= AuthLimits.policyBytesMax else {
            throw KvError(.invalidArgument, "a change has at most \(AuthLimits.policyBytesMax >> 10) KiB; split it")
        }
        var hash: PasswordHash?
        if !request.password.isEmpty {
            guard Credentials.isValid(password: request.password) else {
                throw KvError(.invalidArgument, "a password has 1 to \(AuthLimits.passwordBytesMax) bytes, and no NUL")
            }
            hash = try await offload { try PasswordHash(password: request.password.array) }
        }
        let mask: SessionMask = SessionMask(high: .random(in: .min ... .max), low: .random(in: .min ... .max))
        let (revision, pending): (UInt64, [String]) = try await editor.commit(
            AuthChange(request, password: hash, mask: mask), requestID: request.requestID.array, force: request.force)
        var response: Flotilla_V1_AuthChangeResponse = Flotilla_V1_AuthChangeResponse()
        (response.revision, response.pendingNodes) = (revision, pending)
        return response
    }

    func fetchPolicy(
        request: Flotilla_V1_FetchPolicyRequest, context: ServerContext
    ) async throws -> Flotilla_V1_FetchPolicyResponse {
        guard request.clusterID.array == node.clusterID, GroupID(request.gid) == node.options.gid else {
            // The caller goes on to its next address.
            throw KvError(.unavailable, "\(node.options.address) belongs to another cluster or group")
        }
        if !request.address.isEmpty { editor?.pollers.record(request.address) }
        let row: [UInt8]? = try await node.readPolicyRow()
        var response: Flotilla_V1_FetchPolicyResponse = Flotilla_V1_FetchPolicyResponse()
        if AuthCalls.digest(of: row) != request.knownDigest { response.policy = Data(row ?? AuthPolicy().encoded) }
        return response
    }

    func pushPolicy(
        request: Flotilla_V1_PushPolicyRequest, context: ServerContext
    ) async throws -> Flotilla_V1_PushPolicyResponse {
        try node.check(Party(clusterID: request.clusterID.array, gid: node.options.gid, identity: []))
        guard RoutedCall.principal == .node else { throw Authorizer.needsNodeCertificate }
        if request.hasPolicy {
            node.access.offer(try AuthPolicy(encoded: request.policy.array), confirms: true)
            try await node.storePolicy()
        }
        var response: Flotilla_V1_PushPolicyResponse = Flotilla_V1_PushPolicyResponse()
        response.requiresTls = node.options.requiresTLS
        return response
    }
}

extension Flotilla_V1_WhoAmIResponse {
    init(_ principal: Principal, _ authorizer: Authorizer) throws {
        // The dashboard would take an unknown policy for a disabled one.
        guard authorizer.isConfirmed || authorizer.policy.isEnabled else { throw Authorizer.unconfirmed }
        self.init()
        (enabled, user) = (authorizer.policy.isEnabled, principal.description)
        permissions = Flotilla_V1_Permissions(try authorizer.rights(of: principal).grants)
    }
}
