internal import FlotillaAuth
internal import FlotillaDataModel
internal import Keyspace

/// Authorize stage: checks the caller's current rights for every key, and keeps each user's sessions apart.
extension RequestPipeline {
    func authorize(_ request: Request, in submission: inout Submission) -> KvError? {
        if submission.unrestricted === request.caller, request.onBehalfOf == nil { return nil }
        var principal: Principal = request.caller.principal
        var isForwarded: Bool = false
        // Only a node may speak for a user.
        if case .node = principal, let user = request.onBehalfOf { (principal, isForwarded) = (.user(user), true) }
        let rights: Rights
        do { rights = try host.authorizer.keyRights(of: principal) } catch { return error }
        if !rights.isAdmin, let refusal = refusal(of: request, rights) { return refusal }
        if rights.isAdmin, !isForwarded, rights.sessionMask == nil { submission.unrestricted = request.caller }
        // The forwarding node has already applied the mask.
        if !isForwarded, let mask = rights.sessionMask { apply(mask, to: request) }
        return nil
    }

    private func refusal(of request: Request, _ rights: Rights) -> KvError? {
        switch request.operation {
        case .execute: request.checkTransactions { rights.refusal(of: $0) }
        case .scan(let scan):
            // The message omits the range: a Redis cursor may have come from another user.
            rights.canRead(from: scan.start, to: scan.end)
                ? nil : rights.denial("may not read all keys in this range; restrict the scan to a readable prefix")
        case .closeSession: nil
        case .listSessions, .clear, .history: rights.denial("needs the admin permission")
        }
    }

    private func apply(_ mask: SessionMask, to request: Request) {
        if let token = request.session?.token { request.session?.token = request.caller.masking(token, with: mask) }
        switch request.operation {
        case .closeSession(let shard, let token):
            request.operation = .closeSession(shard, token: request.caller.masking(token, with: mask))
        case .listSessions(var page):
            if let token = page.after?.token { page.after?.token = request.caller.masking(token, with: mask) }
            (request.operation, request.sessionMask) = (.listSessions(page), mask)
        case .execute, .scan, .clear, .history: break
        }
    }

    /// Lists each session under the token with which this admin can close it.
    func unmask(_ result: KvResponse.Result, _ mask: SessionMask) -> KvResponse.Result {
        guard case .sessions(var sessions, let more, let logTime) = result else { return result }
        for index in sessions.indices { mask.apply(to: &sessions[index].token) }
        return .sessions(sessions, more: more, logTime: logTime)
    }
}
