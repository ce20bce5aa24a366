internal import FlotillaAuth
internal import GRPCCore
internal import Keyspace
internal import Wire

/// The caller and the rule of a `RoutedCall`.
struct AuthorizedCall: Sendable {
    let name: String
    let rule: CallRule
    let principal: Principal
    let address: String
    let access: AccessControl

    /// A client can delay its request, so the permission that it had at the headers may be gone.
    func recheck() throws(KvError) { try access.require(rule.permission, for: name, of: principal, from: address) }

    func audit(_ request: [UInt8]?, _ status: CallStatus?) {
        guard let request, let description = rule.describe?(request) else { return }
        var failure: String?
        if case .failed(let error)? = status {
            // The client repeats these, and nothing was executed.
            if let code = KvError(carriedBy: error)?.code, [.notLeader, .noLeader, .busy].contains(code) { return }
            failure = error.message
        }
        access.audit.action(name, request: description, by: principal, from: address, result: failure ?? "ok")
    }
}
