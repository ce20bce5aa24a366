internal import Engines
internal import FlotillaDataModel
internal import FlotillaRESP
internal import FlotillaSharding
internal import Keyspace
internal import RaftHost
internal import Synchronization

/// Wakes blocked Redis clients when their keys change (docs/internals/requests.md).
///
///     client's node ──wait, cancelWait──> every member of the owning group
///                   <────────wake──────── its leader
///
/// Messages may be lost, so waits and wake-ups are repeated every second.
final class WaitCoordinator: Sendable {
    private struct LocalWait {
        let client: BlockedClient
        let since: UInt64
        let wake: @Sendable () -> Void
        /// The nodes that it is registered with.
        var members: Set<String> = []
        /// The key versions that it was last woken for.
        var versions: [[UInt8]: UInt64] = [:]
    }

    private struct State {
        var queues: WaitQueues = WaitQueues()
        /// Keys that are being read. True if the key must be read again afterwards.
        var probes: [[UInt8]: Bool] = [:]
    }

    private let group: LocalGroup
    private let links: RelayLinks
    private let local: Mutex<[UInt64: LocalWait]> = Mutex([:])
    private let state: Mutex<State> = Mutex(State())

    init(_ group: LocalGroup) {
        self.group = group
        links = group.makeRelayLinks()
    }

    func run() async {
        while (try? await Task.sleep(for: .seconds(1))) != nil {
            renewAll()
            let (keys, nodes): ([[UInt8]], Set<String>) = update {
                $0.expire(now: HostClock.monotonic())
                return ($0.keys, $0.nodes)
            }
            probe(keys)
            links.keepOnly(nodes.union(group.mappedNodes))
        }
    }

    func receive(_ message: RelayMessage, from node: String) {
        switch message {
        case .wait(let client, let waited):
            // A key may have changed between the client's attempt and its registration.
            if update({ $0.register(client, of: node, waited: waited, now: HostClock.monotonic()) }) {
                probe(client.keys)
            }
        case .cancelWait(let id): probe(update { $0.remove(id) })
        case .wake(let id, let key, let version):
            let isKnown: Bool = local.withLock { local in
                if local[id]?.versions.updateValue(version, forKey: key) != version { local[id]?.wake() }
                return local[id] != nil
            }
            if !isKnown { send(.cancelWait(id), to: node) }
        case .publish, .listen: break
        }
    }

    private func send(_ message: RelayMessage, to node: String) {
        if node == group.node.options.address { receive(message, from: node) } else { links.send(message, to: node) }
    }

    // MARK: - On the client's node

    /// - Parameter wake: must not block or call this object.
    func begin(_ client: BlockedClient, since: UInt64, wake: @escaping @Sendable () -> Void) {
        local.withLock { $0[client.id] = LocalWait(client: client, since: since, wake: wake) }
        register(client.id)
    }

    var blockedCount: Int { local.withLock { $0.count } }

    /// Whether this node knows of a competing client on each of the keys.
    func hasClients(aheadOf client: BlockedClient) -> Bool { state.withLock { $0.queues.hasClients(aheadOf: client) } }

    /// For a client whose attempt was not executed.
    func wakeAgain(_ id: UInt64) { local.withLock { $0[id]?.versions = [:] } }

    func end(_ id: UInt64) {
        for member in local.withLock({ $0.removeValue(forKey: id) })?.members ?? [] {
            send(.cancelWait(id), to: member)
        }
    }

    /// Call it when the shard map changes, so that a migration's target has the whole queue before it serves the keys.
    func renewAll() {
        for (id, _) in local.withLock({ $0.map { ($0.key, $0.value.since) } }).sorted(by: { $0.1 < $1.1 }) {
            register(id)
        }
    }

    private func register(_ id: UInt64) {
        guard let wait = local.withLock({ $0[id] }), let key = wait.client.keys.first else { return }
        let members: Set<String> = Set(owners(of: key) + [group.node.options.address])
        local.withLock { $0[id]?.members = members }
        for member in members { send(.wait(wait.client, waited: HostClock.monotonic() - wait.since), to: member) }
    }

    /// Includes the target of a migration.
    private func owners(of key: [UInt8]) -> [String] {
        guard let map = group.map, let row = map.row(Slot.shard(of: key, shardCount: map.shardCount)) else { return [] }
        return Set([row.gid, row.move?.to ?? row.gid]).flatMap { map.groups[$0]?.addresses ?? [] }
    }

    // MARK: - In the owning group

    private func update<Result: Sendable>(_ body: (inout WaitQueues) -> Result) -> Result {
        state.withLock { state in
            let wasEmpty: Bool = state.queues.isEmpty
            let result: Result = body(&state.queues)
            if state.queues.isEmpty != wasEmpty {
                let observer: WriteObserver.Handler = { [weak self] in self?.probe($0) }
                group.writeObserver.set(wasEmpty ? observer : nil)
            }
            return result
        }
    }

    /// Reads the keys before it wakes anyone, because a futile attempt would cost a log entry.
    private func probe(_ keys: [[UInt8]]) {
        let started: [[UInt8]] = state.withLock { state in
            keys.filter { key in
                state.queues.hasClients(on: key)
                    && state.probes.updateValue(state.probes[key] != nil, forKey: key) == nil
            }
        }
        guard !started.isEmpty else { return }
        Task { finishProbes(of: started, versions: await versions(of: started)) }
    }

    /// The versions of the keys that this node serves as leader; 0 for an absent key.
    private func versions(of keys: [[UInt8]]) async -> [[UInt8]: UInt64] {
        guard group.isLeader else { return [:] }
        let versions: [[UInt8]: UInt64]? = try? await group.node.read(isUrgent: false) { [group] view in
            let reader: GroupReader = GroupReader(group.node.layout, in: view)
            guard let shardCount = try group.shardCount(in: reader) else { return [:] }
            var versions: [[UInt8]: UInt64] = [:]
            for key in keys {
                guard
                    case .success(let record) = try reader.record(
                        of: key, in: Slot.shard(of: key, shardCount: shardCount))
                else { continue }
                versions[key] = record?.version ?? 0
            }
            return versions
        }
        return versions ?? [:]
    }

    private func finishProbes(of keys: [[UInt8]], versions: [[UInt8]: UInt64]) {
        for (key, version) in versions {
            for (id, node) in state.withLock({ $0.queues.next(on: key, exists: version != 0) }) {
                send(.wake(id, key: key, version: version), to: node)
            }
        }
        probe(state.withLock { state in keys.filter { state.probes.removeValue(forKey: $0) == true } })
    }
}
