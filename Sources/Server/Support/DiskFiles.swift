internal import Engines
internal import FlotillaTransfer

/// Stores batches in a node's engine and staging area.
struct DiskFiles: TransferFiles {
    let staging: StagingArea
    let engine: any StorageEngine

    var directories: any TransferDirectories { staging }

    func importer(for family: FamilyID, format: String) throws(EngineError) -> any BatchImporter {
        try engine.importer(for: family, format: format)
    }

    func write(_ batch: [UInt8], to path: String, sync: Bool) throws(EngineError) {
        try writeFile(path, batch, sync: sync)
    }

    func read(_ path: String) throws(EngineError) -> [UInt8] { try readFile(path, limit: ExportBatch.bytesMax) }

    func takeChunk(_ reference: [UInt8]) throws(EngineError) -> [UInt8] {
        try FileReference.takeChunk(reference, beside: staging.path)
    }
}
