internal import FlotillaAuth
internal import FlotillaPipeline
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
    let work: OpenWork

    /// Unless it throws, `end` must follow.
    func begin() throws(KvError) {
        // A client can delay its request, so the permission that it had at the headers may be gone.
        try access.require(rule.permission, for: name, of: principal, from: address)
        if rule.work == .leaderWrite, !work.admitsClients { throw .stopping }
        if rule.work == .leaderWrite, PauseDetector.process.isSettling { throw .paused }
        rule.work.map(work.begin)
    }

    func end() { rule.work.map(work.end) }

    func audit(_ request: [UInt8]?, _ status: CallStatus?) {
        guard let request, let description = rule.describe?(request) else { return }
        var failure: String?
        if case .failed(let error)? = status {
            // The client repeats these, and nothing was executed.
            let repeated: [KvError.Code] = [.notLeader, .noLeader, .busy, .unavailable]
            if let code = KvError(carriedBy: error)?.code, repeated.contains(code) { return }
            failure = error.message
        }
        let isRoutine = principal.userName == nil && rule.routinePrefix.map(description.hasPrefix) == true
        access.audit.action(
            name, request: description, by: principal, from: address, result: failure ?? "ok", isRoutine: isRoutine)
    }
}
