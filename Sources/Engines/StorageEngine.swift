/// An open storage directory: ordered column families of byte keys, written atomically across families.
///
/// An engine implements `name`, `directory`, `families`, `createFamily`, `dropFamily`, `write`, `snapshot` and `close`.
/// The other requirements have defaults.
///
/// **Threads.** Any thread may call any method, and every method may block. The engine serializes `write`,
/// `createFamily`, `dropFamily` and `reclaim` with a lock. `snapshot` and reads must not wait for a write's fsync.
///
/// **Data.** Keys compare as unsigned bytes, and are never empty. An empty value differs from an absent key. All data
/// that is visible after opening must be durable. Damaged data must throw `corruption`, and never be returned.
///
/// **Errors.** After `noSpace`, `busy` or a validation error, nothing was written and the engine stays usable. After
/// any other failed write or sync, later writes throw `poisoned`: a failed fsync may have lost earlier data.
public protocol StorageEngine: AnyObject, Sendable {
    /// The name in the engine's ``EngineDescriptor``.
    var name: EngineName { get }
    /// The built-in engine. For all others the default is `memory`, which Flotilla neither stores nor acts on.
    @available(*, deprecated, message: "Use name.")
    var kind: EngineKind { get }
    /// The directory that was opened. The default `statistics()` measures it, and reports 0 bytes for `nil`.
    var directory: String? { get }
    /// Constant while the engine is open. The default offers only the portable format.
    var capabilities: EngineCapabilities { get }

    /// The existing families, in ascending order.
    func families() throws(EngineError) -> [FamilyID]
    /// Creates an empty family, or does nothing if it exists. Durable when it returns.
    func createFamily(_ family: FamilyID) throws(EngineError)
    /// Removes a family and its rows, or does nothing if it is missing. Durable when it returns.
    ///
    /// It takes constant time; `reclaim` may free the space later. Open snapshots keep reading the family.
    func dropFamily(_ family: FamilyID) throws(EngineError)
    /// Frees some space of dropped families, including those dropped before the engine was opened.
    ///
    /// It delays writes for a few milliseconds at most. Returns true while more is left. The default returns false.
    func reclaim() throws(EngineError) -> Bool

    /// Applies the operations in order, all or none, also across a crash. Any durability may be treated as `synced`.
    ///
    /// Throws the errors of ``WriteBatch/validate(_:)`` before it writes anything.
    func write(_ batch: WriteBatch, durability: Durability) throws(EngineError)

    /// A consistent view of all families that includes every write that has returned. Most reads take one.
    func snapshot() throws(EngineError) -> any ReadSnapshot

    /// Writes the family, as `snapshot` sees it, into files in `directory`, which exists and is empty.
    ///
    /// Throws `unsupported` unless `format` is in `capabilities.formats`. The snapshot may be a wrapper of the engine's
    /// own. The default uses ``PortableExport``.
    func export(
        _ family: FamilyID, from snapshot: any ReadSnapshot, format: String, to directory: String
    ) throws(EngineError) -> FamilyManifest
    /// Loads exported files into an existing empty family. Durable when it returns. It may consume native files.
    ///
    /// Throws `corruption` if counts, checksums or the content hash differ, and leaves the family empty after any error.
    /// A crash may leave a part of the rows. Writes to other families continue meanwhile. The default uses `loader`.
    func ingest(_ manifest: FamilyManifest, from directory: String, into family: FamilyID) throws(EngineError)
    /// A bulk loader for an existing empty family. Migrations, Raft snapshots and repairs use it.
    ///
    /// Snapshots may see rows before `finish`, but only all rows up to some key. A later read of the same snapshot may
    /// see more of them. The loader holds no lock between calls, and may be released at any point. The default writes
    /// ordinary batches.
    func loader(for family: FamilyID) throws(EngineError) -> any FamilyLoader

    /// Copies the engine into a new `directory`, with every write that has returned. Durable when it returns.
    ///
    /// It calls ``markCopy(_:)``. The default copies all rows into a second instance of the registered engine; no
    /// family may be created or dropped meanwhile.
    func checkpoint(to directory: String) throws(EngineError)

    /// Estimates a family's size, or throws `familyMissing`. Status requests call it for every shard.
    ///
    /// The default scans the family, and caches the result of a long scan. Replace it for stores of more than about
    /// 100 MiB, whose scans would delay status requests.
    func statistics(of family: FamilyID) throws(EngineError) -> FamilyStatistics
    /// Reports the disk space in use. Servers call it several times per second.
    func statistics() throws(EngineError) -> EngineStatistics
    /// The disk space that completed writes will still take, such as new pages that a snapshot keeps in a WAL.
    ///
    /// Servers count it as used. It must not wait for a write. The default is 0.
    var pendingGrowthBytes: UInt64 { get }

