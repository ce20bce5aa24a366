internal import FlotillaAuth
internal import FlotillaTLS
internal import Keyspace
internal import NIOCore

/// Authenticates the calls of one gRPC connection. Confined to the connection's event loop.
final class ConnectionLogin {
    let address: String
    let origin: SessionOrigin
    let watches: WatchCount = WatchCount()
    private let access: AccessControl
    private let channel: any Channel
    /// Known once the first call arrives.
    private(set) lazy var identity: ConnectionIdentity = channel.connectionIdentity
    private lazy var certified: Principal = Principal(identity)
    /// Clients repeat one header, so later calls need no hashing.
    private var lastLogin: (header: String, principal: Principal)?
    private var pendingLogins: Int = 0
    private var deadline: Scheduled<Void>?

    init(_ channel: any Channel, _ access: AccessControl) {
        self.channel = channel
        self.access = access
        address = channel.remoteAddress?.ipAddress ?? ""
        origin = SessionOrigin(host: address)
        guard !access.admits(.anonymous) else { return }
        let deadline: Scheduled<Void> = channel.eventLoop.scheduleTask(in: .seconds(AuthLimits.loginSeconds)) {
            if !access.admits(Principal(channel.connectionIdentity)) { channel.close(promise: nil) }
        }
        self.deadline = deadline
        channel.closeFuture.whenComplete { _ in deadline.cancel() }
    }

    /// Returns `nil` if the `Authorization` header needs `logIn`.
    func principal(for header: String?) -> Principal? {
        guard let header else { return certified }
        guard let lastLogin, lastLogin.header == header, access.admits(lastLogin.principal) else { return nil }
        return lastLogin.principal
    }

    /// Calls `completion` later, on the event loop. The socket is not read meanwhile, which bounds the bytes that an
    /// unauthenticated client can have buffered.
    func logIn(_ header: String, completion: @escaping (Result<Principal, KvError>) -> Void) {
        pendingLogins += 1
        try? channel.syncOptions?.setOption(.autoRead, value: false)
        let promise: EventLoopPromise<Result<Principal, KvError>> = channel.eventLoop.makePromise()
        promise.futureResult.assumeIsolated().whenSuccess { [self] result in
            if case .success(let principal) = result {
                lastLogin = (header, principal)
                deadline.take()?.cancel()
            }
            completion(result)
            pendingLogins -= 1
            if pendingLogins == 0 { try? channel.syncOptions?.setOption(.autoRead, value: true) }
        }
        access.logIn(header: header, over: identity, from: address) { result in
            promise.futureResult.eventLoop.execute { promise.succeed(result) }
        }
    }
}
