internal import Engines
internal import FlotillaSharding
internal import Keyspace
internal import RaftLog

extension StoreReport {
    /// Below this size, neither skew nor wasted space is worth a warning.
    private static let notableBytes: Int = 16 << 20

    /// The shards that any group of the report serves or has frozen.
    var heldShards: Set<ShardID> { Set(groups.flatMap { $0.shards ?? [] }.filter { $0.state != "gone" }.map(\.shard)) }

    func findWarnings(in store: InspectedStore) -> [String] {
        var warnings = store.contentWarnings
        if let count = groups.compactMap(\.shardCount).first, case let held = heldShards.count, held < count {
            warnings.append("only \(held) of the cluster's \(count) shards are included")
        }
        for group in groups {
            let frozen = (group.shards ?? []).filter { $0.movesTo != nil }.map { "\($0.shard)" }
            if !frozen.isEmpty {
                warnings.append("another group may have newer keys of frozen shard \(frozen.joined(separator: ", "))")
            }
        }
        if let summary, summary.expired.keys > 0 {
            warnings.append("the totals include expired keys (\(summary.expired.keys))")
        }
        if let skew = summary?.skew, skew >= 2, let shard = summary?.largestShard, shard.bytes >= Self.notableBytes {
            warnings.append(
                "shard \(shard.shard) has \(Int(skew)) times the mean size; see `snapshot usage --shard \(shard.shard)`"
            )
        }
        if let storage, let bytes = storage.reclaimableBytes, bytes >= Self.notableBytes,
            bytes >= storage.files.diskBytes / 2
        {
            warnings.append("most of the disk space holds no live rows; `flotilla group compact` frees it")
        }
        return warnings
    }
}

extension InspectedStore {
    /// The reasons why keys may be missing or outdated. A damaged log does not keep the keys from being read.
    package var contentWarnings: [String] {
        quarantineWarnings + (archive?.consistencyWarning.map { ["\(path): \($0)"] } ?? [])
            + groups.compactMap { group in
                let count =
                    group.hasLog
                    ? try? ArchiveMaker.commandsBehind(
                        group.reader.applied().position.index, in: group.layout, group.view)
                    : archive?.manifest.groups.first { $0.gid == group.gid }?.notApplied
                guard let count, count > 0 else { return nil }
                return "\(path) lacks the writes of \(count) unapplied log entries of \(group.title); "
                    + "start the node and stop it with SIGTERM to apply them"
            }
    }
}
