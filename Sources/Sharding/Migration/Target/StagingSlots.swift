public import Keyspace

/// The shards that a target replica is fetching.
public struct StagingSlots: Sendable {
    /// More than one source may use, so that a stalled source leaves slots for others.
    public static let copiesAtOnce = 8

    public private(set) var fetching: Set<ShardEpoch> = []
    /// The full copies among them. Catching up needs no slot, because the shard may be frozen.
    private var copying: Set<ShardEpoch> = []

    /// The last epoch of each shard whose export was to be kept.
    private var kept: [ShardID: UInt64] = [:]

    /// The senders of unusable copies, the latest last.
    private var suspects: [ShardID: (epoch: UInt64, addresses: [String])] = [:]

    public init() {}

    public mutating func noteDamage(of shard: ShardEpoch, from address: String) {
        let earlier = suspects(of: shard).filter { $0 != address }.suffix(Limits.groupAddressesMax)
        suspects[shard.shard] = (shard.epoch, earlier + [address])
    }

    /// Suspects come last, because they would offer the same export again.
    public func inOrder(_ addresses: [String], for shard: ShardEpoch) -> [String] {
        let suspects = suspects(of: shard)
        return addresses.filter { !suspects.contains($0) } + suspects.filter(addresses.contains)
    }

    private func suspects(of shard: ShardEpoch) -> [String] {
        suspects[shard.shard].flatMap { $0.epoch == shard.epoch ? $0.addresses : nil } ?? []
    }

    /// Returns true once for each migration.
    public mutating func beginKeeping(_ shard: ShardEpoch) -> Bool {
        kept.updateValue(shard.epoch, forKey: shard.shard) != shard.epoch
    }

    mutating func take(_ shard: ShardEpoch) -> Bool { fetching.insert(shard).inserted }

    /// Returns false if no slot is free.
    mutating func beginCopy(_ shard: ShardEpoch) -> Bool {
        if copying.count < Self.copiesAtOnce { copying.insert(shard) }
        return copying.contains(shard)
    }

    mutating func release(_ shard: ShardEpoch) {
        fetching.remove(shard)
        copying.remove(shard)
    }

    public func removable(_ stale: [ShardEpoch]) -> [ShardEpoch] { stale.filter { !fetching.contains($0) } }
}
