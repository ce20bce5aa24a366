internal import Client
internal import FlotillaAuth
internal import FlotillaListeners
internal import Keyspace
internal import Synchronization

/// The user behind a dashboard request, and clients that act with that user's credentials.
struct Viewer: Sendable {
    let rights: Rights
    let session: Logins.Session
}

/// Authenticates dashboard requests. The dashboard stores no users: it passes each login to a node.
final class Logins: Sendable {
    final class Session: Sendable {
        let keys: FlotillaClient
        let controller: ControllerClient
        let status: StatusClient
        fileprivate let verified: Mutex<(status: AuthStatus, at: ContinuousClock.Instant)?> = Mutex(nil)

        init(_ controllers: [String], _ security: ClientSecurity) {
            var options: FlotillaClient.Options = FlotillaClient.Options()
            (options.deadline, options.security) = (.seconds(5), security)
            keys = FlotillaClient(endpoints: controllers, options: options)
            controller = ControllerClient(endpoints: controllers, deadline: .seconds(5), security: security)
            status = StatusClient(security: security)
        }

        deinit { keys.close() }
    }

    private static let sessionsMax: Int = 64
    private static let nodesTriedMax: Int = 3
    /// Bounds the delay of a revocation.
    private static let recheckInterval: Duration = .seconds(1)

    private let options: DashboardOptions
    private let observer: Observer
    /// Has the dashboard's own credentials.
    private let own: Session
    private let sessions: Mutex<[Credentials: Session]> = Mutex([:])

    init(_ options: DashboardOptions, observer: Observer) {
        self.options = options
        self.observer = observer
        own = Session(options.controllers, options.security)
    }

    /// A plaintext cluster has no users.
    var areUsed: Bool { options.tls != nil }

    func viewer(of request: HTTPQuestion, needing permission: Permission) async throws -> Viewer {
        guard permission != .anyone else { return Viewer(rights: Rights(user: "", grants: []), session: own) }
        guard try await isAuthenticationEnabled() else {
            guard options.allowsAnonymous || Principal(request.identity) != .anonymous else {
                throw APIError(
                    .forbidden, "present a client certificate, or run `flotilla auth enable` to allow logins")
            }
            return Viewer(rights: .unrestricted, session: own)
        }

        guard let credentials = request.headers["authorization"].flatMap(Credentials.init(header:)) else {
            throw APIError(
                .unauthenticated, "log in with a user name and password; `flotilla user passwd NAME` sets a password")
        }
        let session: Session =
            try sessions.withLock { $0[credentials] }
            ?? Session(
                options.controllers,
                options.security.authenticating(user: credentials.user, password: credentials.password))
        let status: AuthStatus = try await verify(session)
        // A node that has not enabled authentication yet accepts anyone.
        guard status.isEnabled else { throw APIError(.unavailable, "authentication is being switched; retry") }
        sessions.withLock { sessions in
            if sessions[credentials] == nil, sessions.count >= Self.sessionsMax { _ = sessions.popFirst() }
            sessions[credentials] = session
        }
        do { try status.rights.require(permission) } catch { throw APIError(.forbidden, error.message) }
        return Viewer(rights: status.rights, session: session)
    }

    private func isAuthenticationEnabled() async throws(APIError) -> Bool {
        guard areUsed else { return false }
        do { return try await verify(own).isEnabled } catch {
            throw APIError(.unavailable, "the dashboard cannot log in to the cluster: \(error.message)")
        }
    }

    /// Group nodes respond too, so logins work during a controller outage.
    private func verify(_ session: Session) async throws(ClientError) -> AuthStatus {
        let now: ContinuousClock.Instant = .now
        if let last = session.verified.withLock({ $0 }), now - last.at < Self.recheckInterval { return last.status }
        var failure: ClientError = ClientError(.unavailable, "no host responds")
        let nodes = observer.responsiveNodes.prefix(Self.nodesTriedMax)
        // While nobody polls, all of those nodes may be replaced.
        for address in nodes + options.controllers.prefix(1).filter({ !nodes.contains($0) }) {
            do {
                let status: AuthStatus = try await session.status.authStatus(at: address)
                session.verified.withLock { $0 = (status, now) }
                return status
            } catch {
                guard error.code == .unavailable else { throw error }
                failure = error
            }
        }
        throw failure
    }
}
