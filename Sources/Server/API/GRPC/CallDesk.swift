internal import FlotillaAuth
internal import FlotillaListeners
internal import FlotillaPipeline
internal import GRPCCore
internal import Keyspace
internal import NIOHPACK
internal import Wire

/// Authorizes each gRPC call by its `CallRule`, and finds its handler. A refused call's messages are never read.
final class CallDesk: Sendable {
    private typealias MakeCall = @Sendable (StreamAccount, Principal, ConnectionLogin, _ timeout: String?) -> StreamCall

    private struct Route {
        let name: String
        let rule: CallRule
        let ledger: MemoryLedger
        let make: MakeCall

        var isWatch: Bool { name == "Watch/Watch" || name == HealthCall.watchPath }
    }

    private static let pathPrefix: String = "/flotilla.v1."
    /// Counted as in HTTP/2: name, value and 32 bytes for each header.
    private static let metadataBytesMax: Int = 16 << 10

    let transport: RouterTransport = RouterTransport()
    let router: RPCRouter<RouterTransport>
    private let routes: [String: Route]
    private let gate: ConnectionGate
    private let access: AccessControl
    private let clientMemory: MemoryLedger

    init(
        _ services: [any RegistrableRPCService], access: AccessControl, gate: ConnectionGate, memory: MemoryBudget,
        work: OpenWork, readiness: SharedReadiness
    ) {
        var router: RPCRouter<RouterTransport> = RPCRouter()
        var routes: [String: Route] = [:]
        func add(_ path: String, _ ledger: MemoryLedger, _ make: (String, CallRule) -> MakeCall) {
            let name: String = String(path.dropFirst(Self.pathPrefix.count))
            guard let rule = CallRule.all[name] else { return }
            routes[path] = Route(name: name, rule: rule, ledger: ledger, make: make(name, rule))
        }
        for service in services { service.registerMethods(with: &router) }
        for method in router.methods {
            add("/" + method.fullyQualifiedMethod, memory.peers) { [transport] name, rule in
                { account, principal, login, timeout in
                    let metadata: Metadata = timeout.map { ["grpc-timeout": .string($0)] } ?? [:]
                    let grant: AuthorizedCall = AuthorizedCall(
                        name: name, rule: rule, principal: principal, address: login.address, access: access, work: work
                    )
                    return StreamCall(
                        RoutedCall(method, metadata, transport, account, grant), budget: account, greets: false)
                }
            }
        }
        for service in services {
            for (path, make) in (service as? any SpeakingService)?.calls ?? [:] {
                add(
                    path,
                    service is WatchService
                        ? memory.watchers
                        : service is KvService || service is TunnelService ? memory.clients : memory.peers
                ) { _, _ in
                    { account, principal, login, timeout in
                        make(
                            account,
                            Caller(
                                principal, origin: login.origin,
                                timeoutNanoseconds: timeout.flatMap(GRPCTimeout.nanoseconds)))
                    }
                }
            }
        }
        Self.addStandardServices(to: &routes, memory.clients, readiness)
        (self.router, self.routes, self.gate, self.access, clientMemory) = (
            router, routes, gate, access, memory.clients
        )
    }

    private static func addStandardServices(
        to routes: inout [String: Route], _ ledger: MemoryLedger, _ readiness: SharedReadiness
    ) {
        let healthPaths: [String] = [HealthCall.checkPath, HealthCall.watchPath]
        let paths: [String] = Array(routes.keys) + healthPaths + ReflectionCall.paths
        let services: [String] = Set(paths.map { String($0.dropFirst().prefix { $0 != "/" }) }).sorted()
        for path in healthPaths {
            routes[path] = Route(name: path, rule: .health, ledger: ledger) {
                account, _, _, _ in
                let call: HealthCall = HealthCall(
                    watches: path == HealthCall.watchPath, services: services, readiness, account)
                return StreamCall(call, budget: account, greets: false)
            }
        }
        for path in ReflectionCall.paths {
            routes[path] = Route(name: path, rule: .reflection, ledger: ledger) {
                account, _, _, _ in
                StreamCall(ReflectionCall(services: services), budget: account, greets: true)
            }
        }
    }

