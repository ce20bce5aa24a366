package import FlotillaClientCore
package import Keyspace
internal import Synchronization
internal import Wire

/// A client of a Flotilla cluster.
///
/// Operations are linearizable per key. A write is executed once, however often it had to be sent: every
/// attempt carries the same session token and number. When time runs out, or a server refuses, after an earlier
/// attempt may have reached a server and had no answer, the error is `outcomeUnknown`; with any other error nothing was
/// done, except for `internal`.
///
/// One client serves any number of concurrent callers; their requests to one node share one stream.
public final class FlotillaClient: Sendable {
    /// Times and sizes of a client.
    public struct Options: Sendable {
        /// Operations fail after this long.
        public var deadline: Duration = .seconds(10)
        /// A node that has answered nobody's request for this long is given up, and another one tried.
        public var attemptPatience: Duration = .milliseconds(1_500)
        /// Streams to each node; callers are spread over them.
        public var streamsPerNode = 1
        /// A session of writes lasts this long on the servers, at most 25 hours, and is renewed after half of it. It
        /// must outlast `deadline` and the difference between the clocks here and there.
        public var sessionLifetime: Duration = .seconds(3_600)
        /// TLS and credentials.
        public var security: ClientSecurity = .plaintext
        /// Spreads reads over all replicas of a group. They stay linearizable, at the cost of a round trip from the
        /// follower to its leader. A read that a follower cannot serve is retried on the leader.
        public var followerReads: Bool = false

        public init() {}
    }

    /// A pair of a scan. The value of a Redis collection is empty.
    public typealias Pair = (key: [UInt8], value: [UInt8])

    /// The number of a caller that keeps to one of the streams, as those of load generators do.
    @TaskLocal package static var caller: Int?

    let options: Options
    let watchConnections: ConnectionPool
    private let controller: ControllerClient
    private let connections = Mutex<[String: [SessionStream?]]>([:])
    private let state: Mutex<ClientState>
    private let listeners = MapListeners()
    private let watcher = Mutex<Task<Void, Never>?>(nil)
    private let spread = Atomic<Int>(0)
    private let isShutDown: Atomic<Bool> = Atomic(false)

    /// - Parameter endpoints: HOST:PORT of some hosts, or of hand-run controller nodes. One host is enough: it forwards
    ///   the connections to replicas that the client cannot reach.
    public init(endpoints: [String], options: Options = Options()) {
        var options = options
        options.security = options.security.connecting(byDefaultThrough: endpoints)
        self.options = options
        watchConnections = options.security.makeConnectionPool()
        controller = ControllerClient(endpoints: endpoints, deadline: options.deadline, security: options.security)
        state = Mutex(
            ClientState(
                attemptPatience: options.attemptPatience, sessionLifetime: options.sessionLifetime,
                seed: .random(in: .min ... .max)))
    }

    /// One of the threads that carry connections. Tasks that prefer it (`Task(executorPreference:)`) ask and are answered without a
    /// change of threads, and what they ask together leaves together. For tasks that do little between operations, and never block.
    public static func executor() -> any TaskExecutor { EventLoops.next() }

    /// For a program of this package, before it connects or listens.
    package static func prepareProcess(eventLoops: Int?, default defaultCount: Int?) {
        EventLoops.prepare(count: eventLoops, defaultCount: defaultCount)
    }

    /// The streams would go on by themselves.
    deinit { close() }

    /// Ends the sessions of this client's writes, so that the servers need not remember them until they end by
    /// themselves, and closes the connections. What can't be told within a second is left to the sessions' ends.
    ///
    /// Later operations throw `failedPrecondition`.
    public func shutdown() async {
        isShutDown.store(true, ordering: .relaxed)
        let sessions = state.withLock { $0.sessions.retireAll() }
        let end = ClientClock.now + .seconds(1)
        await withTaskGroup(of: Void.self) { group in
            for (shard, token) in sessions {
                group.addTask {
                    var call = KvCall(.shard(shard), isWrite: false, end: end)
                    let step: KvCall.Step = self.begin(&call)
                    _ = try? await self.carryOn(&call, from: step) { _ in .operation(.closeSession(shard, token: token))
                    }
                }
            }
        }
        close()
    }

