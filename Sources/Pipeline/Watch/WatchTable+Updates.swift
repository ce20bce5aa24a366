internal import DequeModule
internal import FlotillaClientCore
internal import FlotillaSharding
internal import Keyspace

/// Produces a watcher's updates on demand, so a slow watcher holds nothing but its positions.
extension WatchTable {
    /// Returns `nil` if the watcher has failed, or must wait to be woken.
    mutating func nextUpdate(for watcher: Watcher) -> WatchUpdate? {
        guard watcher.failure == nil, watcher.start == nil, !watcher.isReading else { return nil }
        let isStarting = !watcher.unregistered.isEmpty
        let response = unread.take(for: watcher.id)
        var events = response.map { consume($0.pages, of: $0.query, for: watcher) } ?? []
        guard watcher.failure == nil else { return nil }
        // Reads from leaders and from feeds alternate, so that neither starves the other.
        if watcher.unregistered.isEmpty, response != nil || watcher.detached.isEmpty {
            if !isStarting { readFeeds(for: watcher, into: &events) }
            events.markOverwritten()
            let catchesUp = watcher.detached.isEmpty && !exchange(&watcher.isCaughtUp, with: true)
            if !events.isEmpty || catchesUp || watcher.progressAt <= now { return update(events, for: watcher) }
        }
        startRead(for: watcher)
        return nil
    }

    private mutating func update(_ events: [WatchEvent], for watcher: Watcher) -> WatchUpdate {
        watcher.progressAt = now + limits.progressInterval
        sentEvents += UInt64(events.count)
        let token = WatchToken(
            cluster: routes.cluster, shardCount: routes.map?.shardCount ?? 0, watcher.target,
            positions(of: watcher), watcher.listing)
        return WatchUpdate(events: events, token: token, isCaughtUp: watcher.isCaughtUp)
    }

    private mutating func positions(of watcher: Watcher) -> [HistoryPosition] {
        guard watcher.shards.count > 1 else { return watcher.shardIDs.map { position(of: watcher, in: $0) } }
        if feedEnds.isEmpty { feedEnds = watcher.shardIDs.map { feeds[$0]?.end ?? HistoryPosition(version: 0) } }
        var all = feedEnds
        for (shard, position) in watcher.positions { all[shard.index] = position }
        return all
    }

    private func position(of watcher: Watcher, in shard: ShardID) -> HistoryPosition {
        watcher.positions[shard] ?? feeds[shard]?.end ?? HistoryPosition(version: 0)
    }

    private func readFeeds(for watcher: Watcher, into events: inout [WatchEvent]) {
        guard !watcher.positions.isEmpty else { return }
        var bytesLeft = events.reduce(limits.pageBytes) { $0 - $1.bytes }
        // A full page from a leader leaves space for the feeds, unless it holds a large transaction.
        if bytesLeft > -2 * limits.pageBytes { bytesLeft = limits.pageBytes }
        watcher.feedTurn += 1
        for shard in watcher.positions.keys.rotated(by: watcher.feedTurn) where !watcher.detached.contains(shard) {
            guard let feed = feeds[shard], let position = watcher.positions[shard], position >= feed.start else {
                watcher.detached.insert(shard)
                continue
            }
            let next = feed.read(watcher.target, from: position, into: &events, bytesLeft: &bytesLeft)
            watcher.positions[shard] = next == feed.end ? nil : next
        }
        // Frees the storage.
        if watcher.positions.isEmpty { (watcher.positions, watcher.detached, watcher.unregistered) = ([:], [], []) }
    }

    // MARK: - Reads from leaders

    private mutating func startRead(for watcher: Watcher) {
        let (kind, shards): (HistoryQuery.Kind, [ShardID])
        if !watcher.unregistered.isEmpty {
            (kind, shards) = (.register(watcher.target), watcher.unregistered.sorted())
        } else if let listing = watcher.listing {
            (kind, shards) = (.list(watcher.target, after: listing.lastKey), [listing.shard])
        } else {
            (kind, shards) = (.read(watcher.target), watcher.detached.rotated(by: watcher.readTurn))
        }
        guard let destination = shards.first.map(destination(of:)) else { return }
        let cursors = shards.filter { self.destination(of: $0) == destination }.map {
            HistoryQuery.Cursor($0, position(of: watcher, in: $0))
        }
        (watcher.isReading, watcher.readTurn) = (true, watcher.readTurn + 1)
        let query = HistoryQuery(kind, cursors, owner: owner(watcher))
        enqueue(Call(purpose: .read(watcher), destination: destination, query: query))
    }

    mutating func enqueue(_ call: Call) {
        reads[call.destination, default: (0, [])].queue.append(call)
        sendReads(to: call.destination)
    }

    private mutating func sendReads(to destination: Destination) {
        while reads[destination]?.running ?? 0 < WatchLimits.readsMax, let call = reads[destination]?.queue.popFirst() {
            guard call.watcher?.failure == nil else { continue }
            reads[destination]?.running += 1
            calls.append(call)
        }
        if reads[destination]?.running == 0 { reads[destination] = nil }
    }

    mutating func finishRead(_ call: Call, of watcher: Watcher, _ result: Result<[HistoryPage], KvError>) {
        switch result {
        case .success(let pages):
            guard watcher.failure == nil else { break }
            unread.store(pages, of: call.query.kind, for: watcher.id, bytesMax: limits.unreadBytes)
            watcher.isReading = false
            watcher.wake()
        case .failure(let error)
        where error.code == .failedPrecondition && supportsFairWatches && watcher.retriesLeft > 0:
            (watcher.isRefused, watcher.retriesLeft) = (true, watcher.retriesLeft - 1)
        case .failure(let error): watcher.fail(.error(error))
        }
    }

    mutating func startNextRead(after call: Call, _ result: Result<[HistoryPage], KvError>) {
        reads[call.destination]?.running -= 1
        // Each queued read would wait for the same timeout.
        if case .failure(let error) = result, error.code == .unavailable {
            for queued in reads[call.destination]?.queue ?? [] { queued.watcher?.fail(.error(error)) }
        }
        sendReads(to: call.destination)
    }

    private mutating func consume(_ pages: [HistoryPage], of query: HistoryQuery.Kind, for watcher: Watcher)
        -> [WatchEvent]
    {
        let feedCount = feeds.count
        for page in pages {
            switch (page.status, query) {
            case (.expired, _): watcher.failure = .expired
            case (.notServed, _): doubt(page.shard)
            case (.partial, .list): watcher.listing = WatchToken.Listing(shard: page.shard, lastKey: page.lastKey)
            case (.complete, .list):
                let next = page.shard.index + 1
                watcher.listing =
                    watcher.shards.contains(next) ? WatchToken.Listing(shard: ShardID(clamping: next)) : nil
            case (.partial, _), (.complete, _):
                watcher.unregistered.remove(page.shard)
                watcher.detached.insert(page.shard)
                watcher.positions[page.shard] = page.next
                guard page.status == .complete, watcher.listing == nil else { continue }
                let feed = feeds[page.shard] ?? ShardFeed(page.shard, at: page.next, now: now)
                feeds[page.shard] = feed
                if feed.accepts(page.next) { watcher.detached.remove(page.shard) }
            }
        }
        if feeds.count != feedCount {
            feedEnds = []
            regroupPolls()
        }
        return pages.flatMap { $0.events }
    }
}
