package import Keyspace

/// A request that a node sends to the owner's leader for one of its clients.
package struct ForwardedRequest: Sendable {
    /// Well within the half hour that a node's session still lasts when a write begins.
    private static let resolutionTimeout: Duration = .seconds(300)
    /// Lets a request within its budget finish on a busy leader.
    private static let executionTimeout: Duration = .seconds(30)

    private let body: KvRequest.Body
    private let subject: KvCall.Subject
    private let isRead: Bool
    package var onBehalfOf: String?
    package var timeout: Duration?
    /// The time that the request has already waited. It counts against the timeout.
    package var age: Duration = .zero
    /// An unknown outcome would lose an element, so retries continue past the timeout.
    package var needsOutcome: Bool = false
    /// Checked before each attempt.
    package var isAbandoned: (@Sendable () -> Bool)?
    /// See `KvCall.isUndecided`.
    package var isUndecided: (@Sendable () -> Bool)?

    package init(_ body: KvRequest.Body, to subject: KvCall.Subject, isRead: Bool) {
        (self.body, self.subject, self.isRead) = (body, subject, isRead)
    }

    /// A write without a session gets one of the node's, so that its retries execute once.
    package func call(now: Duration, timeoutMax: Duration) -> KvCall {
        var (needsSession, origin): (Bool, UInt32?) = (false, nil)
        switch body {
        case .operation(.write(_, _, let stamp)), .operation(.transact(_, let stamp)), .batch(_, let stamp):
            if !isRead { (needsSession, origin) = (stamp == nil, stamp?.origin ?? SessionOrigin.unknown.rawValue) }
        default: break
        }
        let end = now + min(timeout ?? timeoutMax, timeoutMax) - age
        var call = KvCall(subject, isWrite: needsSession, changes: !isRead, end: end)
        (call.onBehalfOf, call.isAbandoned, call.relaysSessionErrors) = (onBehalfOf, isAbandoned, !needsSession)
        (call.sessionOrigin, call.isUndecided) = (origin, isUndecided)
        if needsOutcome { call.resolutionDeadline = now + Self.resolutionTimeout }
        if timeout == nil, case .batch = body { call.attemptExtension = Self.executionTimeout }
        if case .operation(.scan(let scan)) = body { call.hasShardList = scan.shards != nil }
        return call
    }

    package func attempt(in session: SessionStamp?) -> KvRequest.Body {
        switch body {
        case .operation(.write(let key, let write, nil)): .operation(.write(key: key, write, session))
        case .operation(.transact(let transaction, nil)): .operation(.transact(transaction, session))
        case .batch(let bytes, nil): .batch(bytes, session)
        default: body
        }
    }
}

extension KvError {
    package init(_ error: CallFailure) {
        let code: Code =
            switch error.code {
            case .invalidArgument: .invalidArgument
            case .unavailable: .unavailable
            case .outcomeUnknown: .outcomeUnknown
            case .failedPrecondition: .failedPrecondition
            case .notFound: .notFound
            case .noSpace: .noSpace
            case .internal: .internal
            }
        self.init(code, error.message)
    }
}
