internal import FlotillaSystem
internal import FoundationEssentials
internal import Glibc
@_exported public import Identifiers
internal import Synchronization

/// Who a directory belongs to: the file `FLOTILLA`, read before anything else is touched.
public struct DirectoryIdentity: Codable, Sendable, Equatable {
    /// The newest layout of a node directory that this program writes and reads.
    public static let formatNewest: Int = 8
    /// The format of a new or opened directory. Formats 5 to 8 have the same files, and lock out builds that lack
    /// cluster versions 3 to 6.
    public static let formatInitial: Int = 4
    /// The oldest that it reads. Format 1 had no checks on LMDB's and SQLite's values; 2 had no journal in them, and no zeros in
    /// RocksDB's log; 3 had journals of one segment.
    public static let formatOldest = 2

    public var format: Int
    public var engineName: EngineName
    /// "controller" or "group".
    public var role: String
    public var groupId: GroupID
    public var nodeId: UInt64
    /// 32 hexadecimal digits, drawn when the directory was made.
    public var incarnation: String
    /// 32 hexadecimal digits; absent until the node has joined a cluster.
    public var clusterId: String?
    /// The engine holds, or has held, the rows of a member. If they are gone the directory is as good as wiped, and
    /// must not begin anew under the same incarnation.
    public var hasJoined: Bool?
    /// A copy for inspection or backup. It carries votes that the original may have gone beyond, so no server runs on it.
    public var isCopy: Bool?
    /// Where the node lives now, if not here: its directory was converted to another engine's.
    public var movedTo: String?

    private enum CodingKeys: String, CodingKey {
        case format, role, groupId, nodeId, incarnation, clusterId, hasJoined, isCopy, movedTo
        case engineName = "engine"
    }

    @_disfavoredOverload
    public init(
        engine: EngineName, role: String, groupId: GroupID, nodeId: UInt64, incarnation: String,
        format: Int = formatInitial
    ) {
        self.format = format
        engineName = engine
        self.role = role
        self.groupId = groupId
        self.nodeId = nodeId
        self.incarnation = incarnation
    }

    /// Where the node lives now, if it is there: of one that has been lost since, what was left behind is the last there is.
    public var livesElsewhere: String? {
        movedTo.flatMap { place in
            (try? NodeDirectory.identity(at: place)).flatMap { $0 }?.incarnation == incarnation ? place : nil
        }
    }

    /// Who it is, in words.
    public var summary: String {
        let owner = role == "controller" ? "controller node \(nodeId)" : "node \(nodeId) of group \(groupId)"
        return "\(owner) on \(engineName)" + (clusterId.map { ", cluster \($0)" } ?? "")
    }
}

/// A node's directory:
///
///     FLOTILLA   identity, JSON
///     LOCK       held, as the directory itself is, while a process works here
///     engine/    the storage engine's files
///     staging/   snapshots being put together; emptied at every start, but for fetches that may go on
///     RESERVE    room for when the disk is full
public final class NodeDirectory: Sendable {
    public let path: String
    private let identityBox: Mutex<DirectoryIdentity>
    /// Serializes changes of the identity file without blocking readers of `identity`.
    private let changing: Mutex<Void> = Mutex(())
    /// Held while the reserve file is created or removed, because its size and the free space then disagree.
    private let changingReserve: Mutex<Void> = Mutex(())
    private let lock: DirectoryLock

    public var identity: DirectoryIdentity { identityBox.withLock { $0 } }
    /// For files on their way.
    public let staging: StagingArea
    public var enginePath: String { "\(path)/engine" }

    private init(path: String, identity: DirectoryIdentity, lock: DirectoryLock) {
        self.path = path
        staging = StagingArea("\(path)/staging")
        identityBox = Mutex(identity)
        self.lock = lock
    }

    /// The file without which a directory is no node's.
    public static let identityName = "FLOTILLA"

    /// Reads a directory's identity without locking it; `nil` if there is none.
    public static func identity(at path: String) throws(EngineError) -> DirectoryIdentity? {
        let file = "\(path)/\(identityName)"
        guard fileExists(file) else { return nil }
        let bytes = try readFile(file, limit: 65_536)
        struct Format: Decodable { var format: Int }
        guard let format = try? JSONDecoder().decode(Format.self, from: Data(bytes)) else {
            throw .corruption(place: "\(file): not a valid identity file; restore the file from a copy")
        }
        if format.format > DirectoryIdentity.formatNewest {
            throw .mismatch(
                """
                \(path) has format \(format.format), but this build supports formats up to \
                \(DirectoryIdentity.formatNewest); use the newer program that made it
                """)
        }
        if format.format < DirectoryIdentity.formatOldest {
            throw .mismatch(
                """
                \(path) has format \(format.format), but the oldest supported format is \
                \(DirectoryIdentity.formatOldest); replace the member with a new directory
                """)
        }
        guard let identity = try? JSONDecoder().decode(DirectoryIdentity.self, from: Data(bytes)) else {
            throw .corruption(place: "\(file): not a valid identity file; restore the file from a copy")
        }
        return identity
    }

