public import Engines

/// A group's state, exported into files by a node that serves it.
public protocol GroupExport: Sendable {
    /// "controller" or "group".
    var role: String { get }
    var gid: GroupID { get }
    var nodeId: UInt64 { get }
    var engine: EngineName { get }
    /// "leader": everything that was acknowledged before is in. "follower": what that node had applied.
    var servedAs: String { get }
    /// A snapshot header (docs/reference/formats.md).
    var header: [UInt8] { get }
    /// One for each family of the header, in portable chunks.
    var manifests: [FamilyManifest] { get }
    /// Set instead of the manifests while the node still produces the files. A read after a family's last one is empty.
    var outline: (families: Int, estimatedBytes: UInt64)? { get }

    /// Waits for the manifests of an export that has an outline.
    func finished() async throws -> Self

    /// At least one byte of a file from `offset` on, and at most `length`. Whatever is thrown is taken for a broken
    /// connection, except an `ExportLost`, an `EngineError` and a cancellation.
    func read(family: Int, file: Int, offset: UInt64, length: UInt64) async throws -> [UInt8]
}

/// Why asking the node again makes no sense: the export is gone, or refused.
public struct ExportLost: Error, Sendable, CustomStringConvertible {
    public var description: String
    public init(_ description: String) { self.description = description }
}

/// Moves an archive's chunks to a remote store while the archive is written.
public protocol ArchiveUpload: Sendable {
    /// The archive's final location.
    var location: String { get }

    /// Waits until a file of at most this size may be written.
    func reserve(_ bytes: Int) async throws
    /// Takes over a file, and ends its reservation.
    func add(_ file: String, in directory: String, bytes: Int, reserved: Int) async
    /// Deletes a group's files, so that they can be written again.
    func discard(_ group: String) async throws
    /// Waits until all files are stored and read back.
    func drain() async throws
    /// Stores the remaining files of the sealed archive, and its seal last.
    func finish(_ archive: Archive) async throws
}

/// The progress of one `ArchivePull`.
public struct PullProgress: Sendable, Equatable {
    /// The expected size of the current group, and the part that has arrived.
    public var bytesTotal: UInt64 = 0
    public var bytes: UInt64 = 0
    /// The bytes that were transferred, and those that an earlier backup has saved. Both are uncompressed.
    public var bytesPulled: UInt64 = 0
    public var bytesReused: UInt64 = 0
    public var familiesReused = 0
    public var families = 0
    /// The reads that were repeated after a broken connection.
    public var resumed = 0
    /// Counted only for an upload.
    public var userKeys: UInt64 = 0

    public init() {}

    public mutating func add(_ other: PullProgress) {
        (bytesTotal, bytes) = (bytesTotal + other.bytesTotal, bytes + other.bytes)
        (bytesPulled, bytesReused) = (bytesPulled + other.bytesPulled, bytesReused + other.bytesReused)
        (familiesReused, families) = (familiesReused + other.familiesReused, families + other.families)
        (resumed, userKeys) = (resumed + other.resumed, userKeys + other.userKeys)
    }
}
