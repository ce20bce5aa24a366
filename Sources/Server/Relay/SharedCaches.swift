internal import FlotillaPipeline
internal import FlotillaRESP
internal import FlotillaScripting
internal import Synchronization

/// Shares scripts and `SCAN` cursors between nodes, because a client's next command may reach another one.
///
/// `SCRIPT LOAD`, `SCRIPT FLUSH` and a graceful stop send to all peers. Everything else is fetched on a miss.
/// `CLIENT LIST` and `CLIENT KILL` reach the peers' connections the same way.
final class SharedCaches: Sendable {
    private static let messageBytesMax: Int = 3 << 20
    private static let issuersMax: Int = 4_096
    private static let timeout: Duration = .seconds(1)
    /// After a timeout, a peer gets the short one for a while, so that it does not delay every command.
    private static let suspicion: (timeout: Duration, duration: Duration) = (.milliseconds(50), .seconds(5))

    let scripts: ScriptCache = ScriptCache()
    private let cursors: SharedScanCursors
    private let clients: RedisClients?
    private let backend: any RedisBackend
    private let links: RelayLinks
    /// By `ScanCursors.series`.
    private let issuers: Mutex<[UInt64: String]> = Mutex([:])
    private let suspectUntil: Mutex<[String: ContinuousClock.Instant]> = Mutex([:])

    init(_ backend: any RedisBackend, _ cursors: SharedScanCursors, _ clients: RedisClients?) {
        (self.backend, self.cursors, self.clients) = (backend, cursors, clients)
        links = RelayLinks(from: backend.options.address, security: backend.options.outgoing) { backend.clusterID }
    }

    /// Cluster clients address each node themselves.
    private var peers: Set<String> {
        backend.redisRouting == .cluster ? [] : backend.relayPeers.subtracting([backend.options.address])
    }

    /// A script's cursor comes from its group's leader.
    private var cursorPeers: Set<String> { peers.union(backend.mappedNodes) }

    func respond(to request: CacheRequest) -> CacheResponse {
        switch request {
        case .find(.cursor(let cursor)): return CacheResponse(cursorKey: cursors.resumeIssued(cursor)?.after)
        case .find(.scripts(let names)):
            return CacheResponse(scripts: Self.fitting(names.prefix(CacheMiss.scriptsMax).compactMap(scripts.source)))
        case .store(let sources): for source in sources { scripts.insert(source) }
        case .flushScripts: scripts.removeAll()
        case .clients(let query):
            return CacheResponse(clients: clients?.execute(query, bytesMax: Self.messageBytesMax) ?? [:])
        }
        return CacheResponse()
    }

    func broadcast(_ request: CacheRequest) async { await send(request, to: peers) { _, _ in false } }

    /// Executes the query on all peers that respond, and adds their connections to this node's.
    func clusterClients(_ query: ClientQuery, local: [Int64: String]) async -> [Int64: String] {
        var (query, found) = (query, local)
        query.ids?.subtract(local.keys)
        guard query.ids?.isEmpty != true else { return found }
        // A client's address means one connection, but its machine may use the same port towards another host.
        let waves = query.address == nil ? [peers] : peers.sorted().map { [$0] }
        for wave in waves where query.address == nil || found.isEmpty {
            await send(.clients(query), to: wave) { _, response in
                found.merge(response.clients) { own, _ in own }
                return query.ids?.allSatisfy { found[$0] != nil } == true
            }
        }
        return found
    }

    /// Keeps the scripts in use through a rolling restart.
    func handOverScripts() async {
        let sources = Self.fitting(scripts.sourcesByRecentUse)
        if !sources.isEmpty { await broadcast(.store(scripts: sources)) }
    }

    func fetch(_ miss: CacheMiss) async {
        switch miss {
        case .scripts(let names):
            await send(.find(miss), to: peers) { _, response in
                for source in response.scripts { scripts.insert(source) }
                return names.allSatisfy { scripts.source(named: $0) != nil }
            }
        case .cursor(let cursor):
            // Without its issuer, the scan repeats the cursor's shard.
            await cursors.adopt(cursor, after: key(before: cursor) ?? [])
        }
    }

    private func key(before cursor: UInt64) async -> [UInt8]? {
        let series = ScanCursors.series(of: cursor)
        let likely: Set<String> = issuers.withLock { $0[series].map { [$0] } } ?? []
        var key: [UInt8]?
        for candidates in [likely, cursorPeers.subtracting(likely)] where key == nil {
            await send(.find(.cursor(cursor)), to: candidates) { peer, response in
                guard response.cursorKey != nil else { return false }
                key = response.cursorKey
                issuers.withLock { issuers in
                    if issuers.count >= Self.issuersMax { issuers = [:] }
                    issuers[series] = peer
                }
                return true
            }
        }
        return key
    }

    /// Returns once `isEnough` is true for a response, or all calls have ended.
    private func send(_ request: CacheRequest, to peers: Set<String>, isEnough: (String, CacheResponse) -> Bool) async {
        await withTaskGroup(of: (String, CacheResponse?).self) { tasks in
            for peer in peers {
                tasks.addTask {
                    let response = await self.call(peer, request)
                    return (peer, response)
                }
            }
            for await case (let peer, let response?) in tasks where isEnough(peer, response) {
                return tasks.cancelAll()
            }
        }
    }

    private func call(_ peer: String, _ request: CacheRequest) async -> CacheResponse? {
        let start = ContinuousClock.now
        var isSuspect = suspectUntil.withLock { start < $0[peer] ?? start }
        if case .clients(let query) = request, query.kills { isSuspect = false }
        let response = await links.exchangeCache(
            request, with: peer, timeout: isSuspect ? Self.suspicion.timeout : Self.timeout)
        if response != nil || .now - start > Self.timeout / 2 {
            suspectUntil.withLock { $0[peer] = response == nil ? .now + Self.suspicion.duration : nil }
        }
        return response
    }

    /// Forgets former peers. Call it every second.
    func tick() {
        links.keepOnly(cursorPeers)
        suspectUntil.withLock { $0 = $0.filter { .now < $0.value } }
    }

    private static func fitting(_ sources: [[UInt8]]) -> [[UInt8]] {
        var bytes = 0
        return sources.prefix { source in
            bytes += source.count + 8
            return bytes <= messageBytesMax
        }
    }
}
