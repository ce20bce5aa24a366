internal import Engines
internal import FlotillaSharding
internal import FlotillaTransfer
internal import FoundationEssentials

/// The files of exports, in a node's staging area.
struct DiskFiles: TransferFiles {
    let directories: any TransferDirectories
    let engine: any StorageEngine

    var formats: [String] { engine.capabilities.formats }

    func export(_ family: FamilyID, from snapshot: any ReadSnapshot, formats: [String], to directory: String)
        throws(EngineError) -> FamilyManifest
    {
        try makeDirectories(directory, isPassing: true)
        return try engine.export(
            family, from: snapshot, format: engine.capabilities.format(for: formats), to: directory)
    }

    func ingest(_ manifest: FamilyManifest, from directory: String, into family: FamilyID) throws(EngineError) {
        try engine.ingest(manifest, from: directory, into: family)
    }

    func areIntact(_ manifest: FamilyManifest, in directory: String) -> Bool {
        ExportFile.areWhole(manifest, in: directory)
    }

    /// Nothing is synced, because a file that a power cut has damaged fails its checksum.
    func arrange(_ directory: String, for manifests: [FamilyManifest], keeping: Set<TransferPlan.Place>) throws {
        for family in directoryEntries(directory) ?? [] {
            for name in directoryEntries("\(directory)/\(family)") ?? []
            where Int(family).map({ !keeping.contains(TransferPlan.Place(family: $0, name: name)) }) ?? true {
                removeTree("\(directory)/\(family)/\(name)", itself: true)
            }
        }
        for family in manifests.indices { try makeDirectories("\(directory)/\(family)", isPassing: true) }
        try writeFile("\(directory)/manifests.json", Array(try JSONEncoder().encode(manifests)))
    }

    func manifests(in directory: String) -> [FamilyManifest] {
        guard let bytes = try? readFile("\(directory)/manifests.json", limit: 64 << 20) else { return [] }
        return (try? JSONDecoder().decode([FamilyManifest].self, from: Data(bytes))) ?? []
    }

    func size(of path: String) -> UInt64? { fileBytes(path) }

    func reader(_ path: String, from offset: UInt64) throws -> (UnsafeMutableRawBufferPointer) throws -> Int {
        let file = try FilePieces(reading: path, from: offset)
        return { try file.read(into: $0) }
    }

    func writer(_ path: String, from offset: UInt64) throws -> @Sendable (ArraySlice<UInt8>) throws -> Void {
        if offset == 0 { try writeFile(path, []) }
        let file = try FilePieces(writing: path, from: offset)
        return { bytes in try bytes.withUnsafeBytes { try file.write($0) } }
    }

    func sync(_ path: String) throws { try syncFile(path) }
}
