internal import Bytes
package import Engines
internal import FlotillaDataModel
package import Keyspace
internal import RaftLog

/// `KeyGuard.absentSince`.
extension GroupMachine {
    /// - Parameter row: the deleted record, if it is known. Removing a key that had expired before a read must not count
    ///   as a write after it.
    mutating func recordDeletion(
        of key: some Collection<UInt8>, row: [UInt8]? = nil, in shard: ShardID, at index: LogIndex
    ) {
        guard version.supports(.absenceGuards) else { return }
        let written: LogIndex? = row?.withUnsafeBytes {
            self.index(ofVersion: KeyRows.version(ofRecord: $0), in: shard)
        }
        deletions.record(key, writtenBy: written ?? index)
    }

    /// Whether no guarded key was written since it was read as absent.
    func stayedAbsent(_ guards: [KeyGuard], at place: Place, _ context: ApplyContext) throws(EngineError) -> Bool {
        var keys: [(key: [UInt8], after: LogIndex)] = []
        var bytes: Int = 0
        for watch in guards where watch.absentSince > 0 {
            // An expired key may still have its row.
            let row: [UInt8] = try context.get(place.family, KeyRows.userKey(watch.key)) ?? []
            bytes += row.count
            guard bytes <= Limits.transactionBytesMax,
                row.withUnsafeBytes({ KeyRows.version(ofRecord: $0) }) <= watch.absentSince
            else { return false }
            keys.append((watch.key, index(ofVersion: watch.absentSince, in: place.shard)))
        }
        return keys.isEmpty || !deletions.mayContain(keys, of: place.shard)
    }

    /// A version from before the shard's arrival maps to an index before it.
    private func index(ofVersion version: UInt64, in shard: ShardID) -> LogIndex {
        version - min(version, shards[shard]?.versionShift ?? 0)
    }
}

extension GroupReader {
    /// `KvOutcome.readVersion`: every later write to the shard gets a higher version.
    package func readVersion(of shard: ShardID) throws(EngineError) -> UInt64 {
        try record(shard)?.version(at: try applied().position.index) ?? 0
    }
}
