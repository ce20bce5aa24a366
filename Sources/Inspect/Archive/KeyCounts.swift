package import Engines
internal import FlotillaDataModel
internal import FlotillaSharding
internal import Keyspace

extension FamilyManifest {
    /// The user keys in a shard's portable chunks. They are its last rows.
    func userKeyCount(in directory: String) throws(EngineError) -> UInt64 {
        guard lastKey?.first == KeyRows.user else { return 0 }
        guard firstKey?.first != KeyRows.user else { return keys }
        return try PortableFamily(self, in: directory).rowCount(from: [KeyRows.user])
    }
}

extension Archive {
    package func userKeyCount() throws(EngineError) -> UInt64 {
        var count: UInt64 = 0
        for group in manifest.groups { count += try userKeyCount(of: group) }
        return count
    }

    func userKeyCount(of group: ArchiveManifest.Group) throws(EngineError) -> UInt64 {
        var count: UInt64 = 0
        for family in group.families where ShardRecord.shard(ofFamily: family.name) != nil {
            count += try family.manifest.userKeyCount(in: directory(of: family, in: group))
        }
        return count
    }
}
