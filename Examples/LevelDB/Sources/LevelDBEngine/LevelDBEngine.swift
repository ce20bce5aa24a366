import CLevelDB
import Engines
import FoundationEssentials
import Glibc
import Synchronization

/// A storage engine on LevelDB. Export, ingest, checkpoints and statistics are the protocol's defaults.
///
/// The catalog, under prefix 0, maps each prefix to its family. The entry of a dropped family is empty until `reclaim`
/// has deleted its rows.
public final class LevelDBEngine: StorageEngine {
    /// The files are in a subdirectory, because RocksDB's have the same names.
    public static let descriptor: EngineDescriptor = EngineDescriptor(
        name: EngineName("leveldb"), libraryVersion: "\(leveldb_major_version()).\(leveldb_minor_version())",
        options: [Database.blockSize], open: LevelDBEngine.init,
        detect: { FileManager.default.fileExists(atPath: "\($0)/leveldb") })

    private struct State {
        var database: Database?
        var prefixes: [FamilyID: Prefix] = [:]
        /// The dropped prefixes, and the key at which `reclaim` continues in each.
        var dropped: [Prefix: [UInt8]] = [:]
        var lastPrefix: Prefix = 0
        /// Why writes are refused.
        var refusal: EngineError?
    }

    private static let spareBytes: Int = 4 << 20
    private static let catalog: [UInt8] = Prefix(0).bytes
    private static let (reclaimRowsMax, reclaimBytesMax): (Int, Int) = (2_048, 4 << 20)

    public let directory: String?
    /// Never held during I/O, so that snapshots do not wait for the disk.
    private let state: Mutex<State>
    private let writer: Mutex<Void> = Mutex(())

    public var name: EngineName { Self.descriptor.name }
    public var capabilities: EngineCapabilities {
        EngineCapabilities(formats: [ChunkFormat.portable], headroomBytes: 128 << 20, snapshotsMayLinger: true)
    }

    init(directory: String, readOnly: Bool, tuning: EngineTuning) throws(EngineError) {
        let database = try Database(path: "\(directory)/leveldb", readOnly: readOnly, tuning: tuning)
        var loaded = State(database: database, refusal: readOnly ? .unsupported("writing in read-only mode") : nil)
        let catalog = try Snapshot(database).rows(Bounds(lower: Self.catalog, upper: Prefix(1).bytes))
        while let (prefix, family) = try catalog.next({ (Prefix(bytes: $0.suffix(8)), Array($1)) }) {
            loaded.lastPrefix = prefix
            if family.isEmpty {
                loaded.dropped[prefix] = prefix.bytes
            } else {
                loaded.prefixes[FamilyID(UInt64(bytes: family))] = prefix
            }
        }
        self.directory = directory
        state = Mutex(loaded)
    }

    public func families() throws(EngineError) -> [FamilyID] { try current().state.prefixes.keys.sorted() }

    public func createFamily(_ family: FamilyID) throws(EngineError) {
        try update { state, _ in
            guard state.prefixes[family] == nil else { return [] }
            state.lastPrefix += 1
            state.prefixes[family] = state.lastPrefix
            // The bare prefix stops iterators, which would otherwise skip all tombstones of the next family.
            return [(Self.catalog + state.lastPrefix.bytes, family.rawValue.bytes), (state.lastPrefix.bytes, [])]
        }
    }

    public func dropFamily(_ family: FamilyID) throws(EngineError) {
        try update { state, _ in
            guard let prefix = state.prefixes.removeValue(forKey: family) else { return [] }
            state.dropped[prefix] = prefix.bytes
            return [(Self.catalog + prefix.bytes, [])]
        }
    }

    public func reclaim() throws(EngineError) -> Bool {
        try update { (state, view) throws(EngineError) in
            guard let (prefix, start) = state.dropped.first else { return [] }
            let rows = try view.rows(Bounds(lower: start + [0], upper: (prefix + 1).bytes))
            var changes = [Change]()
            while changes.count < Self.reclaimRowsMax, rows.valueBytesRead < Self.reclaimBytesMax,
                let key = try rows.next({ key, _ in Array(key) })
            {
                changes.append((key, nil))
            }
            state.dropped[prefix] = changes.last?.key
            return changes.isEmpty ? [(Self.catalog + prefix.bytes, nil)] : changes
        }
        return state.withLock { !$0.dropped.isEmpty }
    }

    public func write(_ batch: WriteBatch, durability: Durability) throws(EngineError) {
        try update { (state, view) throws(EngineError) in
            try batch.validate { state.prefixes[$0] != nil }
            var changes = [Change]()
            try batch.forEach { (operation) throws(EngineError) in
                switch operation {
                case .put(let family, let key, let value):
                    changes.append((try view.prefix(of: family).bytes + key, Array(value)))
                case .delete(let family, let key): changes.append((try view.prefix(of: family).bytes + key, nil))
                case .deleteRange(let family, let lower, let upper):
                    // LevelDB has no range deletes.
                    let bounds = try view.bounds(family, Array(lower), upper.map { Array($0) })
                    changes.removeAll { bounds.contains($0.key) }
                    let rows = try view.rows(bounds)
                    while let key = try rows.next({ key, _ in Array(key) }) { changes.append((key, nil)) }
                }
            }
            return changes
        }
    }

    public func snapshot() throws(EngineError) -> any ReadSnapshot {
        try state.withLock { (state) throws(EngineError) -> Snapshot in
            guard let database = state.database else { throw .closed }
            return Snapshot(database, state.prefixes)
        }
    }

    public func compact() throws(EngineError) {
        withExtendedLifetime(try current().database) { leveldb_compact_range($0.raw, nil, 0, nil, 0) }
    }

    public func close() { writer.withLock { _ in state.withLock { $0.database = nil } } }

    private func current() throws(EngineError) -> (state: State, database: Database) {
        let copy = state.withLock { $0 }
        guard let database = copy.database else { throw .closed }
        return (copy, database)
    }

    /// LevelDB cannot continue after a write that ran out of space.
    private func requireSpace(for changes: [Change]) throws(EngineError) {
        var disk = statvfs()
        guard let directory, statvfs(directory, &disk) == 0 else { return }
        let bytes = changes.reduce(Self.spareBytes) { $0 + $1.key.count + ($1.value?.count ?? 0) }
        if disk.f_bavail * disk.f_frsize < bytes { throw .noSpace(place: directory) }
    }

    /// Writes the changes that `plan` returns, and then publishes its new state.
    private func update(_ plan: (inout State, Snapshot) throws(EngineError) -> [Change]) throws(EngineError) {
        try writer.withLock { (_) throws(EngineError) in
            var (next, database) = try current()
            if let refusal = next.refusal { throw refusal }
            let changes = try plan(&next, Snapshot(database, next.prefixes))
            guard !changes.isEmpty else { return }
            try requireSpace(for: changes)
            do throws(EngineError) { try database.write(changes) } catch {
                state.withLock { $0.refusal = .poisoned("\(error)") }
                throw error
            }
            state.withLock { [next] in $0 = next }
        }
    }
}