    public func close() {
        watcher.withLock { $0.take() }?.cancel()
        state.withLock { $0.watch = MapWatch() }
        for stream in connections.withLock({ $0.values.joined() }) { stream?.close() }
        watchConnections.keepOnly([])
    }

    // MARK: - Operations

    /// The value of a key, or `nil`.
    public func get(_ key: [UInt8]) async throws(ClientError) -> [UInt8]? {
        try check(key)
        let call = KvCall(.key(key), isWrite: false, end: ClientClock.now + options.deadline)
        let answer = try await carryOut(call) { _ in .operation(.get(key: key)) }
        guard case .value(let value) = answer.result else { throw Self.confused }
        return value
    }

    public func put(_ key: [UInt8], _ value: [UInt8]) async throws(ClientError) {
        _ = try await putReturningVersion(key, value)
    }

    /// Like `put`, and returns the key's new version for `replace`. That is 0 before cluster version 5.
    public func putReturningVersion(_ key: [UInt8], _ value: [UInt8]) async throws(ClientError) -> UInt64 {
        try check(key, value)
        let call = KvCall(.key(key), isWrite: true, end: ClientClock.now + options.deadline)
        let response = try await carryOut(call) { .operation(.write(key: key, .put(value: value), $0)) }
        guard case .written(.put) = response.result else { throw Self.confused }
        return response.version
    }

    /// Appends to the value, an absent one counting as empty; returns its length afterwards.
    public func append(_ key: [UInt8], _ value: [UInt8]) async throws(ClientError) -> Int {
        try check(key, value)
        guard case .appended(let length) = try await write(key, .append(value: value)) else { throw Self.confused }
        return length
    }

    /// Returns whether the key existed.
    public func delete(_ key: [UInt8]) async throws(ClientError) -> Bool {
        try check(key)
        guard case .deleted(let existed) = try await write(key, .delete) else { throw Self.confused }
        return existed
    }

    /// Replaces the value if it is `expected` (`nil`: absent) by `value` (`nil`: nothing); returns whether it was.
    public func compareAndSet(
        _ key: [UInt8], expected: [UInt8]?, value: [UInt8]?
    ) async throws(ClientError) -> Bool {
        try check(key, value ?? [])
        try check(key, expected ?? [])
        let reply = try await write(key, .compareAndSet(expected: expected, value: value))
        guard case .compared(let succeeded) = reply else { throw Self.confused }
        return succeeded
    }

    // MARK: - What the shards themselves are asked

    /// - Parameter changes: it may have been done, though nobody has answered.
    func ask(
        _ operation: KvRequest.Operation, of shard: ShardID, changes: Bool = false
    ) async throws(ClientError) -> KvResponse.Result {
        let call = KvCall(.shard(shard), isWrite: false, changes: changes, end: ClientClock.now + options.deadline)
        return try await carryOut(call) { _ in .operation(operation) }.result
    }

    func controllerMap() async throws(ClientError) -> ShardMap {
        try checkCanStart()
        return try await controller.query().map
    }

    // MARK: - Attempts

    package static var confused: ClientError {
        ClientError(.internal, "the server returned an unexpected response type")
    }

    var hasShutDown: Bool { isShutDown.load(ordering: .relaxed) }

    func checkCanStart() throws(ClientError) {
        if hasShutDown {
            throw ClientError(.failedPrecondition, "the client was shut down; create a new one")
        }
        if Task.isCancelled { throw ClientError(.unavailable, "the operation was cancelled before it was sent") }
    }

    private func check(_ key: [UInt8], _ value: [UInt8] = []) throws(ClientError) {
        do throws(KeyspaceError) {
            try Limits.check(key: key)
            try Limits.check(value: value)
        } catch {
            throw ClientError(.invalidArgument, error.description)
        }
    }

