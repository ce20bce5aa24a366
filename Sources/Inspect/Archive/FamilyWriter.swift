internal import Engines
internal import FlotillaDataModel
internal import FlotillaSharding
internal import Keyspace
internal import RaftLog

/// Stores the chunks of one family in an archive, and keeps the list of its files.
final class FamilyWriter {
    let directory: String
    /// As the exporter has listed them.
    private(set) var received: [FamilyManifest.File] = []
    /// Counted only with `checksRows`.
    private(set) var userKeys: UInt64 = 0
    private var stored: [FamilyManifest.File] = []
    private let compresses: Bool
    private let tally: FamilyTallyCheck?

    /// - Parameter checksRows: decodes each file again, for an archive whose files do not stay on this machine.
    init(_ directory: String, compresses: Bool, checksRows: Bool = false) {
        (self.directory, self.compresses, tally) = (directory, compresses, checksRows ? FamilyTallyCheck() : nil)
    }

    /// Earlier releases must be able to restore a backup until the upgrade is finalized.
    static func compresses(_ header: SnapshotHeader) throws(EngineError) -> Bool {
        try ClusterVersion(of: header).supports(.compressedArchives)
    }

    /// Returns the path and the size of the new file.
    @discardableResult
    func add(_ chunk: [UInt8], named name: String? = nil) throws(EngineError) -> (path: String, bytes: Int) {
        let name = name ?? FamilyExporter.fileName(received.count)
        let bytes = compresses ? CompressedChunk.compress(chunk) : chunk
        let file = FamilyManifest.File(name: name, bytes: UInt64(bytes.count), crc32c: crc32c(bytes))
        let path = try ExportFile.path(file, in: directory)
        if let tally {
            try PortableChunk.decode(bytes) { key, value in
                tally.add(key, value)
                if key.first == KeyRows.user { userKeys += 1 }
            }
        }
        try writeFile(path, bytes)
        received.append(FamilyManifest.File(name: name, bytes: UInt64(chunk.count), crc32c: crc32c(chunk)))
        stored.append(file)
        return (path, bytes.count)
    }

    /// The exporter's manifest, with the files as they are stored.
    func finish(_ sent: FamilyManifest) throws(EngineError) -> FamilyManifest {
        if let problem = tally?.difference(from: sent) { throw .corruption(place: "\(directory): \(problem)") }
        return FamilyManifest(
            format: sent.format, files: stored, keys: sent.keys, bytes: sent.bytes, firstKey: sent.firstKey,
            lastKey: sent.lastKey, contentHash: sent.contentHash)
    }
}
