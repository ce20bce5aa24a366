internal import DequeModule
internal import FlotillaAuth
internal import FlotillaRESP
internal import FlotillaTLS
internal import Keyspace
internal import NIOCore

/// Connects a Redis connection's `RedisLogin` to the node's access control.
extension RedisConnection {
    /// Call it when the first bytes arrive. The TLS handshake is complete by then.
    func identify(_ channel: any Channel) {
        let verified: ConnectionIdentity = channel.connectionIdentity
        identity = verified
        conversation.login.connect(as: verified)
        caller.principal = conversation.login.principal
    }

    func startLoginDeadline(_ channel: any Channel) {
        guard desk.group.node.options.requiresTLS else { return }
        loginDeadline = channel.eventLoop.assumeIsolated().scheduleTask(in: .seconds(AuthLimits.loginSeconds)) {
            [self] in
            if identity == nil, channel.connectionIdentity != .plaintext { identify(channel) }
            conversation.login.update(desk.access.authorizer)
            if !conversation.isKnown { channel.close(promise: nil) }
        }
    }

    func logIn(_ credentials: Credentials?, number: Int) {
        let shared: PasswordHash? = credentials?.user == RedisLogin.defaultUser ? desk.passwordHash : nil
        desk.access.logIn(credentials, sharedPassword: shared, over: identity ?? .plaintext, from: address) {
            [arrivals] in
            arrivals?.add(.login(number: number, $0))
        }
    }

    func finishLogin(_ result: Result<Principal, KvError>, number: Int) {
        conversation.login.update(desk.access.authorizer)
        let pending: OwedAnswer = owed[number - first]
        finish(pending, with: conversation.finishLogin(result))
        pending.version = conversation.version
        caller.principal = conversation.login.principal
        desk.meters.clients.heard(conversation)
    }

    /// Logs the last command's name. Its arguments may hold secrets.
    func audit(_ event: Conversation.AuditEvent) {
        let (action, principal): (String, Principal) = (conversation.lastCommand, conversation.login.principal)
        switch event {
        case .adminCommand: desk.access.audit.action(action, by: principal, from: address, result: "permitted")
        case .denied: desk.access.audit.denied(action, to: principal, from: address)
        case .failedLogin:
            desk.access.audit.failedLogin(of: RedisLogin.defaultUser, from: address, reason: "wrong password")
        }
    }
}
