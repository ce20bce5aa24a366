package import FlotillaAuth
internal import GRPCCore
internal import Keyspace
internal import Wire

#if canImport(FoundationEssentials)
    internal import FoundationEssentials
#else
    internal import Foundation
#endif

/// A change of users and roles, as a client requests it. An empty password allows only certificates.
package enum AuthRequest: Sendable {
    case addUser(String, password: [UInt8], roles: [String])
    case setPassword(user: String, [UInt8])
    case removeUser(String)
    case grantRoles(user: String, [String])
    case revokeRoles(user: String, [String])
    case addRole(String, Set<Grant>)
    case removeRole(String)
    case grant(role: String, Set<Grant>)
    case revoke(role: String, Set<Grant>)
    case enable(force: Bool)
    case disable

    fileprivate var wire: Flotilla_V1_AuthChangeRequest {
        var wire: Flotilla_V1_AuthChangeRequest = Flotilla_V1_AuthChangeRequest()
        switch self {
        case .addUser(let name, let password, let roles):
            (wire.action, wire.name, wire.password, wire.roles) = (.addUser, name, Data(password), roles)
        case .setPassword(let name, let password):
            (wire.action, wire.name, wire.password) = (.setPassword, name, Data(password))
        case .removeUser(let name): (wire.action, wire.name) = (.removeUser, name)
        case .grantRoles(let name, let roles): (wire.action, wire.name, wire.roles) = (.grantRoles, name, roles)
        case .revokeRoles(let name, let roles): (wire.action, wire.name, wire.roles) = (.revokeRoles, name, roles)
        case .addRole(let name, let grants):
            (wire.action, wire.name, wire.permissions) = (.addRole, name, .init(grants))
        case .removeRole(let name): (wire.action, wire.name) = (.removeRole, name)
        case .grant(let name, let grants):
            (wire.action, wire.name, wire.permissions) = (.grantPermissions, name, .init(grants))
        case .revoke(let name, let grants):
            (wire.action, wire.name, wire.permissions) = (.revokePermissions, name, .init(grants))
        case .enable(let force): (wire.action, wire.force) = (.enable, force)
        case .disable: wire.action = .disable
        }
        return wire
    }
}

/// The users and roles, sorted by name and without secrets.
package struct AuthListing: Sendable {
    package struct User: Sendable, Encodable {
        package let name: String
        package let roles: [String]
        package let hasPassword: Bool
    }

    package let users: [User]
    package let roles: [(name: String, grants: Set<Grant>)]
}

/// How a node sees the caller.
package struct AuthStatus: Sendable {
    package let isEnabled: Bool
    package let rights: Rights

    @Sendable fileprivate static func fetch(_ client: GRPCClient<Connection.Transport>, _ options: CallOptions)
        async throws -> Self
    {
        let response: Flotilla_V1_WhoAmIResponse = try await Flotilla_V1_Auth.Client(wrapping: client)
            .whoAmI(Flotilla_V1_WhoAmIRequest(), options: options)
        return Self(
            isEnabled: response.enabled, rights: Rights(user: response.user, grants: response.permissions.grants))
    }
}

extension ControllerClient {
    /// Returns the policy's revision, and the nodes that have not confirmed it.
    @discardableResult
    package func change(_ change: AuthRequest) async throws(ClientError) -> (revision: UInt64, pending: [String]) {
        var request: Flotilla_V1_AuthChangeRequest = change.wire
        request.requestID = Self.requestID()
        let response: Flotilla_V1_AuthChangeResponse = try await callLeader(changes: true) { [request] in
            try await Flotilla_V1_Auth.Client(wrapping: $0).change(request, options: $1)
        }
        return (response.revision, response.pendingNodes)
    }

    package func usersAndRoles() async throws(ClientError) -> AuthListing {
        let response: Flotilla_V1_AuthListResponse = try await callLeader {
            try await Flotilla_V1_Auth.Client(wrapping: $0).list(Flotilla_V1_AuthListRequest(), options: $1)
        }
        return AuthListing(
            users: response.users.map { AuthListing.User(name: $0.name, roles: $0.roles, hasPassword: $0.passwordSet) },
            roles: response.roles.map { ($0.name, $0.permissions.grants) })
    }

    package func authStatus() async throws(ClientError) -> AuthStatus { try await callLeader(AuthStatus.fetch) }
}

extension StatusClient {
    package func authStatus(at address: String) async throws(ClientError) -> AuthStatus {
        try await call(address, timeout: timeout, AuthStatus.fetch)
    }
}
