package import Engines
package import FlotillaSharding

/// The temporary directories of transfers. `StagingArea` documents the methods.
package protocol TransferDirectories: Sendable {
    func make(_ kind: String) throws(EngineError) -> String
    func resume(_ name: String) throws(EngineError) -> String
    func leave(_ directory: String)
    func remove(_ directory: String)
    func removeSoon(_ directory: String)
    func removeLeftovers(but wanted: [String])
}

extension StagingArea: TransferDirectories {}

/// The files of exports. Family `n` of an export is in the subdirectory `n`. Every method blocks.
package protocol TransferFiles: Sendable {
    var directories: any TransferDirectories { get }
    /// The formats that this node can export and load.
    var formats: [String] { get }

    /// Creates the directory, and uses the best of the receiver's formats.
    func export(_ family: FamilyID, from snapshot: any ReadSnapshot, formats: [String], to directory: String)
        throws(EngineError) -> FamilyManifest
    func ingest(_ manifest: FamilyManifest, from directory: String, into family: FamilyID) throws(EngineError)
    /// Whether the manifest and its files pass their checksums.
    func areIntact(_ manifest: FamilyManifest, in directory: String) -> Bool

    /// Prepares a directory to receive an export, and deletes all other files.
    func arrange(_ directory: String, for manifests: [FamilyManifest], keeping: Set<TransferPlan.Place>) throws
    /// The manifests of the last `arrange`, also after a restart.
    func manifests(in directory: String) -> [FamilyManifest]

    func size(of path: String) -> UInt64?
    /// The result fills a buffer with the next bytes and returns their number.
    func reader(_ path: String, from offset: UInt64) throws -> (UnsafeMutableRawBufferPointer) throws -> Int
    /// Truncates the file to the offset, or creates it. The result appends to it.
    func writer(_ path: String, from offset: UInt64) throws -> @Sendable (ArraySlice<UInt8>) throws -> Void
    func sync(_ path: String) throws
}
