internal import Engines
internal import FlotillaDataModel
package import FlotillaRESP
internal import FlotillaSharding
internal import Keyspace
internal import Synchronization

/// relay.proto describes each kind.
package enum WaitMessage: Sendable {
    case wait(BlockedClient, waited: UInt64)
    case cancelWait(UInt64)
    case wake(UInt64, key: [UInt8], version: UInt64)
}

/// Wakes blocked Redis clients when their keys change (docs/internals/requests.md).
///
///     client's node ──wait, cancelWait──> every member of the owning group
///                   <────────wake──────── its leader
///
/// Messages may be lost, so waits and wake-ups are repeated every second.
package final class WaitCoordinator: Sendable {
    private struct LocalWait {
        let client: BlockedClient
        let since: UInt64
        let wake: @Sendable () -> Void
        /// The nodes that it is registered with.
        var members: [String] = []
        /// The key versions that it was last woken for.
        var versions: [[UInt8]: UInt64] = [:]
    }

    private struct State {
        var queues: WaitQueues = WaitQueues()
        /// Keys that are being read. True if the key must be read again afterwards.
        var probes: [[UInt8]: Bool] = [:]
    }

    private let group: any GroupReplica
    private let host: any PipelineHost
    private let routes: ShardRoutes
    /// While no client waits, a write costs one atomic load.
    private let isActive: Atomic<Bool> = Atomic(false)
    private let local: Mutex<[UInt64: LocalWait]> = Mutex([:])
    private let state: Mutex<State> = Mutex(State())

    init(_ host: any PipelineHost, _ group: any GroupReplica, _ routes: ShardRoutes) {
        (self.host, self.group, self.routes) = (host, group, routes)
    }

    var now: UInt64 { host.nanoseconds / 1_000_000 }

    /// Call it every second. Returns the nodes whose clients wait here.
    func tick() -> Set<String> {
        renewAll()
        let (keys, nodes) = update {
            $0.expire(now: now)
            return ($0.keys, $0.nodes)
        }
        probe(keys.sorted { $0.lexicographicallyPrecedes($1) })
        return nodes
    }

    package func receive(_ message: WaitMessage, from node: String) {
        switch message {
        case .wait(let client, let waited):
            // A key may have changed between the client's attempt and its registration.
            if update({ $0.register(client, of: node, waited: waited, now: now) }) {
                probe(client.keys)
            }
        case .cancelWait(let id): probe(update { $0.remove(id) })
        case .wake(let id, let key, let version):
            let isKnown: Bool = local.withLock { local in
                if local[id]?.versions.updateValue(version, forKey: key) != version { local[id]?.wake() }
                return local[id] != nil
            }
            if !isKnown { send(.cancelWait(id), to: node) }
        }
    }

    private func send(_ message: WaitMessage, to node: String) {
        if node == group.address { receive(message, from: node) } else { group.send(message, to: node) }
    }

    // MARK: - On the client's node

    /// - Parameter wake: must not block or call this object.
    func begin(_ client: BlockedClient, since: UInt64, wake: @escaping @Sendable () -> Void) {
        local.withLock { $0[client.id] = LocalWait(client: client, since: since, wake: wake) }
        register(client.id)
    }

    package var blockedCount: Int { local.withLock { $0.count } }

    /// Whether this node knows of a competing client on each of the keys.
    func hasClients(aheadOf client: BlockedClient) -> Bool { state.withLock { $0.queues.hasClients(aheadOf: client) } }

    /// For a client whose attempt was not executed.
    func wakeAgain(_ id: UInt64) { local.withLock { $0[id]?.versions = [:] } }

    func end(_ id: UInt64) {
        for member in local.withLock({ $0.removeValue(forKey: id) })?.members ?? [] {
            send(.cancelWait(id), to: member)
        }
    }

    func renewAll() {
        for (_, id) in local.withLock({ $0.map { ($0.value.since, $0.key) } }).sorted(by: <) { register(id) }
    }

    private func register(_ id: UInt64) {
        guard let wait = local.withLock({ $0[id] }), let key = wait.client.keys.first else { return }
        let members = Set(owners(of: key) + [group.address]).sorted()
        local.withLock { $0[id]?.members = members }
        for member in members { send(.wait(wait.client, waited: now - wait.since), to: member) }
    }

    /// Includes the target of a migration.
    private func owners(of key: [UInt8]) -> [String] {
        guard let map = routes.map, let row = map.row(Slot.shard(of: key, shardCount: map.shardCount)) else {
            return []
        }
        return Set([row.gid, row.move?.to ?? row.gid]).flatMap { map.groups[$0]?.addresses ?? [] }
    }

    // MARK: - In the owning group

    private func update<Result: Sendable>(_ body: (inout WaitQueues) -> Result) -> Result {
        state.withLock { state in
            defer { isActive.store(!state.queues.isEmpty, ordering: .sequentiallyConsistent) }
            return body(&state.queues)
        }
    }

    @inline(__always)
    func keysChanged(_ keys: @autoclosure () -> [[UInt8]]) {
        if isActive.load(ordering: .sequentiallyConsistent) { probe(keys()) }
    }

    /// Reads the keys before it wakes anyone, because a futile attempt would cost a log entry.
    private func probe(_ keys: [[UInt8]]) {
        guard group.isLeader else { return }
        let started = state.withLock { state in
            keys.filter { key in
                state.queues.hasClients(on: key)
                    && state.probes.updateValue(state.probes[key] != nil, forKey: key) == nil
            }
        }
        guard !started.isEmpty else { return }
        group.read { [self] view in
            do throws(EngineError) {
                if let view { try wakeClients(on: started, GroupReader(group.layout, in: view)) }
            } catch { _ = group.unreadable(error) }
            probe(state.withLock { state in started.filter { state.probes.removeValue(forKey: $0) == true } })
        }
    }

    private func wakeClients(on keys: [[UInt8]], _ reader: GroupReader) throws(EngineError) {
        guard let shardCount = try routes.shardCount(in: reader) else { return }
        for key in keys {
            guard case .success(let record) = try reader.record(of: key, shardCount: shardCount) else { continue }
            for (id, node) in state.withLock({ $0.queues.next(on: key, exists: record != nil) }) {
                send(.wake(id, key: key, version: record?.version ?? 0), to: node)
            }
        }
    }
}
