internal import Engines
internal import FlotillaDataModel
internal import FlotillaSharding
internal import RaftLog

/// Keeps release cada8d8 from misreading a format-1 archive.
///
/// That release takes a record's expiry time and version for part of its value. Raising the archive format would also lock
/// out 70b7754, which must read every backup taken before finalization. So a group with such records gets version 2 of the
/// snapshot header, which 70b7754 reads and cada8d8 rejects.
enum RecordMetadataGuard {
    /// Whether any user record in the group's `directory` has an expiry time or a version. Stops at the first one.
    static func isNeeded(
        _ header: SnapshotHeader, _ families: [FamilyManifest], in directory: String
    ) throws(EngineError) -> Bool {
        for (number, name) in header.families.enumerated() where ShardRecord.shard(ofFamily: name) != nil {
            let family = try PortableFamily(families[number], in: "\(directory)/\(number)")
            let cursor = try family.cursor(lower: [KeyRows.user], upper: [KeyRows.user + 1], reverse: false)
            while let flags = try cursor.next({ _, record in record.first ?? 0 }) {
                if flags != 0 { return true }
            }
        }
        return false
    }
}
