internal import FlotillaSharding
package import Keyspace

/// Why a watch has ended.
package enum WatchFailure: Error, Sendable, Equatable {
    /// Changes after its token may be missing.
    case expired
    case error(KvError)
}

/// One client's cursor in the histories of its shards. The lock of `WatchHub` protects it.
///
///     unregistered ──> detached: reads from the leader ──> attached: reads from the node's `ShardFeed`
///                          ^                                   │
///                          └── too slow, or lapse of interest ─┘
package final class Watcher: @unchecked Sendable {
    package enum Start: Sendable {
        case now
        /// Lists the current keys first.
        case initial
        case after(WatchToken)
    }

    let target: WatchTarget
    let caller: Caller
    /// Asks for a call of `WatchHub.next`. It must not block or call the hub.
    let wake: @Sendable () -> Void
    /// `nil` once the node has a shard map to interpret it.
    var start: Start?
    var id: UInt64 = 0
    var owner: InterestOwner = .unrestricted
    var shards: Range<Int> = 0..<0
    var unregistered: Set<ShardID> = []
    var detached: Set<ShardID> = []
    /// An attached shard has no entry while its feed has nothing for this watcher. Idle watchers therefore stay small.
    var positions: [ShardID: HistoryPosition] = [:]
    var listing: WatchToken.Listing?
    var isReading: Bool = false
    /// A limit has refused its registration, which the next tick repeats.
    var isRefused: Bool = false
    var retriesLeft: Int = WatchLimits.registrationRetriesMax
    /// Rotate its shards, so that a busy one starves no other.
    var (readTurn, feedTurn): (Int, Int) = (0, 0)
    var isCaughtUp: Bool = false
    /// When it is due for an update without events.
    var progressAt: UInt64 = 0
    var failure: WatchFailure?

    package init(_ target: WatchTarget, from start: Start, for caller: Caller, wake: @escaping @Sendable () -> Void) {
        (self.target, self.start, self.caller, self.wake) = (target, start, caller, wake)
    }

    var shardIDs: [ShardID] { shards.map { ShardID(UInt32($0)) } }

    func isAttached(to shard: ShardID) -> Bool {
        shards.contains(shard.index) && !unregistered.contains(shard) && !detached.contains(shard)
    }

    func detach(from feed: ShardFeed) {
        guard isAttached(to: feed.shard) else { return }
        positions[feed.shard] = positions[feed.shard] ?? feed.end
        detached.insert(feed.shard)
        wake()
    }

    func fail(_ reason: WatchFailure) {
        failure = failure ?? reason
        wake()
    }
}

extension Collection where Element == ShardID {
    /// In order, beginning with another shard in each turn.
    func rotated(by turn: Int) -> [ShardID] {
        guard count > 1 else { return Array(self) }
        let all = sorted()
        return Array(all[(turn % count)...] + all[..<(turn % count)])
    }
}
