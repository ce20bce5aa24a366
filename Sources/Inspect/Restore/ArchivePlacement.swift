package import Engines
internal import FlotillaSharding
package import Keyspace

/// Which group owned each shard when an archive was made.
package struct ArchivePlacement: Sendable {
    private let path: String
    private let clusterID: String?
    private let shardCount: Int?
    private var owners: [ShardID: ShardOwner] = [:]

    init(_ store: InspectedStore) throws(EngineError) {
        (path, clusterID, shardCount) = (store.path, try store.clusterId(), try store.shardCount())
        let map = try store.shardMap()
        for group in store.groups where !group.isController {
            for (shard, record) in try group.reader.records() where record.state != .gone {
                guard record.epoch >= owners[shard]?.epoch ?? 0 else { continue }
                owners[shard] = ShardOwner(gid: group.gid, epoch: record.epoch)
            }
        }
        // A group has no record of an empty shard that it has not adopted yet.
        guard let map else { return }
        for shard in map.shardIDs where owners[shard] == nil && map[shard].isBlank {
            guard store.groups.contains(where: { !$0.isController && $0.gid == map[shard].gid }) else { continue }
            owners[shard] = ShardOwner(gid: map[shard].gid, epoch: map[shard].epoch)
        }
    }

    /// Returns `nil` for all shards. Throws if the archive lacks a selected group or shard.
    package func shards(in selection: ShardSelection) throws(EngineError) -> Set<ShardID>? {
        let remedy = "`flotilla snapshot inspect --quick \(path)` lists its groups and shards"
        switch selection {
        case .all: return nil
        case .groups(let gids):
            if let gid = gids.subtracting(owners.values.map(\.gid)).min() {
                throw .mismatch("\(path) holds no shard of group \(gid); \(remedy)")
            }
            return shards(of: gids)
        case .shards(let shards):
            if let shard = shards.subtracting(owners.keys).min() {
                throw .mismatch("\(path) does not hold shard \(shard); \(remedy)")
            }
            return shards
        }
    }

    /// Throws if shards have migrated to or from these groups since the archive was made. Reloading the groups would then
    /// roll back intact shards, or leave lost ones empty.
    package func checkUnchanged(_ gids: Set<GroupID>, in map: ShardMap) throws(EngineError) {
        let hasLeft = gids.contains { map.groups[$0] == nil }
        guard map.shardCount == shardCount, !hasLeft || BytesText.hex(map.clusterID) == clusterID else { return }
        let current = map.shardIDs.filter { shard in
            // When a lost group leaves, its shards start empty in other groups under a higher epoch.
            let row = map[shard]
            return gids.contains(row.gid) || (hasLeft && row.isBlank && row.epoch > owners[shard]?.epoch ?? .max)
        }
        let archived = shards(of: gids)
        guard Set(current) != archived else { return }
        throw .mismatch(
            """
            --only-group is ambiguous, because shards have changed groups: it matches shards \
            \(ShardSelection.list(archived)) in \(path), but \(ShardSelection.list(current)) in the cluster; name the \
            lost shards with --only-shard (see `flotilla controller history`); nothing was written
            """)
    }

    private func shards(of gids: Set<GroupID>) -> Set<ShardID> { Set(owners.filter { gids.contains($1.gid) }.keys) }
}