    /// Opens the directory of a node, or makes it if it is absent or empty. A directory that belongs to
    /// something else is refused before a byte of it changes.
    ///
    /// - Parameter incarnation: 32 hexadecimal digits for a new directory.
    @_disfavoredOverload
    public static func open(
        _ path: String, engine: EngineName, role: String, groupId: GroupID, nodeId: UInt64, incarnation: String
    ) throws(EngineError) -> NodeDirectory {
        try check(path, engine: engine, role: role, groupId: groupId, nodeId: nodeId)
        // Its name is durable before anything is promised in it.
        try makeDirectories(path)
        let lock = try DirectoryLock.working(in: path)
        let identity: DirectoryIdentity
        // Somebody else may have made it, converted it or marked it before we had the lock.
        if let present = try self.identity(at: path) {
            try check(present, at: path, engine: engine, role: role, groupId: groupId, nodeId: nodeId)
            identity = present
        } else {
            try makeDirectories("\(path)/engine")
            identity = DirectoryIdentity(
                engine: engine, role: role, groupId: groupId, nodeId: nodeId, incarnation: incarnation)
            try store(identity, path)
        }
        let directory = NodeDirectory(path: path, identity: identity, lock: lock)
        try directory.staging.empty()
        return directory
    }

    /// Throws if `open` would refuse the directory. It takes no lock and changes nothing.
    package static func check(_ path: String, engine: EngineName, role: String, groupId: GroupID, nodeId: UInt64)
        throws(EngineError)
    {
        if let present = try identity(at: path) {
            return try check(present, at: path, engine: engine, role: role, groupId: groupId, nodeId: nodeId)
        }
        // An interrupted first start may have left these.
        let leftovers = ["LOCK", "engine", "staging", "FLOTILLA.new", "RESERVE"]
        if let first = directoryEntries(path)?.first(where: { !leftovers.contains($0) }) {
            throw .mismatch(
                "\(path) is not empty and not a node directory (it holds \(first)); choose another directory")
        }
        if let used = directoryEntries("\(path)/engine"), !used.isEmpty {
            throw .mismatch(
                "\(path) holds engine files but no FLOTILLA file; restore that file, or choose another directory")
        }
    }

    /// Whether a server may run on it as this node.
    private static func check(
        _ present: DirectoryIdentity, at path: String, engine: EngineName, role: String, groupId: GroupID,
        nodeId: UInt64
    ) throws(EngineError) {
        if (present.engineName, present.role, present.groupId, present.nodeId) != (engine, role, groupId, nodeId) {
            try present.engineName.requireDescriptor(for: path)
            let wanted = DirectoryIdentity(
                engine: engine, role: role, groupId: groupId, nodeId: nodeId, incarnation: present.incarnation)
            throw .mismatch(
                "\(path) holds \(present.summary), not \(wanted.summary); start it with the options that "
                    + "made it, or choose another directory")
        }
        if let place = present.movedTo {
            throw .mismatch("\(path) was converted to \(place); start the node there")
        }
        if present.isCopy == true || fileExists("\(path)/engine/\(copyMark)") {
            throw .mismatch(
                "\(path) is a copy of \(present.summary), which may have voted and written since; start the "
                    + "original, or replace the member with a new directory")
        }
        guard fileExists("\(path)/engine") else {
            throw .corruption(
                place: "\(path): engine/ is missing; restore the directory from a backup, or remove "
                    + "it and replace the member")
        }
    }

    /// Opens the engine that the identity names. Some need room to open.
    public func openEngine() throws(EngineError) -> any StorageEngine { try openEngine(validate: { _ in }) }

