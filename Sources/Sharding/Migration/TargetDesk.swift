public import Keyspace

/// Which shards a member is fetching. Each order to stage one is a `StageCall` of its own.
public struct TargetDesk: Sendable {
    /// From all sources together; a source makes as many for all targets (`ExportTable.openMax`). More than come from one
    /// source, so that one that stands still leaves room for others.
    public static let copiesAtOnce = 8

    public private(set) var fetching: Set<ShardEpoch> = []
    /// Those of them of which a whole copy is fetched. To follow changes nobody waits for a place: the shard may be frozen.
    private var copying: Set<ShardEpoch> = []

    /// The last move of each shard whose files were to be kept.
    private var kept: [ShardID: UInt64] = [:]

    /// Who has sent files of a shard's last move that were of no use, the latest last.
    private var suspects: [ShardID: (epoch: UInt64, addresses: [String])] = [:]

    public init() {}

    public mutating func noteDamage(of shard: ShardEpoch, from address: String) {
        let earlier = suspects(of: shard).filter { $0 != address }.suffix(Limits.groupAddressesMax)
        suspects[shard.shard] = (shard.epoch, earlier + [address])
    }

    /// Whom to ask for files first. A suspect would offer the same ones again, for as long as anybody has them open.
    public func inOrder(_ addresses: [String], for shard: ShardEpoch) -> [String] {
        let suspects = suspects(of: shard)
        return addresses.filter { !suspects.contains($0) } + suspects.filter(addresses.contains)
    }

    private func suspects(of shard: ShardEpoch) -> [String] {
        suspects[shard.shard].flatMap { $0.epoch == shard.epoch ? $0.addresses : nil } ?? []
    }

    /// Whether to fetch files for members that are away: once, however often the end of a move is tried.
    public mutating func beginKeeping(_ shard: ShardEpoch) -> Bool {
        kept.updateValue(shard.epoch, forKey: shard.shard) != shard.epoch
    }

    mutating func take(_ shard: ShardEpoch) -> Bool { fetching.insert(shard).inserted }

    /// False: as many are under way as may be.
    mutating func beginCopy(_ shard: ShardEpoch) -> Bool {
        if copying.count < Self.copiesAtOnce { copying.insert(shard) }
        return copying.contains(shard)
    }

    mutating func release(_ shard: ShardEpoch) {
        fetching.remove(shard)
        copying.remove(shard)
    }

    /// Of staged shards that no entry can map any more, those that may be forgotten now.
    public func removable(_ stale: [ShardEpoch]) -> [ShardEpoch] { stale.filter { !fetching.contains($0) } }
}
