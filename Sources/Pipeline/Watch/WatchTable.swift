internal import DequeModule
internal import FlotillaClientCore
internal import FlotillaSharding
internal import Keyspace

/// The watchers and feeds of one node. It does no I/O: the caller sets `now` and sends the `calls`.
struct WatchTable: @unchecked Sendable {
    /// Shards that are queried together.
    enum Destination: Hashable, Comparable {
        case group(UInt64)
        /// Its owner is in doubt. A query for one shard follows redirects.
        case shard(ShardID)
    }

    struct Call: Sendable {
        enum Purpose: Sendable {
            case poll(id: UInt64)
            case read(Watcher)
        }

        let purpose: Purpose
        let destination: Destination
        let query: HistoryQuery
        /// In milliseconds.
        var delay: UInt64 = 0
    }

    /// The watchers of one target.
    struct Subscription {
        var watchers: [Watcher] = []
        var renewAt: UInt64
    }

    let limits: WatchLimits
    /// Monotonic, in milliseconds.
    var now: UInt64 = 0
    var calls: [Call] = []
    var routes: RoutingTable = RoutingTable()
    private(set) var watchers: [UInt64: Watcher] = [:]
    var subscriptions: [WatchTarget: Subscription] = [:]
    private(set) var targets: TargetIndex = TargetIndex()
    var feeds: [ShardID: ShardFeed] = [:]
    /// Caches the `end` of each feed by shard index, for the tokens of many watchers. Empty after a change.
    var feedEnds: [HistoryPosition] = []
    var cache: FeedCache = FeedCache()
    var unread: UnreadPages = UnreadPages()
    var polls: [Destination: (id: UInt64, shards: [ShardID], turn: Int)] = [:]
    var reads: [Destination: (running: Int, queue: Deque<Call>)] = [:]
    /// Shards that their group did not serve, with the time until which they are queried alone.
    var doubted: [ShardID: UInt64] = [:]
    var lastID: UInt64 = 0
    var sentEvents: UInt64 = 0

    init(_ limits: WatchLimits) { self.limits = limits }

    /// In a fixed order, which keeps the simulator deterministic.
    var sortedWatchers: [Watcher] { watchers.values.sorted { $0.id < $1.id } }

    func destination(of shard: ShardID) -> Destination {
        guard doubted[shard] == nil, let group = routes.group(of: shard) else { return .shard(shard) }
        return .group(group.rawValue)
    }

    mutating func doubt(_ shard: ShardID) { doubted[shard] = now + 2 * WatchLimits.pollWait }

    mutating func add(_ watcher: Watcher) {
        guard watchers.count < limits.watchersMax else {
            let message =
                "this node has reached its limit of \(limits.watchersMax) watchers; use another node, or watch prefixes"
            return watcher.fail(.error(KvError(.busy, message)))
        }
        lastID += 1
        (watcher.id, watchers[lastID]) = (lastID, watcher)
        let new = Subscription(renewAt: now + limits.retention.renewalInterval)
        subscriptions[watcher.target, default: new].watchers.append(watcher)
        targets.insert(watcher.target)
    }

    mutating func remove(_ watcher: Watcher) {
        watcher.failure = watcher.failure ?? .error(.dropped)
        guard watchers.removeValue(forKey: watcher.id) != nil else { return }
        _ = unread.take(for: watcher.id)
        subscriptions[watcher.target]?.watchers.removeAll { $0 === watcher }
        guard subscriptions[watcher.target]?.watchers.isEmpty == true else { return }
        subscriptions[watcher.target] = nil
        targets.remove(watcher.target)
    }

    mutating func adopt(_ new: RoutingTable) {
        if !routes.isEmpty, new.cluster != routes.cluster { failAll(.expired) }
        routes = new
    }

    mutating func failAll(_ failure: WatchFailure) {
        for watcher in sortedWatchers { watcher.fail(failure) }
        (feeds, polls, cache) = ([:], [:], FeedCache())
    }

    /// Call it once for each watcher, after `adopt`.
    func begin(_ watcher: Watcher) {
        guard let shardCount = routes.map?.shardCount, let start = watcher.start else {
            return watcher.fail(.error(KvError(.unavailable, "this node has no shard map; check the controller")))
        }
        (watcher.start, watcher.shards) = (nil, watcher.target.shards(of: shardCount))
        if case .after(let token) = start {
            guard token.cluster == routes.cluster else { return watcher.fail(.expired) }
            guard token.belongs(to: watcher.target, shardCount: shardCount) else {
                let message = "the token belongs to a watch of another key or prefix; resume with the same one"
                return watcher.fail(.error(KvError(.invalidArgument, message)))
            }
            watcher.positions = Dictionary(uniqueKeysWithValues: zip(watcher.shardIDs, token.positions))
            (watcher.detached, watcher.listing) = (Set(watcher.shardIDs), token.listing)
            watcher.progressAt = now + limits.progressInterval
        } else {
            watcher.unregistered = Set(watcher.shardIDs)
            if case .initial = start { watcher.listing = WatchToken.Listing(shard: watcher.shardIDs[0]) }
        }
        watcher.wake()
    }

    /// Call it every second.
    mutating func tick() {
        let all = sortedWatchers
        let used = Set(Set(all.lazy.map { $0.shards }).joined())
        feeds = feeds.filter { used.contains($0.key.index) }
        let silent = feeds.values.filter { now > $0.confirmedAt + WatchLimits.silenceMax }.map { $0.shard }.sorted()
        var renewalsLeft = WatchLimits.renewalsPerTickMax
        for watcher in all where watcher.failure == nil {
            if let shard = silent.first(where: watcher.isAttached) {
                let message = "this node cannot reach the leader of shard \(shard); resume on another node"
                watcher.fail(.error(KvError(.unavailable, message)))
            } else if renewalsLeft > 0, watcher.progressAt > now, subscriptions[watcher.target]?.renewAt ?? .max <= now
            {
                // A watcher whose progress is overdue may be stalled, and would not send the read.
                subscriptions[watcher.target]?.renewAt = now + limits.retention.renewalInterval
                renewalsLeft -= 1
                for shard in watcher.shardIDs { feeds[shard].map(watcher.detach) }
            } else if watcher.progressAt <= now {
                watcher.wake()
            }
        }
        for shard in silent { feeds[shard] = nil }
        if feeds.isEmpty { cache = FeedCache() }
        doubted = doubted.filter { $0.value > now }
        for destination in reads.keys { reads[destination]?.queue.removeAll { $0.watcher?.failure != nil } }
        regroupPolls()
    }

    mutating func receive(_ result: Result<[HistoryPage], KvError>, for call: Call) {
        switch call.purpose {
        case .poll(let id): if polls[call.destination]?.id == id { finishPoll(of: call.destination, result) }
        case .read(let watcher): finishRead(call, of: watcher, result)
        }
    }
}

extension WatchTable.Call {
    var watcher: Watcher? { if case .read(let watcher) = purpose { watcher } else { nil } }
}
