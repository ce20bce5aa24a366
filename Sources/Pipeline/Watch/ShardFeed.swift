internal import DequeModule
internal import FlotillaSharding
internal import Keyspace

/// A node's copy of the end of a shard's history, which all its watchers of that shard share.
final class ShardFeed {
    let shard: ShardID
    /// `events` has all recorded changes of `start..<end`.
    fileprivate(set) var start: HistoryPosition
    fileprivate(set) var end: HistoryPosition
    fileprivate var events: Deque<WatchEvent> = []
    /// No interest has lapsed after this position.
    fileprivate var lastLapse: HistoryPosition
    /// When the shard's leader last responded.
    var confirmedAt: UInt64
    var isBehind: Bool = false

    init(_ shard: ShardID, at position: HistoryPosition, now: UInt64) {
        (self.shard, start, end, lastLapse, confirmedAt) = (shard, position, position, position, now)
    }

    /// Whether a watcher can continue here from a position up to which the leader has confirmed its interest.
    func accepts(_ position: HistoryPosition) -> Bool { position >= max(start, lastLapse) }

    /// Appends the target's changes, in whole log entries, and returns the next position.
    func read(
        _ target: WatchTarget, from position: HistoryPosition, into found: inout [WatchEvent], bytesLeft: inout Int
    )
        -> HistoryPosition
    {
        var (low, high) = (0, events.count)
        while low < high {
            let middle = (low + high) / 2
            if events[middle].position < position { low = middle + 1 } else { high = middle }
        }
        var version: UInt64?
        for index in low..<events.count where target.covers(events[index].key) {
            let event = events[index]
            if bytesLeft <= 0, event.version != version { return event.position }
            found.append(event)
            (version, bytesLeft) = (event.version, bytesLeft - event.bytes)
        }
        return max(position, end)
    }
}

/// Bounds the memory of all feeds by evicting the oldest pages.
struct FeedCache {
    private var pages: Deque<(feed: ShardFeed, count: Int, end: HistoryPosition, bytes: Int)> = []
    private var bytes: Int = 0

    mutating func append(_ page: HistoryPage, to feed: ShardFeed, bytesMax: Int) {
        feed.end = page.next
        if !page.lapsed.isEmpty { feed.lastLapse = page.next }
        guard !page.events.isEmpty else { return }
        let size = page.events.reduce(0) { $0 + $1.bytes }
        while bytes + size > bytesMax, let oldest = pages.popFirst() {
            oldest.feed.events.removeFirst(oldest.count)
            if oldest.feed.events.isEmpty { oldest.feed.events = [] }
            (oldest.feed.start, bytes) = (oldest.end, bytes - oldest.bytes)
        }
        feed.events += page.events
        pages.append((feed, page.events.count, page.next, size))
        bytes += size
    }
}