    /// - Parameter validate: checks a member's rows on a read-only engine, before any file changes.
    package func openEngine(
        tuning: EngineTuning = EngineTuning(),
        validate: (any StorageEngine) throws(EngineError) -> Void
    ) throws(EngineError) -> any StorageEngine {
        guard identity.hasJoined == true, identity.engineName != .memory else {
            return try openUnverifiedEngine(tuning)
        }
        do throws(EngineError) {
            return try givingRoom { () throws(EngineError) in
                try identity.engineName.openVerified(enginePath, tuning: tuning) { (reader) throws(EngineError) in
                    try validate(reader)
                    try raiseFormat(to: DirectoryIdentity.formatInitial)
                }
            }
        } catch {
            // Verifying may need temporary files. A node with a full disk must still start, to accept deletes.
            guard error.isForWantOfRoom, identity.engineName.descriptor?.readOnlyNeedsSpace == true else { throw error }
            return try openUnverifiedEngine(tuning)
        }
    }

    private func openUnverifiedEngine(_ tuning: EngineTuning = EngineTuning()) throws(EngineError) -> any StorageEngine
    {
        // First: an earlier program would misread what a crash leaves from now on.
        try raiseFormat(to: DirectoryIdentity.formatInitial)
        return try givingRoom { () throws(EngineError) in try identity.engineName.open(enginePath, tuning: tuning) }
    }

    /// Durably raises the format, so that builds which know only older formats refuse the directory. Never lowers it.
    public func raiseFormat(to format: Int) throws(EngineError) {
        guard identity.format < format else { return }
        guard format <= DirectoryIdentity.formatNewest else { throw .unsupported("directory format \(format)") }
        try givingRoom { () throws(EngineError) in try change { $0.format = max($0.format, format) } }
    }

    /// Does what a start can't do without. On a full disk the reserve is given up for it.
    public func givingRoom<Result>(_ body: () throws(EngineError) -> Result) throws(EngineError) -> Result {
        do throws(EngineError) { return try body() } catch {
            guard error.isForWantOfRoom, hasReserve else { throw error }
            releaseReserve()
            return try body()
        }
    }

    /// Notes the cluster once and for all.
    public func record(clusterId: String) throws(EngineError) {
        if let known = identity.clusterId {
            guard known == clusterId else {
                throw .mismatch(
                    """
                    \(path) belongs to cluster \(known), but the controllers belong to cluster \(clusterId); \
                    correct --controllers, or choose another directory
                    """)
            }
            return
        }
        try change { $0.clusterId = clusterId }
    }

    /// Notes, before the node first takes part, that its engine holds a member's rows.
    public func recordJoined() throws(EngineError) {
        if identity.hasJoined != true { try change { $0.hasJoined = true } }
    }

    // MARK: - Room

    /// Room that is given up when the disk is full, so that something can be deleted.
    public static let reserveBytes: UInt64 = 16 << 20
    private var reservePath: String { "\(path)/RESERVE" }

    /// Bytes that this process may still use on the directory's disk; `nil` if the system doesn't say.
    public var freeBytes: UInt64? { diskFreeBytes(path) }

    public var fileSystem: FileSystemSpace? { fileSystemSpace(path) }

    public var hasReserve: Bool { fileBytes(reservePath) == Self.reserveBytes }

    /// The free space including the reserve file. Creating or releasing the reserve does not change it.
    package var freeBytesWithReserve: UInt64? {
        changingReserve.withLock { _ in freeBytes.map { $0 + (hasReserve ? Self.reserveBytes : 0) } }
    }

    /// Sets the reserve aside, if that leaves room for work. It is no loss if it can't be had.
    public func makeReserve() {
        guard !hasReserve, let free = freeBytes, free >= 3 * Self.reserveBytes else { return }
        changingReserve.withLock { _ in
            let descriptor = Glibc.open(reservePath, O_WRONLY | O_CREAT | O_CLOEXEC, 0o600)
            guard descriptor >= 0 else { return }
            let isMade = posix_fallocate(descriptor, 0, off_t(Self.reserveBytes)) == 0
            Glibc.close(descriptor)
            if !isMade { unlink(reservePath) }
        }
    }

    public func releaseReserve() { changingReserve.withLock { _ in _ = unlink(reservePath) } }

