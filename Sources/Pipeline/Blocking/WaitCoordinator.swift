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
    case wake([UInt64], key: [UInt8], version: UInt64)
}

/// Wakes blocked Redis clients when their keys change (docs/internals/requests.md).
///
///     client's node ──wait, cancelWait──> every member of the owning group
///                   <────────wake──────── its leader
///
/// Messages may be lost, so waits and wake-ups are repeated every second.
///
/// The leader wakes as many clients as there are elements. Each node batches their attempts, and the leader proposes
/// all batches together, in the order of the queue.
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

    /// The longest wait for the attempts of clients that were woken together.
    package static let roundMillisecondsMax: UInt64 = 250

    private let peer: any ClusterPeer
    /// `nil` on a gateway.
    private let group: (any GroupReplica)?
    private let host: any PipelineHost
    private let routes: ShardRoutes
    /// While no client waits, a write costs one atomic load.
    private let isActive: Atomic<Bool> = Atomic(false)
    private let local: Mutex<[UInt64: LocalWait]> = Mutex([:])
    private let state: Mutex<State> = Mutex(State())
    private let localAttempts: WakeOrder<BlockingAttempt>
    private let proposals: WakeOrder<(request: Request, pipeline: RequestPipeline)>

    init(_ host: any PipelineHost, _ peer: any ClusterPeer, _ group: (any GroupReplica)?, _ routes: ShardRoutes) {
        (self.host, self.peer, self.group, self.routes) = (host, peer, group, routes)
        localAttempts = WakeOrder(host) { BlockingAttempt.execute($0[...]) }
        proposals = WakeOrder(host) { held in
            var submission = held[0].pipeline.newSubmission()
            for (request, pipeline) in held { _ = pipeline.route(request, in: &submission) }
            held[0].pipeline.submit(&submission)
        }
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
        case .cancelWait(let id):
            probe(update { $0.remove(id) })
            proposals.arrive(nil, for: [id])
        case .wake(let ids, let key, let version):
            let unknown = local.withLock { local in
                let woken = ids.filter { id in
                    local[id] != nil && local[id]?.versions.updateValue(version, forKey: key) != version
                }
                if woken.count > 1 { localAttempts.expect(woken, on: key) }
                for id in woken { local[id]?.wake() }
                return ids.filter { local[$0] == nil }
            }
            for id in unknown { send(.cancelWait(id), to: node) }
        }
    }

    private func send(_ message: WaitMessage, to node: String) {
        if node == peer.address { receive(message, from: node) } else { peer.send(message, to: node) }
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

    /// Executes it together with the attempts of the clients that were woken with this one.
    func execute(_ attempt: BlockingAttempt, of id: UInt64) {
        if !localAttempts.arrive(attempt, for: [id]) { BlockingAttempt.execute([attempt]) }
    }

    /// For a woken client that cannot try now.
    func skip(_ id: UInt64) { localAttempts.arrive(nil, for: [id]) }

    func end(_ id: UInt64) {
        for member in local.withLock({ $0.removeValue(forKey: id) })?.members ?? [] {
            send(.cancelWait(id), to: member)
        }
        skip(id)
    }

    func renewAll() {
        for (_, id) in local.withLock({ $0.map { ($0.value.since, $0.key) } }).sorted(by: <) { register(id) }
    }

    private func register(_ id: UInt64) {
        guard let wait = local.withLock({ $0[id] }), let key = wait.client.keys.first else { return }
        let members = Set(owners(of: key) + [peer.address]).sorted()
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

    /// Returns true if the write is routed again later, with the attempts of other woken clients.
    @inline(__always)
    func holds(_ request: Request, for pipeline: RequestPipeline) -> Bool {
        guard isActive.load(ordering: .relaxed), let batch = request.batch, batch.first.wokenAttempt != nil else {
            return false
        }
        let clients = (0..<batch.count).compactMap { batch[$0].wokenAttempt?.client }
        return proposals.arrive((request, pipeline), for: clients)
    }

    @inline(__always)
    func applied(_ request: Request, _ result: Result<GroupReply, KvError>) {
        guard isActive.load(ordering: .sequentiallyConsistent), let batch = request.batch else { return }
        let transactions = [batch.first] + batch.rest
        var keys = transactions.flatMap { $0.writtenKeys }
        if batch.first.wokenAttempt != nil, case .success(.transacted(let outcome)) = result {
            keys += endAttempts(transactions, outcome)
        }
        probe(keys)
    }

    /// Removes served clients without waiting for their nodes, so that the next wake-up does not count them.
    private func endAttempts(_ transactions: [Transaction], _ outcome: CommandOutcome) -> [[UInt8]] {
        let attempts = zip(transactions.compactMap { $0.wokenAttempt }, outcome.answers)
        let served = attempts.filter { $0.command.retry(after: $1) == nil }.map { $0.0.client }
        defer { proposals.arrive(nil, for: attempts.map { $0.0.client }) }
        return update { queues in served.flatMap { queues.remove($0) } }
    }

    /// Reads the keys before it wakes anyone, because a futile attempt would cost a log entry.
    private func probe(_ keys: [[UInt8]]) {
        guard let group, group.isLeader else { return }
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
            let version = record?.version ?? 0
            for (queue, length) in state.withLock({ $0.queues.lengths(on: key, exists: record != nil) }) {
                var count = queue == nil ? length : 1
                if let queue, length > 1, peer.knownVersion.supports(.wakeBatches) {
                    let shard = Slot.shard(of: key, shardCount: shardCount)
                    // Without a count, the first client tries, and its attempt reports the error.
                    let elements = try? record?.availableElements(
                        for: queue, limit: min(length, CommandBatch.countMax),
                        in: reader.speculativeRows(of: shard, at: nil).get())
                    count = elements ?? 1
                }
                let (runs, new) = state.withLock { $0.queues.wake(count, in: queue, on: key, version: version) }
                if queue != nil, count > 1 { proposals.expect(new, on: key) }
                for run in runs { send(.wake(run.ids, key: key, version: version), to: run.node) }
            }
        }
    }
}