    private func write(_ key: [UInt8], _ operation: KeyOperation) async throws(ClientError) -> KeyReply {
        let call = KvCall(.key(key), isWrite: true, end: ClientClock.now + options.deadline)
        let answer = try await carryOut(call) { .operation(.write(key: key, operation, $0)) }
        guard case .written(let reply) = answer.result else { throw Self.confused }
        return reply
    }

    /// Does what the core says until the operation is over.
    ///
    /// - Parameter operation: what to send, made anew for each attempt.
    func carryOut(
        _ started: KvCall, _ operation: (SessionStamp?) -> KvRequest.Body
    ) async throws(ClientError) -> KvResponse {
        try checkCanStart()
        var call = started
        call.allowsFollower = options.followerReads
        let step = begin(&call)
        return try await carryOn(&call, from: step, operation)
    }

    /// The same for who must not wait. It takes a task only if its first attempt doesn't settle it.
    ///
    /// - Parameter done: called once, on any thread.
    func carryOut(
        _ started: KvCall, _ operation: @escaping @Sendable (SessionStamp?) -> KvRequest.Body,
        done: @escaping @Sendable (Result<KvResponse, ClientError>) -> Void
    ) {
        @Sendable func persist(_ call: KvCall, from step: KvCall.Step) {
            Task {
                var call = call
                do throws(ClientError) { done(.success(try await carryOn(&call, from: step, operation))) } catch {
                    done(.failure(error))
                }
            }
        }
        var call = started
        let step = begin(&call)
        guard case .ask(let ask) = step, let stream = stream(ask.address) else { return persist(call, from: step) }
        let waiter = SessionStream.Waiter.callback { [self, call] outcome in
            var call = call
            let step = state.withLock { call.heard(outcome, &$0, now: ClientClock.now) }
            guard case .done(let result) = step else { return persist(call, from: step) }
            done(.success(KvResponse(result, version: call.version)))
        }
        let asked: KvRequest = call.request(ask, operation(ask.stamp))
        stream.send(asked, ask.patience, of: call, for: waiter)
    }

    private func begin(_ call: inout KvCall) -> KvCall.Step {
        let (step, watches) = state.withLock { state in
            let now = ClientClock.now
            return (call.begin(&state, now: now, wall: ClientClock.wall), state.watch.used(now: now))
        }
        if watches { watchMap() }
        return step
    }

    /// Carries out a `MapWatch`. It doesn't keep the client alive.
    private func watchMap() {
        let task = Task { [weak self, controller] in
            while let known = self?.watchedMap() {
                let start = ClientClock.now
                let map = try? await controller.query(newerThan: known, wait: MapWatch.wait, yields: true).map
                if let map { self?.adopt(map) }
                let rest = MapWatch.rest(
                    afterNews: map?.number ?? 0 > known, waited: map == nil ? .zero : ClientClock.now - start)
                guard await ClientClock.sleep(until: ClientClock.now + rest) else { return }
            }
        }
        watcher.withLock { exchange(&$0, with: task) }?.cancel()
    }

    private func watchedMap() -> UInt64? {
        state.withLock { $0.watch.goesOn(now: ClientClock.now) ? $0.routes.number : nil }
    }

    /// The group to which this client now sends a shard's requests.
    package func group(of shard: ShardID) -> GroupID? { state.withLock { $0.routes.group(of: shard) } }

    package func adopt(_ map: ShardMap) { state.withLock { $0.routes.adopt(map) } }

