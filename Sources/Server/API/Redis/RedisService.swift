internal import FlotillaAdmission
internal import FlotillaAuth
internal import FlotillaPipeline
internal import FlotillaRESP
internal import FlotillaScripting
internal import Keyspace
internal import Logging
internal import Synchronization

/// The state that a node's Redis connections share.
final class RedisService: Sendable {
    let group: LocalGroup
    let pipeline: RequestPipeline
    let broker: PubSubBroker
    let directory: RedisDirectory
    let meters: RedisMeters
    let memory: MemoryLedger
    let access: AccessControl
    let password: [UInt8]?
    /// Of `password`, on a node with TLS.
    let passwordHash: PasswordHash?
    /// Commands for other nodes are forwarded instead of redirected.
    let isProxy: Bool
    let isStandalone: Bool
    let scripts: ScriptCache = ScriptCache()
    let port: Mutex<Int> = Mutex(0)
    let cursors: Mutex<ScanCursors> = Mutex(ScanCursors(seed: .random(in: .min ... .max)))
    let status: @Sendable () async throws -> NodeStatus

    /// A node that forwards accepts writes, so its clients must take it for a master.
    var isReplica: Bool { !isProxy && !group.isLeader }

    init(
        _ group: LocalGroup, _ pipeline: RequestPipeline, _ broker: PubSubBroker, memory: MemoryLedger,
        meters: RedisMeters, status: @escaping @Sendable () async throws -> NodeStatus
    ) {
        let options = group.node.options
        (self.group, self.pipeline, self.broker, access) = (group, pipeline, broker, group.node.access)
        (self.memory, self.meters, self.status, password) = (memory, meters, status, options.respPassword)
        (isStandalone, isProxy) = (options.respStandalone, options.respProxy || options.respStandalone)
        passwordHash = options.tls == nil ? nil : password.flatMap { try? PasswordHash(password: $0) }
        directory = RedisDirectory { await group.node.statusCalls.status(of: $0, isBrief: $1) }
        memory.showsOut { RedisConnection.evict($0, of: meters.clients) }
    }

    func listen(on address: Address, connectionsMax: Int) async throws -> RedisListener {
        let options = group.node.options
        let listener = try await RedisListener(address, tls: options.tls, connectionsMax: connectionsMax, service: self)
        port.withLock { $0 = listener.endpoint.port }
        // The node may listen on all of its addresses.
        let host = Address(options.address)?.host ?? address.host
        group.node.servesRESP(at: options.respAdvertised ?? Address(host: host, port: listener.endpoint.port))
        group.node.log.info("serving Redis clients on \(listener.endpoint)")
        return listener
    }

    /// A node serves keys a moment before it has the map.
    func shardMap() async throws(KvError) -> ShardMap {
        _ = await group.node.waitForReplica(upTo: .seconds(2)) { _ in group.map != nil }
        guard let map = group.map, map.shardCount > 0 else {
            throw KvError(.unavailable, "this node has not received the shard map yet")
        }
        return map
    }
}
