internal import Bytes
public import Engines
internal import FoundationEssentials
public import RaftLog

/// A snapshot of one group or a backup of a cluster, opened for reading (docs/reference/formats.md, "Archive").
///
///     MANIFEST.json       what it holds, with a checksum of every file
///     SEAL                written last: checksum of the manifest
///     controller/header   a group's snapshot header
///     controller/0/…      its families, in portable chunks
///     group-100/…
public struct Archive: Sendable {
    package static let manifestName = "MANIFEST.json"
    package static let sealName = "SEAL"
    package static let headerName = "header"

    public let path: String
    public let manifest: ArchiveManifest
    /// The line that was put on the manifest: no other archive has it.
    public let seal: String

    package var consistencyWarning: String? {
        manifest.consistent == false ? ArchiveManifest.inconsistencyWarning : nil
    }

    /// Opens a sealed archive. The manifest is verified; files are when they are read.
    public init(_ path: String) throws(EngineError) {
        self.path = path
        let place = "\(path)/\(Self.manifestName)"
        guard fileExists(place) else {
            throw .mismatch("\(path) is not a snapshot or backup: it holds no \(Self.manifestName)")
        }
        let bytes = try readFile(place, limit: 64 << 20)
        guard fileExists("\(path)/\(Self.sealName)") else {
            throw .corruption(place: "\(path) has no \(Self.sealName): it was never finished, or has lost that file")
        }
        let seal = ArchiveSeal(of: bytes)
        guard try readFile("\(path)/\(Self.sealName)", limit: 4096) == seal.bytes else {
            throw .corruption(place: "\(place) does not match the checksum in \(Self.sealName)")
        }
        struct Format: Decodable { var format: Int }
        guard let format = try? JSONDecoder().decode(Format.self, from: Data(bytes)) else {
            throw .corruption(place: "\(place): not a manifest in JSON")
        }
        guard (ArchiveManifest.formatOldest...ArchiveManifest.formatNewest).contains(format.format) else {
            throw .mismatch(
                "\(path) has archive format \(format.format), but this build reads formats "
                    + "\(ArchiveManifest.formatOldest) to \(ArchiveManifest.formatNewest); use the release that wrote it or a newer one"
            )
        }
        guard let manifest = try? JSONDecoder().decode(ArchiveManifest.self, from: Data(bytes)) else {
            throw .corruption(place: "\(place): not a manifest in JSON")
        }
        try Self.check(manifest, place)
        self.manifest = manifest
        self.seal = seal.line.trimmed
    }

    /// What a writer has made so far, before its seal.
    init(unsealed path: String, _ manifest: ArchiveManifest) throws(EngineError) {
        try Self.check(manifest, path)
        self.path = path
        self.manifest = manifest
        seal = ""
    }

    private static func check(_ manifest: ArchiveManifest, _ place: String) throws(EngineError) {
        for group in manifest.groups {
            guard group.header.name == Self.headerName,
                group.families.allSatisfy({ UInt($0.path) != nil && $0.manifest.format == ChunkFormat.portable })
            else { throw .corruption(place: "\(place): \(group.title) has an invalid entry") }
        }
    }

    public func directory(of family: ArchiveManifest.Family, in group: ArchiveManifest.Group) -> String {
        "\(path)/\(group.path)/\(family.path)"
    }

    /// The group's position, membership and state rows.
    public func header(of group: ArchiveManifest.Group) throws(EngineError) -> SnapshotHeader {
        let place = "\(path)/\(group.path)/\(Self.headerName)"
        let bytes = try readFile(place, limit: 256 << 20)
        guard UInt64(bytes.count) == group.header.bytes, crc32c(bytes) == group.header.crc32c else {
            throw .corruption(place: "\(place) is not the file that the manifest lists")
        }
        let header: SnapshotHeader
        do throws(CodingError) { header = try SnapshotHeader(encoded: bytes) } catch {
            throw .corruption(place: "\(place): \(error.place)")
        }
        guard header.families == group.families.map(\.name) else {
            throw .corruption(place: "\(place) and the manifest list different families")
        }
        return header
    }

    /// The group as an engine would show it.
    public func view(of group: ArchiveManifest.Group) throws(EngineError) -> ArchiveView {
        try ArchiveView(self, group)
    }
}