    private static func store(_ identity: DirectoryIdentity, _ path: String) throws(EngineError) {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.prettyPrinted, .sortedKeys]
        guard let data = try? encoder.encode(identity) else { throw .unsupported("identity") }
        try writeFile("\(path)/FLOTILLA.new", Array(data) + [10], sync: true)
        guard rename("\(path)/FLOTILLA.new", "\(path)/FLOTILLA") == 0 else { throw ioError("naming \(path)/FLOTILLA") }
        try syncDirectory(path)
    }

    // MARK: - Offline

    /// In an engine's directory: it is a copy.
    static let copyMark = "COPY"

    package var isOutdated: Bool { fileExists("\(enginePath)/\(Self.copyMark)") }

    /// Keeps servers from starting on the directory until it has a new incarnation.
    package func markOutdated() throws(EngineError) {
        try givingRoom { () throws(EngineError) in try markCopy(enginePath) }
    }

    /// Locks a stopped node's directory, of whatever engine and role, and changes nothing else in it. For tools.
    public static func openStopped(_ path: String) throws(EngineError) -> NodeDirectory {
        guard let found = try identity(at: path) else {
            throw .mismatch("\(path) is not a node directory: it holds no file FLOTILLA")
        }
        try found.engineName.requireDescriptor(for: path)
        guard fileExists("\(path)/engine") else { throw .corruption(place: "\(path): engine/ is missing") }
        let lock = try DirectoryLock.working(in: path)
        guard let present = try identity(at: path) else { throw .corruption(place: "\(path)/FLOTILLA is missing") }
        return NodeDirectory(path: path, identity: present, lock: lock)
    }

    /// Keeps servers off a stopped node's directory while it is read. Nothing in it changes, so it may lie on a disk
    /// that can't be written to; several may read at once. The lock goes when the holder is released.
    public static func lockForReading(_ path: String) throws(EngineError) -> ReadingLock {
        ReadingLock(try DirectoryLock.reading(path))
    }

    /// Holds off servers until it is released.
    public final class ReadingLock: Sendable {
        private let lock: DirectoryLock

        init(_ lock: DirectoryLock) { self.lock = lock }
    }

    /// A new directory, to be filled offline: a copy until `adopt` is called. It must not exist, or be empty.
    @_disfavoredOverload
    public static func makeCopy(
        _ path: String, of original: DirectoryIdentity, engine: EngineName
    ) throws(EngineError) -> NodeDirectory {
        var identity = original
        identity.engineName = engine
        identity.isCopy = true
        identity.movedTo = nil
        return try make(path, identity)
    }

    /// A new directory, to be filled offline: a node's own from `seal` on. It must not exist, or be empty.
    public static func make(_ path: String, _ identity: DirectoryIdentity) throws(EngineError) -> NodeDirectory {
        if let entries = directoryEntries(path), let first = entries.first {
            throw .mismatch("\(path) is not empty (it holds \(first)); choose another directory")
        }
        try makeDirectories(path)
        let lock = try DirectoryLock.working(in: path)
        var identity = identity
        identity.format = max(identity.format, DirectoryIdentity.formatInitial)
        return NodeDirectory(path: path, identity: identity, lock: lock)
    }

    /// The engine of a directory that `make` or `makeCopy` began.
    public func makeEngine() throws(EngineError) -> any StorageEngine {
        try makeDirectories(enginePath)
        return try openUnverifiedEngine()
    }

    /// Writes the identity of a directory that `make` or `makeCopy` began, once its engine is complete.
    public func seal() throws(EngineError) {
        try Self.store(identity, path)
    }

    /// This copy is the node from now on, and `original` no longer is.
    public func adopt(from original: NodeDirectory) throws(EngineError) {
        // In this order there is never a moment in which a server would start on both.
        // Whoever finishes this, or looks for the node, may do so from elsewhere.
        let place = path.hasPrefix("/") ? path : "\(FileManager.default.currentDirectoryPath)/\(path)"
        try original.change { $0.movedTo = place }
        try change { $0.isCopy = nil }
    }

    /// The node has another life from now on: whoever knows the old one isn't heard any more.
    /// - Parameter incarnation: 32 hexadecimal digits.
    public func renew(incarnation: String) throws(EngineError) {
        if unlink("\(enginePath)/\(Self.copyMark)") == 0 { try syncDirectory(enginePath) }
        try change { $0.incarnation = incarnation }
    }

    private func change(_ body: (inout DirectoryIdentity) -> Void) throws(EngineError) {
        try changing.withLock { (_) throws(EngineError) in
            var next = identity
            body(&next)
            try Self.store(next, path)
            identityBox.withLock { $0 = next }
        }
    }
}

/// Durably marks an engine's directory as a copy. Servers refuse it, because the original may have voted since.
public func markCopy(_ directory: String) throws(EngineError) {
    let sentence = "A copy, for inspection and backup. No server may run on it as if it were the original.\n"
    try writeFile("\(directory)/\(NodeDirectory.copyMark)", Array(sentence.utf8), sync: true)
    try syncDirectory(directory)
}
