internal import FlotillaSharding
internal import Keyspace

/// Fills the feeds with one long poll for each group, whatever the number of watchers.
extension WatchTable {
    /// After a response with so many changes, the next poll is delayed. Larger pages cost the leader less per change.
    /// The delay itself collects changes, so it lasts until the rate falls below about 2,400 per second.
    private static let busyEvents: Int = 48
    private static let busyDelay: UInt64 = 20

    /// Replaces the polls whose shards have changed. Their responses are ignored.
    mutating func regroupPolls() {
        let wanted = Dictionary(grouping: feeds.keys.sorted(), by: destination(of:))
        polls = polls.filter { wanted[$0.key] == $0.value.shards }
        for (destination, shards) in wanted.sorted(by: { $0.key < $1.key }) where polls[destination] == nil {
            poll(destination, shards, turn: 0)
        }
    }

    private mutating func poll(_ destination: Destination, _ shards: [ShardID], turn: Int, delay: UInt64 = 0) {
        let polled = shards.rotated(by: turn).compactMap { feeds[$0] }
        // A poll that times out confirms all its shards, while a change returns only the changed ones.
        let due = polled.reduce(.max) { min($0, $1.isBehind ? 0 : $1.confirmedAt + WatchLimits.pollWait) }
        let query = HistoryQuery(
            .follow(wait: due - min(due, now)), polled.map { HistoryQuery.Cursor($0.shard, $0.end) })
        lastID += 1
        polls[destination] = (lastID, shards, turn)
        calls.append(Call(purpose: .poll(id: lastID), destination: destination, query: query, delay: delay))
    }

    mutating func finishPoll(of destination: Destination, _ result: Result<[HistoryPage], KvError>) {
        // The next tick repeats a failed poll.
        guard let finished = polls.removeValue(forKey: destination), case .success(let pages) = result else { return }
        var (regroups, expired) = (false, [ShardFeed]())
        for page in pages {
            guard let feed = feeds[page.shard] else { continue }
            switch page.status {
            case .complete, .partial: append(page, to: feed)
            case .notServed:
                doubt(page.shard)
                regroups = true
            case .expired:
                expired.append(feed)
                (feeds[page.shard], regroups) = (nil, true)
            }
        }
        // The history of a watcher's own target may still be complete, which its next read finds out.
        for watcher in expired.isEmpty ? [] : sortedWatchers {
            for feed in expired { watcher.detach(from: feed) }
        }
        guard !regroups else { return regroupPolls() }
        let isBehind = pages.contains { $0.status == .partial }
        let isBusy = !isBehind && pages.reduce(0) { $0 + $1.events.count } >= Self.busyEvents
        poll(destination, finished.shards, turn: finished.turn + (isBehind ? 1 : 0), delay: isBusy ? Self.busyDelay : 0)
    }

    private mutating func append(_ page: HistoryPage, to feed: ShardFeed) {
        for target in page.lapsed {
            for watcher in subscriptions[target]?.watchers ?? [] { watcher.detach(from: feed) }
        }
        for target in page.lapsed + page.released { renew(target, within: 0) }
        var (notified, previous) = (Set<WatchTarget>(), WatchTarget?.none)
        for event in page.events {
            _ = event.key.withUnsafeBytes { key in
                targets.contains(covering: key) { target in
                    if exchange(&previous, with: target) != target, notified.insert(target).inserted {
                        notify(target, of: event.position, in: page.shard)
                    }
                    return false
                }
            }
        }
        (feed.confirmedAt, feed.isBehind) = (now, page.status == .partial)
        cache.append(page, to: feed, bytesMax: limits.cacheBytes)
        feedEnds = []
    }

    private func notify(_ target: WatchTarget, of position: HistoryPosition, in shard: ShardID) {
        for watcher in subscriptions[target]?.watchers ?? [] where watcher.isAttached(to: shard) {
            if watcher.positions[shard] == nil { watcher.positions[shard] = position }
            watcher.wake()
        }
    }
}
