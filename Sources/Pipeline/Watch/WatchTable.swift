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
            /// Renews or releases an interest.
            case notice
        }

        let purpose: Purpose
        let destination: Destination
        let query: HistoryQuery
        /// In milliseconds.
        var delay: UInt64 = 0
    }

    /// The watchers of one target. Without any, it remains until a tick releases the interest.
    struct Subscription {
        /// Orders the subscriptions, which keeps the simulator deterministic.
        let id: UInt64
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
    private var watcherCounts: [InterestOwner: Int] = [:]
    var supportsFairWatches: Bool = false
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
        let share = InterestLimits.userShare(of: limits.watchersMax)
        guard watcher.owner == .unrestricted || watcherCounts[watcher.owner, default: 0] < share else {
            let message = "this node allows one user \(share) watchers; use another node, or watch prefixes"
            return watcher.fail(.error(KvError(.busy, message)))
        }
        watcherCounts[watcher.owner, default: 0] += 1
        lastID += 1
        (watcher.id, watchers[lastID]) = (lastID, watcher)
        let new = Subscription(id: lastID, renewAt: now + limits.retention.renewalInterval)
        subscriptions[watcher.target, default: new].watchers.append(watcher)
        targets.insert(watcher.target)
    }

    mutating func remove(_ watcher: Watcher) {
        watcher.failure = watcher.failure ?? .error(.dropped)
        guard watchers.removeValue(forKey: watcher.id) != nil else { return }
        _ = unread.take(for: watcher.id)
        watcherCounts[watcher.owner] = watcherCounts[watcher.owner].flatMap { $0 > 1 ? $0 - 1 : nil }
        subscriptions[watcher.target]?.watchers.removeAll { $0 === watcher }
        guard subscriptions[watcher.target]?.watchers.isEmpty == true else { return }
        targets.remove(watcher.target)
        // An interest that is not released lapses.
        if subscriptions.count > 2 * limits.watchersMax { subscriptions[watcher.target] = nil }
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
        for watcher in all where watcher.failure == nil {
            if let shard = silent.first(where: watcher.isAttached) {
                let message = "this node cannot reach the leader of shard \(shard); resume on another node"
                watcher.fail(.error(KvError(.unavailable, message)))
            } else if watcher.isRefused {
                (watcher.isRefused, watcher.isReading) = (false, false)
                watcher.wake()
            } else if watcher.progressAt <= now {
                watcher.wake()
            }
        }
        for shard in silent { feeds[shard] = nil }
        if feeds.isEmpty { cache = FeedCache() }
        doubted = doubted.filter { $0.value > now }
        for destination in reads.keys { reads[destination]?.queue.removeAll { $0.watcher?.failure != nil } }
        sendNotices()
        regroupPolls()
    }

    /// Renews the interests that are due, whether or not their clients are reading, and releases the unwatched ones.
    private mutating func sendNotices() {
        let due = subscriptions.filter { $0.value.watchers.isEmpty || $0.value.renewAt <= now }
        let count = reads.values.reduce(WatchLimits.queuedReadsMax) { $0 - $1.queue.count }
        let ordered = due.sorted { ($0.value.renewAt, $0.value.id) < ($1.value.renewAt, $1.value.id) }
        for (target, subscription) in ordered.prefix(max(0, count)) {
            let watcher = subscription.watchers.first
            subscriptions[target]?.renewAt = now + limits.retention.renewalInterval
            if watcher == nil { subscriptions[target] = nil }
            let cursors = (routes.map.map { target.shards(of: $0.shardCount) } ?? 0..<0).map {
                HistoryQuery.Cursor(ShardID(clamping: $0), HistoryPosition(version: 0))
            }
            let parts = Dictionary(grouping: cursors) { destination(of: $0.shard) }
            for (destination, part) in parts.sorted(by: { $0.key < $1.key }) {
                let query = HistoryQuery(
                    watcher == nil ? .release(target) : .register(target), part, owner: owner(watcher))
                enqueue(Call(purpose: .notice, destination: destination, query: query))
            }
        }
    }

    /// Repeats a failed renewal soon.
    private mutating func finishNotice(_ call: Call, _ result: Result<[HistoryPage], KvError>) {
        guard case .register(let target) = call.query.kind else { return }
        let isDone = (try? result.get())?.allSatisfy { $0.status == .complete } ?? false
        if !isDone { renew(target, within: limits.retention.renewalInterval / 16) }
    }

    mutating func renew(_ target: WatchTarget, within delay: UInt64) {
        if let due = subscriptions[target]?.renewAt { subscriptions[target]?.renewAt = min(due, now + delay) }
    }

    func owner(_ watcher: Watcher?) -> InterestOwner { (supportsFairWatches ? watcher?.owner : nil) ?? .unrestricted }

    mutating func receive(_ result: Result<[HistoryPage], KvError>, for call: Call) {
        switch call.purpose {
        case .poll(let id): if polls[call.destination]?.id == id { finishPoll(of: call.destination, result) }
        case .read(let watcher):
            finishRead(call, of: watcher, result)
            startNextRead(after: call, result)
        case .notice:
            finishNotice(call, result)
            startNextRead(after: call, result)
        }
    }
}

extension WatchTable.Call {
    var watcher: Watcher? { if case .read(let watcher) = purpose { watcher } else { nil } }
}
