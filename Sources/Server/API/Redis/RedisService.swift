internal import FlotillaAuth
internal import FlotillaListeners
internal import FlotillaPipeline
internal import FlotillaRESP
internal import Keyspace
internal import Logging
internal import RaftHost
internal import RaftLog
internal import Synchronization

/// The state that a node's Redis connections share.
final class RedisService: Sendable {
    let backend: any RedisBackend
    /// `nil` on a gateway.
    let group: LocalGroup?
    /// `nil` except on a gateway.
    let discovery: Discovery?
    let isSentinel: Bool
    let pipeline: RequestPipeline
    let broker: PubSubBroker
    let notifier: KeyspaceNotifier
    let directory: RedisDirectory
    let meters: RedisMeters
    let memory: MemoryLedger
    let access: AccessControl
    let password: [UInt8]?
    /// Of `password`, on a node with TLS.
    let passwordHash: PasswordHash?
    let caches: SharedCaches
    let databaseSizes: DatabaseSizes = DatabaseSizes()
    let port: Mutex<Int> = Mutex(0)
    let status: @Sendable () async throws -> NodeStatus

    /// Commands for other nodes are forwarded instead of redirected.
    var isProxy: Bool { backend.redisRouting != .cluster }
    var isStandalone: Bool { backend.redisRouting == .standalone }
    /// A node that forwards accepts writes, so its clients must take it for a master.
    var isReplica: Bool { !isProxy && group?.isLeader == false }

    init(
        _ backend: any RedisBackend, _ pipeline: RequestPipeline, _ broker: PubSubBroker, _ notifier: KeyspaceNotifier,
        _ caches: SharedCaches, memory: MemoryLedger,
        meters: RedisMeters, discovery: Discovery? = nil, isSentinel: Bool = false,
        status: @escaping @Sendable () async throws -> NodeStatus
    ) {
        let options = backend.options
        (self.backend, self.pipeline, self.broker, access) = (backend, pipeline, broker, backend.access)
        (self.memory, self.meters, self.status, password) = (memory, meters, status, options.respPassword)
        (self.notifier, self.caches, group) = (notifier, caches, backend as? LocalGroup)
        (self.discovery, self.isSentinel) = (discovery, isSentinel)
        passwordHash = options.tls == nil ? nil : password.flatMap { try? PasswordHash(password: $0) }
        let calls = group?.node.statusCalls ?? StatusCalls(security: options.outgoing)
        directory = RedisDirectory { await calls.status(of: $0, isBrief: $1) }
        memory.showsOut { RedisConnection.evict($0, of: meters.clients) }
    }

    /// The number of replicas that have every acknowledged write.
    var quorum: Int {
        if let group { return group.node.host?.status.membership.quorum ?? 1 }
        // The map may list a learner, so an even count rounds down.
        return backend.map?.groups.values.map { ($0.addresses.count + 1) / 2 }.min() ?? 1
    }

    /// The process may listen on all of its addresses.
    var advertisedAddress: Address {
        let options = backend.options
        return options.respAdvertised ?? Address(host: Address(options.address)?.host ?? "", port: port.withLock { $0 })
    }

    func listen(on address: Address, connectionsMax: Int) async throws -> RedisListener {
        try await RedisListener([(address, self)], connectionsMax: connectionsMax)
    }

    func didListen(on endpoint: Address) {
        port.withLock { $0 = endpoint.port }
        group?.node.servesRESP(at: advertisedAddress)
        backend.log.info("serving \(isSentinel ? "Sentinel" : "Redis") clients on \(endpoint)")
    }

    /// A node serves keys a moment before it has the map.
    func shardMap() async throws(KvError) -> ShardMap {
        if let refusal = (backend as? GatewayState)?.refusal { throw refusal }
        let deadline = ContinuousClock.now + .seconds(2)
        while backend.map == nil, .now < deadline, (try? await Task.sleep(for: .milliseconds(10))) != nil {}
        guard let map = backend.map, map.shardCount > 0 else {
            throw KvError(.unavailable, "this node has not received the shard map yet")
        }
        return map
    }
}
