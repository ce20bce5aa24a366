package import Engines
internal import FlotillaDataModel
internal import FlotillaSharding
internal import Keyspace

extension FamilyManifest {
    /// The user keys in a shard's portable chunks. The manifest counts rows, so only the other rows are read.
    func userKeyCount(in directory: String) throws(EngineError) -> UInt64 {
        guard lastKey?.first == KeyRows.user else { return 0 }
        guard firstKey?.first != KeyRows.user else { return keys }
        let cursor = try PortableFamily(self, in: directory).cursor(lower: [], upper: [KeyRows.user], reverse: false)
        var count = keys
        while count > 0, try cursor.next({ _, _ in }) != nil { count -= 1 }
        return count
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
