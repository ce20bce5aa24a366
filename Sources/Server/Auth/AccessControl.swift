package import FlotillaAuth
internal import Keyspace
package import Logging
internal import Synchronization

/// The policy that a node currently enforces on all its ports. `PolicySync` keeps it up to date.
package final class AccessControl: Sendable {
    let audit: AuditLog
    let passwords: PasswordVerifier = PasswordVerifier()

    private let current: Mutex<Authorizer>

    package init(_ initial: Authorizer, auditLog: Logger) {
        audit = AuditLog(auditLog)
        current = Mutex(initial)
    }

    package var authorizer: Authorizer { current.withLock { $0 } }

    /// Adopts the policy if it is newer.
    ///
    /// - Parameter confirms: the policy comes from a leader.
    package func offer(_ policy: AuthPolicy, confirms: Bool) {
        while true {
            let old: Authorizer = authorizer
            let isNewer: Bool = policy.revision > old.policy.revision
            guard isNewer || (confirms && !old.isConfirmed) else { return }
            if replace(old, with: isNewer ? policy : old.policy, confirms: confirms) { return }
        }
    }

    /// Adopts the policy whatever its revision, unless `old` has been replaced meanwhile.
    func replace(_ old: Authorizer, with policy: AuthPolicy, confirms: Bool) -> Bool {
        let new: Authorizer = Authorizer(policy, isConfirmed: confirms || old.isConfirmed, listener: old.listener)
        return current.withLock { current in
            guard current === old else { return false }
            current = new
            return true
        }
    }

    /// Refuses clients until a leader has confirmed the policy.
    func requireConfirmation() {
        current.withLock { $0 = Authorizer($0.policy, isConfirmed: false, listener: $0.listener) }
    }

    /// Checks a permission, and audits the denial of an authenticated caller.
    func require(
        _ permission: Permission, for action: String, of principal: Principal, from address: String
    ) throws(KvError) {
        do { try authorizer.require(permission, of: principal) } catch {
            if error.denial == .permissionDenied {
                audit.denied(action, to: principal, from: address)
            } else if error.denial != nil, let user = principal.userName {
                audit.failedLogin(of: user, from: address, reason: error.message)
            }
            throw error
        }
    }

    /// Whether the principal may make any request. Other connections are closed after `AuthLimits.loginSeconds`.
    func admits(_ principal: Principal) -> Bool { (try? authorizer.rights(of: principal)) != nil }
}
