internal import FlotillaPipeline
internal import FlotillaSharding
internal import Keyspace

/// A client that keeps a mirror of its target, and resumes on any node.
final class WatchClient: @unchecked Sendable {
    let target: WatchTarget
    let lists: Bool
    /// The longest pause between two updates, in milliseconds.
    let slowness: UInt64
    var stream: (watcher: Watcher, hub: WatchHub, host: SimulatedHost)?
    var isPulling: Bool = false
    var token: WatchToken?
    /// The version of each key.
    var mirror: [[UInt8]: UInt64] = [:]
    /// The latest committed versions when it connected.
    var committed: [ShardID: UInt64] = [:]

    init(_ target: WatchTarget, lists: Bool, slowness: UInt64) {
        (self.target, self.lists, self.slowness) = (target, lists, slowness)
    }
}

struct WatchScenario {
    let changes: CommittedChanges = CommittedChanges()
    var clients: [WatchClient] = []
    var lockOwners: [LockOwner] = []
    var lastFencingToken: UInt64 = 0
    /// A watch needs the second healing period to read its backlog.
    var isCatchingUp: Bool = false
}

/// The `watch` scenario.
extension World {
    /// A third of the runs keep so little history that tokens expire. In half of those, interests displace each other.
    var hasShortHistory: Bool { options.seed % 3 == 0 }

    var watchLimits: WatchLimits {
        var limits = WatchLimits()
        if hasShortHistory { limits.retention = HistoryRetention(age: 2_000, bytes: 3_000) }
        if options.seed % 6 == 0 { limits.interests.prefixes = 2 }
        limits.pageBytes = [300, 2_000, 1 << 20][Int(options.seed / 3 % 3)]
        limits.cacheBytes = [0, 2_000, 1 << 20][Int(options.seed / 9 % 3)]
        if options.seed % 4 < 2 { limits.unreadBytes = 3_000 }
        limits.progressInterval = 1_000
        return limits
    }

    /// Leaves time for polls and expiry timers to end.
    private var watchersLeaveAt: UInt64 { options.faultyTime + options.healingTime - 6_000 }

    mutating func startWatchers() {
        let targets: [WatchTarget] = [
            .prefix(""), .prefix("key"), .prefix("{"), .prefix("{r0}"), .key("key0"), .key("key2"),
        ]
        for _ in 0..<5 {
            let client = WatchClient(targets[Int(delay(6)) - 1], lists: chance(60), slowness: pick([1, 1, 30, 600]))
            watches.clients.append(client)
            queue.schedule(.redis { $0.steer(client) }, at: 800 + delay(4_000))
        }
        let finish: (inout World) -> Void = { world in
            let (committed, tokens) = (world.watches.changes.latestVersions, world.watches.clients.map(\.token))
            world.queue.schedule(
                .redis { try $0.stopWatchers(expecting: committed, after: tokens) }, at: world.watchersLeaveAt)
        }
        queue.schedule(.redis(finish), at: watchersLeaveAt - 3_000)
        if options.usesRedis, !options.upgrades { startLockOwners() }
    }

    private mutating func steer(_ client: WatchClient) {
        guard now < watchersLeaveAt else { return }
        var pause = delay(200)
        if let stream = client.stream, !stream.host.isAlive || !isHealed && chance(4) {
            disconnect(client)
            pause = delay(pick([10, 500, 5_000]))
        } else if client.stream == nil, let node = nodes.indices.randomElement(using: &random),
            let frontEnd = frontEnd(of: node)
        {
            let (hub, host) = (frontEnd.watches, frontEnd.host)
            let start =
                client.token.flatMap { WatchToken($0.description) }.map(Watcher.Start.after)
                ?? (client.lists ? .initial : .now)
            let watcher = Watcher(client.target, from: start, for: Caller(origin: .unknown)) {
                host.emit { world, _ in world.schedulePull(client) }
            }
            (client.stream, client.committed) = ((watcher, hub, host), watches.changes.latestVersions)
            note(node, "opens a watch of \(String(decoding: client.target.bytes, as: UTF8.self))")
            if client.token != nil { report.redis[.resumedWatches] += 1 }
            after(1, on: node) { _ in hub.open(watcher) }
        }
        queue.schedule(.redis { $0.steer(client) }, at: now + pause)
    }

    private mutating func disconnect(_ client: WatchClient) {
        guard let (watcher, hub, host) = client.stream.take() else { return }
        client.isPulling = false
        if host.isAlive { after(1, on: host.index) { _ in hub.close(watcher) } }
    }

    private mutating func schedulePull(_ client: WatchClient) {
        guard let (watcher, hub, host) = client.stream, host.isAlive, !exchange(&client.isPulling, with: true) else {
            return
        }
        after(delay(isHealed ? 1 : client.slowness), on: host.index) { world in
            guard client.stream?.watcher === watcher else { return }
            client.isPulling = false
            do {
                guard let update = try hub.next(for: watcher) else { return }
                try world.check(update, of: client)
                world.schedulePull(client)
            } catch let failure as WatchFailure {
                world.note(host.index, "ends a watch: \(failure)")
                world.disconnect(client)
                if failure == .expired { try world.expire(client) }
            }
        }
    }

    private mutating func expire(_ client: WatchClient) throws {
        guard hasShortHistory || watches.changes.hasDiscardedHistory else {
            try violate("a watch expires, although no history was dropped")
        }
        (client.token, client.mirror) = (nil, [:])
        report.redis[.expiredWatches] += 1
    }

    /// - Parameter earlier: each client's token when `committed` was taken.
    private mutating func stopWatchers(expecting committed: [ShardID: UInt64], after earlier: [WatchToken?]) throws {
        // With the smallest pages, each change of a long key takes a round trip. A watch that stands still gets no time.
        let behind = zip(watches.clients, earlier).filter { client, _ in
            client.token != nil && (try? checkReached(committed, by: client, "")) == nil
        }
        if watchLimits.pageBytes < Limits.shortKeyBytesMax, !behind.isEmpty, behind.allSatisfy({ $0.token != $1 }),
            !exchange(&watches.isCatchingUp, with: true)
        {
            return queue.schedule(
                .redis { try $0.stopWatchers(expecting: committed, after: earlier) }, at: now + options.healingTime)
        }
        for client in watches.clients {
            // A watch that has just expired, or waits for the end of an upgrade, has no token.
            if client.token != nil || !hasShortHistory && !options.upgrades {
                try checkReached(committed, by: client, "is behind long after the faults")
            }
            disconnect(client)
        }
    }
}
