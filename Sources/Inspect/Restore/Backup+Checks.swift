package import Engines
internal import FlotillaAuth
internal import FlotillaSharding

extension Backup {
    package func hasAuthentication() throws(EngineError) -> Bool { try AuthPolicy(of: controller.header).isEnabled }

    /// Compares these groups' files with the sealed manifest. The other groups' files may be absent.
    package func verifyFiles(of gids: [GroupID]) throws(EngineError) {
        for file in archive.manifest.chunks(of: gids) { try file.verify(in: archive.path) }
    }
}

extension ArchiveManifest {
    package static let inconsistencyWarning: String =
        "its groups were copied at different instants, so it may have a later write and lack an earlier one"

    /// Each name is a path below the archive.
    package func chunks(of gids: [GroupID]) -> [FamilyManifest.File] {
        groups.filter { gids.contains($0.gid) }.flatMap { group in
            group.families.flatMap { family in
                family.manifest.files.map {
                    FamilyManifest.File(
                        name: "\(group.path)/\(family.path)/\($0.name)", bytes: $0.bytes, crc32c: $0.crc32c)
                }
            }
        }
    }
}

extension FamilyManifest.File {
    package func verify(in directory: String) throws(EngineError) { _ = try read(in: directory) }

    package func read(in directory: String) throws(EngineError) -> [UInt8] {
        let path = "\(directory)/\(name)"
        guard fileExists(path) else { throw .corruption(place: "\(path) is missing") }
        guard fileBytes(path) ?? bytes == bytes,
            case let file = try readFile(path, limit: ExportBatch.bytesMax), Engines.crc32c(file) == crc32c
        else { throw .corruption(place: "\(path) fails its checksum") }
        return file
    }
}
