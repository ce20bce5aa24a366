internal import FlotillaAuth
internal import FlotillaListeners
internal import Keyspace

extension AccessControl {
    /// Called once: before the login returns, or later on another thread.
    typealias LoginCompletion = @Sendable (Result<Principal, KvError>) -> Void

    /// - Parameters:
    ///   - credentials: `nil` if they were malformed.
    ///   - sharedPassword: the node's `--resp-password-file`, which applies unless the user has a password.
    func logIn(
        _ credentials: Credentials?, sharedPassword: PasswordHash? = nil, over identity: ConnectionIdentity,
        from address: String,
        completion: @escaping LoginCompletion
    ) {
        let authorizer: Authorizer = authorizer
        let own = credentials.flatMap { authorizer.policy.users[$0.user]?.password }
        let stored = own ?? sharedPassword
        @Sendable func fail(_ error: KvError) {
            guard authorizer.isConfirmed else { return completion(.failure(Authorizer.unconfirmed)) }
            if error.denial != nil {
                // An unknown name may be a password that was typed in the wrong field.
                let user: String? = credentials.flatMap { authorizer.policy.users[$0.user] == nil ? nil : $0.user }
                audit.failedLogin(of: user ?? "(unknown)", from: address, reason: error.message)
            }
            completion(.failure(error))
        }
        guard let credentials, stored != nil || authorizer.policy.isEnabled else {
            return fail(Credentials.rejection)
        }
        guard identity != .plaintext || !authorizer.policy.isEnabled else {
            return fail(KvError(denial: .unauthenticated, "passwords need TLS"))
        }
        passwords.verify(credentials, against: stored, from: address) { error in
            guard error == nil, let stored else { return fail(error ?? Credentials.rejection) }
            let principal: Principal =
                own == nil ? .sharedLogin(credentials.user) : .login(credentials.user, salt: stored.salt)
            do throws(KvError) { _ = try authorizer.rights(of: principal) } catch { return fail(error) }
            completion(.success(principal))
        }
    }

    /// Authenticates an `Authorization` header, which takes precedence over the connection's certificate.
    func logIn(
        header: String, over identity: ConnectionIdentity, from address: String, completion: @escaping LoginCompletion
    ) {
        let credentials: Credentials? = Credentials(header: header)
        // A proxy in front of an open cluster may add a header of its own.
        if credentials.flatMap({ authorizer.policy.users[$0.user] }) == nil, admits(.anonymous) {
            return completion(.success(.anonymous))
        }
        logIn(credentials, over: identity, from: address, completion: completion)
    }

    /// Returns the response to an HTTP request that lacks the permission, or `nil` if it has it.
    func refusal(of request: HTTPQuestion, needing permission: Permission) async -> HTTPAnswer? {
        guard permission != .anyone else { return nil }
        var login: Result<Principal, KvError> = .success(Principal(request.identity))
        if let header = request.headers["authorization"] {
            login = await withCheckedContinuation { continuation in
                logIn(header: header, over: request.identity, from: request.remoteHost) {
                    continuation.resume(returning: $0)
                }
            }
        }
        do throws(KvError) {
            try require(permission, for: request.path, of: login.get(), from: request.remoteHost)
            return nil
        } catch {
            guard let denial = error.denial else { return .text(503, "\(error)\n") }
            var response: HTTPAnswer = .text(denial == .unauthenticated ? 401 : 403, "\(error)\n")
            if denial == .unauthenticated { response.headers.append(Credentials.challenge) }
            return response
        }
    }
}