    /// A counter that grows during a long write, so that the disk does not count as stalled. It must not block.
    var workDone: UInt64 { get }

    /// Makes every earlier batch durable. The default writes an empty synced batch.
    func sync() throws(EngineError)
    /// Frees the space of deleted rows while reads and writes continue. The default does nothing.
    func compact() throws(EngineError)
    /// Makes everything durable, and releases the directory once the last snapshot is gone.
    ///
    /// Closing again does nothing. Other calls then throw `closed`.
    func close() throws(EngineError)
}

/// Reads from one consistent state.
public protocol ReadView: AnyObject {
    /// The value of `key`, or `nil`. Throws `familyMissing` for a family that the view doesn't have.
    func get(_ family: FamilyID, key: [UInt8]) throws(EngineError) -> [UInt8]?

    /// Values in the order of `keys`.
    func multiGet(_ family: FamilyID, keys: [[UInt8]]) throws(EngineError) -> [[UInt8]?]

    /// A cursor over `lower..<upper` (to the end of the family without `upper`), from the low end or, when
    /// `reverse`, from the high end. Bounds that are empty or inverted give an empty cursor.
    func cursor(
        _ family: FamilyID, lower: [UInt8], upper: [UInt8]?, reverse: Bool, reading: CursorContents
    ) throws(EngineError) -> any Cursor

    /// A cursor over pairs. The default calls the method above; a conforming type must implement at least one of the two.
    func cursor(_ family: FamilyID, lower: [UInt8], upper: [UInt8]?, reverse: Bool) throws(EngineError) -> any Cursor
}

/// A read view that holds resources of its engine until it is closed or released.
///
/// One thread uses it at a time, and it may move between threads. It stays readable after its engine is closed.
public protocol ReadSnapshot: ReadView, Sendable {
    /// Later reads throw `closed`. Closing again does nothing.
    func close()
    /// A hint that many short scans follow, and that the snapshot closes soon. By default it does nothing.
    func expectShortScans()
}

extension ReadSnapshot {
    public func expectShortScans() {}
}

/// What a cursor reads of each pair.
public enum CursorContents: Sendable {
    case pairs
    /// Keys alone. Values are shown empty, and are neither copied nor verified; what an engine can leave on the disk of
    /// them stays there (docs/internals/storage.md).
    case keys
}

extension UnsafeRawBufferPointer {
    /// What a cursor over keys shows in the place of a value.
    public static var noValue: UnsafeRawBufferPointer { UnsafeRawBufferPointer(start: nil, count: 0) }
}

/// A position in a key range. Cursors are independent of each other, and an exhausted one stays exhausted.
///
/// It is used only while its snapshot is open, but may be released later.
public protocol Cursor: AnyObject {
    /// Bytes of values that the engine has read of its files for what was shown so far: also those that a cursor over keys
    /// has to read with their keys.
    var valueBytesRead: Int { get }

    /// Whether it may hold much more memory than its current pair. A caller with many cursors should finish and release this
    /// one first. The default is false.
    var isCostlyToKeep: Bool { get }

    /// Shows the next pair to `body` and returns its answer; `nil` at the end. The buffers live as long as the call.
    func next<Result>(
        _ body: (_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) -> Result
    ) throws(EngineError) -> Result?
}

extension Cursor {
    public var isCostlyToKeep: Bool { false }
}

extension ReadView {
    public func multiGet(_ family: FamilyID, keys: [[UInt8]]) throws(EngineError) -> [[UInt8]?] {
        var values: [[UInt8]?] = []
        values.reserveCapacity(keys.count)
        for key in keys { values.append(try get(family, key: key)) }
        return values
    }

    /// A cursor over pairs.
    public func cursor(
        _ family: FamilyID, lower: [UInt8], upper: [UInt8]?, reverse: Bool
    ) throws(EngineError) -> any Cursor {
        try cursor(family, lower: lower, upper: upper, reverse: reverse, reading: .pairs)
    }

    /// Visits `lower..<upper` in order until `body` returns false.
    public func scan(
        _ family: FamilyID, lower: [UInt8] = [], upper: [UInt8]? = nil, reverse: Bool = false,
        reading contents: CursorContents = .pairs,
        _ body: (_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) -> Bool
    ) throws(EngineError) {
        let cursor = try cursor(family, lower: lower, upper: upper, reverse: reverse, reading: contents)
        while let goOn = try cursor.next(body) {
            if !goOn { return }
        }
    }
}
