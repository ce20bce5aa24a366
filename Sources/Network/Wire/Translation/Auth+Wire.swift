package import FlotillaAuth
package import Keyspace
internal import SwiftProtobuf

#if canImport(FoundationEssentials)
    internal import FoundationEssentials
#else
    internal import Foundation
#endif

extension Flotilla_V1_Permissions {
    package init(_ grants: Set<Grant>) {
        self.init()
        for grant in grants.sorted() {
            switch grant {
            case .admin: admin = true
            case .monitor: monitor = true
            case .read(let prefix): readPrefixes.append(Data(prefix))
            case .write(let prefix): writePrefixes.append(Data(prefix))
            }
        }
    }

    package var grants: Set<Grant> {
        Grant.set(admin: admin, monitor: monitor, read: readPrefixes.map(\.array), write: writePrefixes.map(\.array))
    }
}

extension Flotilla_V1_AuthListResponse {
    package init(_ policy: AuthPolicy) {
        self.init()
        users = policy.users.sorted { $0.key < $1.key }.map { name, user in
            User.with { ($0.name, $0.roles, $0.passwordSet) = (name, user.roles.sorted(), user.password != nil) }
        }
        roles = policy.roles.sorted { $0.key < $1.key }.map { name, grants in
            Role.with { ($0.name, $0.permissions) = (name, Flotilla_V1_Permissions(grants)) }
        }
    }
}

extension AuthChange {
    /// The controller's leader supplies the hash and the mask.
    package init(_ wire: Flotilla_V1_AuthChangeRequest, password: PasswordHash?, mask: SessionMask) throws(KvError) {
        switch wire.action {
        case .addUser: self = .addUser(wire.name, password, roles: Set(wire.roles), mask)
        case .setPassword: self = .setPassword(user: wire.name, password)
        case .removeUser: self = .removeUser(wire.name)
        case .grantRoles: self = .grantRoles(user: wire.name, Set(wire.roles))
        case .revokeRoles: self = .revokeRoles(user: wire.name, Set(wire.roles))
        case .addRole: self = .addRole(wire.name, wire.permissions.grants)
        case .removeRole: self = .removeRole(wire.name)
        case .grantPermissions: self = .grant(role: wire.name, wire.permissions.grants)
        case .revokePermissions: self = .revoke(role: wire.name, wire.permissions.grants)
        case .enable: self = .setEnabled(true)
        case .disable: self = .setEnabled(false)
        case .unspecified, .UNRECOGNIZED: throw KvError(.invalidArgument, "the request names no action")
        }
    }
}
