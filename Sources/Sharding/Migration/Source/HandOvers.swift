public import Keyspace
public import RaftLog

/// What those are told who wait for a shard that is frozen.
public enum MoveFate: Sendable, Equatable {
    case moved(ShardOwner)
    /// It is served here again.
    case stays
    /// Nobody knows yet.
    case open
}

/// What a source's door knows of shards that go to other groups. Whoever asks for one that is frozen waits here, and is
/// answered in the moment in which it is known who serves it: nobody asks again and again meanwhile.
///
/// A word about who serves a shard is a hint for clients. The logs alone decide who does.
///
/// - Parameter Waiter: whatever the caller answers.
public struct HandOvers<Waiter: Sendable>: Sendable {
    /// Longer than that nobody waits here: whoever decides may be gone.
    public static var patience: Milliseconds { 400 }
    /// Further ones are answered at once.
    public static var waitersMax: Int { 4_096 }

    private var waiting: [(shard: ShardEpoch, until: Milliseconds, waiter: Waiter)] = []
    private var decided: [ShardID: (epoch: UInt64, fate: MoveFate)] = [:]
    /// The shards that other groups own in the newest map.
    private var otherOwners: [ShardID: ShardOwner] = [:]

    public init() {}

    /// Somebody has asked for a shard, and it is frozen here for the move with this epoch. `nil`: he waits.
    public mutating func asked(for shard: ShardEpoch, _ waiter: Waiter, now: Milliseconds) -> MoveFate? {
        // After a restart or a forced abort, the map is the only source of the outcome.
        if let owner = otherOwners[shard.shard], owner.epoch >= shard.epoch,
            owner.epoch > decided[shard.shard]?.epoch ?? 0
        {
            return .moved(owner)
        }
        // What he was told is older than the word about it may be.
        if let known = decided[shard.shard], known.epoch >= shard.epoch { return known.fate }
        guard waiting.count < Self.waitersMax else { return .open }
        waiting.append((shard, now + Self.patience, waiter))
        return nil
    }

    /// A move has come to its end. Those who are to be told of it.
    public mutating func heard(_ fate: MoveFate, of shard: ShardEpoch) -> [Waiter] {
        if let known = decided[shard.shard], known.epoch > shard.epoch { return [] }
        // Where a word about its leader came first, the map's says less.
        if case .moved(let owner) = fate, owner.leader.isEmpty, decided[shard.shard]?.epoch == shard.epoch { return [] }
        decided[shard.shard] = (shard.epoch, fate)
        return take { $0.shard == shard.shard && $0.epoch <= shard.epoch }
    }

    /// A newer map has come, in a node of this group.
    public mutating func heard(_ map: ShardMap, in own: GroupID) -> [(waiters: [Waiter], fate: MoveFate)] {
        otherOwners = [:]
        for shard in map.shardIDs where map[shard].gid != own && map[shard].gid != .none {
            otherOwners[shard] = ShardOwner(gid: map[shard].gid, epoch: map[shard].epoch)
        }
        var told: [(waiters: [Waiter], fate: MoveFate)] = []
        for shard in Set(waiting.map(\.shard.shard)).sorted() {
            guard let owner = otherOwners[shard] else { continue }
            let fate = MoveFate.moved(owner)
            told.append((heard(fate, of: ShardEpoch(shard: shard, epoch: owner.epoch)), fate))
        }
        return told
    }

    /// Those who have waited long enough.
    public mutating func time(_ now: Milliseconds) -> [Waiter] {
        let late = waiting.prefix { $0.until <= now }.map(\.waiter)
        waiting.removeFirst(late.count)
        return late
    }

    /// When `time` is to be told next; `nil`: nobody waits.
    public var wakeAt: Milliseconds? { waiting.first?.until }

    /// Who serves a shard that isn't here, if a move from here was heard to have arrived there.
    public func owner(of shard: ShardID) -> ShardOwner? {
        guard case .moved(let owner)? = decided[shard]?.fate else { return nil }
        return owner
    }

    private mutating func take(_ isMeant: (ShardEpoch) -> Bool) -> [Waiter] {
        let taken = waiting.filter { isMeant($0.shard) }.map(\.waiter)
        if !taken.isEmpty { waiting.removeAll { isMeant($0.shard) } }
        return taken
    }
}