    func receive(_ headers: HPACKHeaders, _ connection: ConnectionTable.Number, _ login: ConnectionLogin)
        -> StreamConnection.Reception
    {
        var (path, isPost, isGRPC, isPlain): (String, Bool, Bool, Bool) = ("", false, false, true)
        var (timeout, authorization): (String?, String?) = (nil, nil)
        var metadataBytes: Int = 0
        // HTTP/2 header names are lowercase.
        for (name, value, _) in headers {
            metadataBytes += name.utf8.count + value.utf8.count + 32
            switch name {
            case ":path": path = value
            case ":method": isPost = value == "POST"
            case "content-type": isGRPC = value == "application/grpc" || value == "application/grpc+proto"
            case "grpc-encoding": isPlain = isPlain && value == "identity"
            case "grpc-timeout": timeout = value
            case "authorization": authorization = value
            default: break
            }
        }
        guard isGRPC else { return .refused([":status": "415"]) }
        guard isPost else { return refused(RPCError(code: .invalidArgument, message: "gRPC requires the POST method")) }
        guard isPlain else {
            return refused(
                RPCError(
                    code: .unimplemented, message: "compressed messages are not supported; disable compression",
                    metadata: ["grpc-accept-encoding": "identity"]))
        }
        guard metadataBytes <= Self.metadataBytesMax else {
            let message: String =
                "the call has \(metadataBytes) bytes of metadata; the limit is \(Self.metadataBytesMax)"
            return refused(RPCError(code: .resourceExhausted, message: message))
        }
        if let timeout, GRPCTimeout.nanoseconds(timeout) == nil {
            return refused(RPCError(code: .internalError, message: "grpc-timeout takes up to 8 digits and a unit"))
        }
        guard let route = routes[path] else {
            let name: String = String(decoding: path.utf8.prefix(128), as: UTF8.self)
            return refused(RPCError(code: .unimplemented, message: "this node doesn't serve \(name)"))
        }
        if route.isWatch, login.watches.isFull {
            let message =
                "this connection has reached its limit of \(StreamConnection.callsMax) watches; close some, watch a "
                + "common prefix instead, or open another connection"
            return refused(RPCError(code: .resourceExhausted, message: message))
        }
        guard let principal = login.principal(for: authorization) else {
            return serve(route, afterChecking: authorization ?? "", connection, login, timeout: timeout)
        }
        do { try authorize(route, principal, login) } catch {
            return refused(RPCError(error))
        }
        let watches = route.isWatch ? login.watches : nil
        guard let account = StreamAccount(ledger: route.ledger, holder: connection, gate: gate, watches: watches) else {
            return refused(.noMemory)
        }
        return served(route.make(account, principal, login, timeout), timeout: timeout)
    }

    private func serve(
        _ route: Route, afterChecking header: String, _ connection: ConnectionTable.Number, _ login: ConnectionLogin,
        timeout: String?
    ) -> StreamConnection.Reception {
        // An unauthenticated caller must not use the memory that is reserved for peers.
        let (ledger, watches) = route.isWatch ? (route.ledger, login.watches) : (clientMemory, nil)
        guard let account = StreamAccount(ledger: ledger, holder: connection, gate: gate, watches: watches) else {
            return refused(.noMemory)
        }
        let call: PendingCall = PendingCall()
        login.logIn(header) { [self] result in
            call.resolve { () throws(KvError) in
                let principal: Principal = try result.get()
                try authorize(route, principal, login)
                return route.make(account, principal, login, timeout)
            }
        }
        return served(StreamCall(call, budget: account, greets: false), timeout: timeout)
    }

    private func served(_ call: consuming StreamCall, timeout: String?) -> StreamConnection.Reception {
        call.timeoutNanoseconds = timeout.flatMap(GRPCTimeout.nanoseconds)
        return .served(call)
    }

    private func authorize(_ route: Route, _ principal: Principal, _ login: ConnectionLogin) throws(KvError) {
        guard route.rule.auditsDenials else {
            return try access.authorizer.require(route.rule.permission, of: principal)
        }
        try access.require(route.rule.permission, for: route.name, of: principal, from: login.address)
    }

    private func refused(_ error: RPCError) -> StreamConnection.Reception {
        .refused(.trailers(.failed(error), isAlone: true))
    }
}
