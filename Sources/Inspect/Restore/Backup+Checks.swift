package import Engines
internal import FlotillaAuth
internal import FlotillaSharding

extension Backup {
    package func hasAuthentication() throws(EngineError) -> Bool { try AuthPolicy(of: controller.header).isEnabled }

    /// Compares these groups' files with the sealed manifest. The other groups' files may be absent.
    package func verifyFiles(of gids: [GroupID]) throws(EngineError) {
        for group in archive.manifest.groups where gids.contains(group.gid) {
            for family in group.families {
                for file in family.manifest.files {
                    let path = "\(archive.directory(of: family, in: group))/\(file.name)"
                    let bytes = try readFile(path, limit: Int(clamping: file.bytes))
                    guard bytes.count == file.bytes, crc32c(bytes) == file.crc32c else {
                        throw .corruption(place: "\(path) fails its checksum")
                    }
                }
            }
        }
    }
}