    private func carryOn(
        _ call: inout KvCall, from first: KvCall.Step, _ operation: (SessionStamp?) -> KvRequest.Body
    ) async throws(ClientError) -> KvResponse {
        var step = first
        while true {
            switch step {
            case .ask(let ask):
                let asked: KvRequest = call.request(ask, operation(ask.stamp))
                let outcome =
                    await stream(ask.address)?.send(asked, ask.patience, of: call) ?? .notSent
                step = state.withLock { call.heard(outcome, &$0, now: ClientClock.now) }
            case .askMap(let until):
                let answer = await askMap(patience: until - ClientClock.now)
                step = tell(answer, to: &call)
                listeners.tell(answer)
            case .awaitMap(let until):
                let answer = await awaitMap(until: until)
                // It would wait again, and be sent away again at once.
                if case .failure = answer, Task.isCancelled {
                    step = state.withLock { call.cancelled(&$0) }
                } else {
                    step = tell(answer, to: &call)
                }
            case .openSession:
                let token = RandomBytes.make(SessionStamp.tokenBytes)
                step = state.withLock { call.opened(token, &$0, now: ClientClock.now) }
            case .wait(let until):
                let isOver = await !ClientClock.sleep(until: until)
                step = state.withLock { state in
                    isOver ? call.cancelled(&state) : call.woken(&state, now: ClientClock.now)
                }
            case .done(let result): return KvResponse(result, version: call.version)
            case .failed(let failure): throw ClientError(failure)
            }
        }
    }

    private func stream(_ address: String) -> SessionStream? {
        let place =
            options.streamsPerNode <= 1
            ? 0 : (Self.caller ?? spread.add(1, ordering: .relaxed).oldValue) % options.streamsPerNode
        return connections.withLock { connections in
            var streams = connections[address] ?? Array(repeating: nil, count: max(1, options.streamsPerNode))
            if let stream = streams[place], !stream.isBroken { return stream }
            guard let endpoint = Address(toCall: address) else { return nil }
            let stream = SessionStream(endpoint, security: options.security)
            streams[place] = stream
            connections[address] = streams
            return stream
        }
    }

    var routes: FlotillaClientCore.RoutingTable { state.withLock { $0.routes } }

    /// Asks the controller only if the client has no shard map yet.
    package func loadedRoutes() async throws(ClientError) -> FlotillaClientCore.RoutingTable {
        try checkCanStart()
        let end = ClientClock.now + options.deadline
        while true {
            let wish = state.withLock {
                $0.routes.isEmpty ? $0.wishForMap(beyond: nil, until: end, now: ClientClock.now) : .goOn
            }
            let answer: MapListeners.Answer
            switch wish {
            case .goOn: return routes
            case .wait: answer = await awaitMap(until: end)
            case .ask: answer = await askMapForAll(until: end)
            }
            switch answer {
            case .success(let map):
                adopt(map)
                return routes
            case .failure(let error):
                // A caller that only waited for another one's request sends its own.
                if wish == .ask || error.code != .unavailable || Task.isCancelled || ClientClock.now >= end {
                    throw error
                }
            }
        }
    }

    /// Asks the controller briefly for a newer map, unless another caller has just done so.
    func refreshMap() async {
        let end = ClientClock.now + ClientState.mapPatience
        guard state.withLock({ $0.wishForMap(beyond: nil, until: end, now: ClientClock.now) }) == .ask else { return }
        if case .success(let map) = await askMapForAll(until: end) { adopt(map) }
    }

    private func askMapForAll(until end: Duration) async -> MapListeners.Answer {
        let answer = await askMap(patience: end - ClientClock.now)
        state.withLock { $0.questionIsOver() }
        listeners.tell(answer)
        return answer
    }

    private func tell(_ answer: MapListeners.Answer, to call: inout KvCall) -> KvCall.Step {
        state.withLock { state in
            switch answer {
            case .success(let map): call.mapArrived(map, &state, now: ClientClock.now)
            case .failure(let error): call.mapMissing(error.core, &state, now: ClientClock.now)
            }
        }
    }

    private func awaitMap(until end: Duration) async -> MapListeners.Answer {
        await listeners.hear { self.state.withLock { $0.isAskingForMap(until: end) } }
    }

    private func askMap(patience: Duration) async -> Result<ShardMap, ClientError> {
        do throws(ClientError) {
            let held = try await controller.query(patience: patience)
            return .success(held.map)
        } catch {
            return .failure(error)
        }
    }
}
