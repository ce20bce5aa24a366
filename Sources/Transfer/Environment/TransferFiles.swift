package import Engines

/// The temporary directories of transfers. `StagingArea` documents the methods.
package protocol TransferDirectories: Sendable {
    func make(_ kind: String) throws(EngineError) -> String
    func remove(_ directory: String)
    func removeSoon(_ directory: String)
}

extension StagingArea: TransferDirectories {}

/// Storage for batches. Every method blocks.
package protocol TransferFiles: Sendable {
    var directories: any TransferDirectories { get }

    func importer(for family: FamilyID, format: String) throws(EngineError) -> any BatchImporter
    /// No file survives a restart. A sync only keeps dirty pages from delaying the log's next fsync.
    func write(_ batch: [UInt8], to path: String, sync: Bool) throws(EngineError)
    func read(_ path: String) throws(EngineError) -> [UInt8]
    /// See `FileReference.takeChunk`.
    func takeChunk(_ reference: [UInt8]) throws(EngineError) -> [UInt8]
}
