internal import Bytes
public import Engines
internal import FlotillaSharding
internal import FoundationEssentials
internal import Keyspace
public import RaftLog
internal import Synchronization

/// Fills the directory of an archive. It is an archive once `seal` has returned; before that nothing takes it for one.
///
/// Different groups may be added concurrently.
public final class ArchiveWriter: Sendable {
    private let output: UnfinishedOutput
    private let access: GroupAccess?
    private let state: Mutex<ArchiveManifest>
    /// An `ArchiveUpload` takes the chunks away.
    private let losesChunks: Bool

    public var manifest: ArchiveManifest { state.withLock { $0 } }

    /// Where the archive will be.
    public var destination: String { output.destination }
    /// Where it is until it is sealed.
    public var path: String { output.path }

    /// Begins an archive in a directory that doesn't exist yet, or is empty.
    public init(_ destination: String, _ manifest: ArchiveManifest, losesChunks: Bool = false) throws(EngineError) {
        output = try UnfinishedOutput(destination)
        (access, self.losesChunks) = (GroupAccess(inheritedIn: destination), losesChunks)
        state = Mutex(manifest)
        for directory in [destination, path] { access?.grant(directory) }
    }

    /// A new directory for the files of one family.
    public func makeFamily(role: String, gid: GroupID, number: Int) throws(EngineError) -> String {
        let directory = "\(path)/\(ArchiveManifest.Group.path(role: role, gid: gid))/\(number)"
        if fileExists(directory) { throw .mismatch("\(role == "controller" ? role : "group \(gid)") is named twice") }
        try makeDirectories(directory)
        // Another host must be able to delete an interrupted backup.
        for created in ["\(directory)/..", directory] { access?.grant(created) }
        return directory
    }

    /// Removes a group's files, so that it can be added again.
    package func discardGroup(role: String, gid: GroupID) {
        state.withLock { $0.groups.removeAll { $0.role == role && $0.gid == gid } }
        removeTree("\(path)/\(ArchiveManifest.Group.path(role: role, gid: gid))", itself: true)
    }

    /// Adds a group whose families, in the order of the header, lie in the directories that `makeFamily` made.
    public func add(
        role: String, gid: GroupID, nodeId: UInt64, engine: EngineName, header: SnapshotHeader,
        families: [FamilyManifest], servedAs: String? = nil, notApplied: UInt64 = 0
    ) throws(EngineError) {
        invariant(header.families.count == families.count, "families don't match their header")
        let group = ArchiveManifest.Group.path(role: role, gid: gid)
        try makeDirectories("\(path)/\(group)")
        let format = try ArchiveManifest.format(for: ClusterVersion(of: header))
        var bytes = header.encoded
        if format == 1, losesChunks ? true : try RecordMetadataGuard.isNeeded(header, families, in: "\(path)/\(group)")
        {
            bytes = header.encodedAsVersion2
        }
        try writeFile("\(path)/\(group)/\(Archive.headerName)", bytes)
        var row = ArchiveManifest.Group(
            role: role, gid: gid, nodeId: nodeId, engine: engine,
            appliedIndex: header.applied.position.index, appliedTerm: header.applied.position.term,
            logTimeMs: header.applied.logTime,
            header: .init(name: Archive.headerName, bytes: UInt64(bytes.count), crc32c: crc32c(bytes)),
            families: zip(header.families, families).enumerated().map { number, family in
                ArchiveManifest.Family(name: family.0, path: "\(number)", manifest: family.1)
            }, servedAs: servedAs)
        if notApplied > 0 { row.notApplied = notApplied }
        state.withLock { manifest in
            manifest.format = max(manifest.format, format)
            manifest.groups.append(row)
            manifest.groups.sort { $0.gid < $1.gid }
        }
    }

    /// The shard map under which a backup is taken.
    public func set(configNumber: UInt64) { state.withLock { $0.configNumber = configNumber } }

    public func set(consistent: Bool) { state.withLock { $0.consistent = consistent } }

    /// Refuses to go on with a backup of which no cluster can be made.
    public func checkBackup() throws(EngineError) { _ = try Backup(Archive(unsealed: path, manifest)) }

    /// Makes every file durable, then the manifest, and then the seal that says so, and puts them in their place.
    public func seal() throws(EngineError) {
        access?.grantTree(path)
        try InspectFiles.syncTree(path)
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.prettyPrinted, .sortedKeys, .withoutEscapingSlashes]
        guard let data = try? encoder.encode(manifest) else { throw .unsupported("encoding the manifest") }
        let bytes = Array(data) + [10]
        try writeFile("\(path)/\(Archive.manifestName)", bytes, sync: true)
        try writeFile("\(path)/\(Archive.sealName)", ArchiveSeal(of: bytes).bytes, sync: true)
        for name in [Archive.manifestName, Archive.sealName] { access?.grant("\(path)/\(name)") }
        try syncDirectory(path)
        try output.publish(last: Archive.sealName)
    }

    /// Removes what was written, if it isn't sealed.
    public func discard() { output.discard() }
}

/// The last file of an archive: length and checksum of its manifest, in one line of text.
///
/// Its "1" versions this line, not the archive. Older releases check the seal first, so changing it would make them report a
/// newer archive as corrupt.
struct ArchiveSeal: Equatable {
    var line: String

    init(of manifest: [UInt8]) {
        let digits = String(crc32c(manifest), radix: 16)
        let padded = String(repeating: "0", count: 8 - digits.count) + digits
        line = "flotilla-archive-1 \(manifest.count) \(padded)\n"
    }

    var bytes: [UInt8] { Array(line.utf8) }
}
