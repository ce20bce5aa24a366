#if RocksDB
    internal import FlotillaCRocksDB
    internal import FlotillaCRocksDBExtensions
    internal import FlotillaSystem
    internal import Glibc
    package import Synchronization

    /// RocksDB under the engine protocol: one database, one real column family for each family.
    public final class RocksDBEngine: StorageEngine, NativeBatchEngine, CompactableEngine, DamageTrackingEngine {
        private struct State {
            var database: RocksDatabase?
            var families: FamilyMap<RocksFamily> = FamilyMap()
            /// The column family that RocksDB insists on. Holds a row for the last drop or ingest (`cover`).
            var always: RocksFamily?
            var poison: String?
        }

        private struct Progress {
            /// The sequence number that the last sync reached.
            var synced: UInt64
            /// No row of a family that stays may prove numbers up to this one, so none of them is noted.
            var uncovered: UInt64 = 0
        }

        let path: String
        private let isReadOnly: Bool
        private let state: Mutex<State>
        /// One writer at a time; reads don't take it.
        private let writer = TurnLock()
        private let loadPace = LoadPace()
        private let buffered: UnsafeSendable<OpaquePointer>
        private let synced: UnsafeSendable<OpaquePointer>
        private let filled: Mutex<RocksDBBatch>
        private let mark: SyncMark
        private let progress: Mutex<Progress>
        private let manifest: Mutex<RocksManifest>
        private let optionsFile: RocksDBOptionsFile
        let recovery: RocksOptions.Recovery
        package let space: Mutex<RocksSpace>
        private let compactor: RocksDBCompactor
        private let idleIterators: RocksDBIdleIterators = RocksDBIdleIterators()
        private let memtableLimit: Mutex<RocksDBMemtableLimit>
        private let compactionDamage: Mutex<RocksDBCompactionDamage> = Mutex(RocksDBCompactionDamage())

        public var name: EngineName { .rocksdb }
        public var directory: String? { path }
        public var kind: EngineKind { .rocksdb }
        public var capabilities: EngineCapabilities {
            // What is in memory must be flushed before a log file can go; a flush that finds no room may even abort the
            // process (Debian builds RocksDB with assertions).
            EngineCapabilities(
                formats: [ChunkFormat.rocksdb, ChunkFormat.portable],
                headroomBytes: compactor.floorBytes + 16 << 20, snapshotsMayLinger: true)
        }

        public convenience init(path: String, readOnly: Bool = false) throws(EngineError) {
            try self.init(path: path, readOnly: readOnly, verified: nil, tuning: EngineTuning())
        }

        /// - Parameter verified: the `recovery` of a read-only engine on the same files. It saves one replay of the WAL.
        init(path: String, readOnly: Bool, verified: RocksOptions.Recovery?, tuning: EngineTuning) throws(EngineError) {
            let opened: RocksOpening =
                try readOnly ? .verified(path) : .writable(path, recovery: verified, tuning: tuning)
            recovery = opened.recovery
            self.path = path
            isReadOnly = readOnly
            if !readOnly {
                for name in directoryEntries(path) ?? [] where name.hasPrefix(Self.loadingPrefix) {
                    removeTree("\(path)/\(name)", itself: true)
                }
            }
            mark = try SyncMark(directory: path, isReadOnly: readOnly)
            var initial = State(database: opened.database)
            for (name, family) in opened.families {
                if let number = Self.number(name) {
                    initial.families[FamilyID(number)] = family
                } else {
                    initial.always = family
                }
            }
            state = Mutex(initial)
            buffered = UnsafeSendable(rocksMade(rocksdb_writeoptions_create()))
            synced = UnsafeSendable(rocksMade(rocksdb_writeoptions_create()))
            filled = Mutex(RocksDBBatch())
            rocksdb_writeoptions_set_sync(synced.value, 1)
            // What the log has beyond the note may be of families that were dropped: then it is forgotten once the log is.
            let reached = rocksdb_get_latest_sequence_number(opened.database.raw)
            progress = Mutex(Progress(synced: mark.found, uncovered: reached > mark.found ? reached : 0))
            manifest = Mutex(RocksManifest(directory: path))
            let floorBytes = opened.database.space.floorBytes
            space = Mutex(RocksSpace(path: path, floorBytes: floorBytes))
            memtableLimit = Mutex(RocksDBMemtableLimit(tuning))
            compactor = RocksDBCompactor(path: path, floorBytes: floorBytes)
            optionsFile = RocksDBOptionsFile(directory: path)
            guard !readOnly else { return }
            listFamilies(in: optionsFile)
            compactor.start(opened.database, opened.families.map(\.family))
        }

        deinit {
            compactor.stop()
            idleIterators.stop()
            rocksdb_writeoptions_destroy(buffered.value)
            rocksdb_writeoptions_destroy(synced.value)
            manifest.withLock { $0.close() }
        }

        /// Of directories for tables that are being made of a family in motion.
        private static let loadingPrefix = "loading-"

        private static func name(_ family: FamilyID) -> String { "f\(family.rawValue)" }
        private static func number(_ name: String) -> UInt64? {
            name.hasPrefix("f") ? UInt64(name.dropFirst()) : nil
        }

        func opened() throws(EngineError) -> (RocksDatabase, FamilyMap<RocksFamily>) {
            let (database, families, poison) = state.withLock { ($0.database, $0.families, $0.poison) }
            guard let database else { throw .closed }
            if let poison { throw .poisoned(poison) }
            return (database, families)
        }

        private func poison(_ error: EngineError) -> EngineError {
            switch error {
            case .noSpace, .familyMissing, .tooLarge, .unsupported: break
            default: state.withLock { $0.poison = error.description }
            }
            return error
        }

        // MARK: - Damage

        public var damagedFamilies: [FamilyID: EngineError] {
            guard let (database, families) = try? opened() else { return [:] }
            compactionDamage.withLock { $0.update(database, families) }
            return families.families.reduce(into: [:]) { $0[$1] = families[$1]?.damage }
        }

        public func tolerateDamage(outside essential: Set<FamilyID>) {
            compactionDamage.withLock { $0.essential = essential }
        }

        // MARK: - Families

        public func families() throws(EngineError) -> [FamilyID] { try opened().1.families }

        public func createFamily(_ family: FamilyID) throws(EngineError) {
            try writer.withTurn { () throws(EngineError) in
                let (database, families) = try opened()
                if families[family] == nil { try create(family, database) }
            }
        }

        private func create(_ family: FamilyID, _ database: RocksDatabase) throws(EngineError) {
            try space.withLock { (space) throws(EngineError) in try space.check(0, isRare: true) }
            let raw = try rocksCall("\(path): creating \(family)") {
                flotilla_create_family(database.raw, database.options, Self.name(family), $0)
            }
            guard let raw else { throw .io(place: path, errno: 0) }
            let handle = RocksFamily(raw: raw, database: database, isCreated: true)
            state.withLock { $0.families[family] = handle }
            compactor.add(handle)
            optionsFile.append(family: Self.name(family))
        }

        private func listFamilies(in file: RocksDBOptionsFile) {
            file.write(families: state.withLock { $0.families }.families.map(Self.name))
        }

        public func dropFamily(_ family: FamilyID) throws(EngineError) {
            try writer.withTurn { () throws(EngineError) in
                let (database, families) = try opened()
                guard let handle = families[family] else { return }
                let isCovered = try cover(database)
                try drop(family, handle, database)
                if isCovered { unpin(database) }
            }
        }

        /// RocksDB keeps of its sequence number what the rows of its families prove. Rows that are dropped prove nothing
        /// any more, and after two openings the number would be lower than the one that was noted as synced. So the
        /// highest number goes to a row in a family that stays. Where there is no room for it (a drop is what makes
        /// room), nothing is noted until something else is written, and this returns false.
        private func cover(_ database: RocksDatabase) throws(EngineError) -> Bool {
            guard let always = state.withLock({ $0.always }) else { return false }
            do throws(EngineError) {
                try space.withLock { (space) throws(EngineError) in
                    try space.check(Self.dropped.utf8.count, isRare: true)
                }
                try rocksCall("\(path): writing the sequence marker") {
                    rocksdb_put_cf(
                        database.raw, synced.value, always.raw, Self.dropped, Self.dropped.utf8.count, "", 0, $0)
                }
                noteSync(database)
                return true
            } catch {
                guard case .noSpace = error else { throw poison(error) }
                let reached = rocksdb_get_latest_sequence_number(database.raw)
                progress.withLock { $0 = Progress(synced: 0, uncovered: reached) }
                // After a drop the old note would be taken for a loss.
                guard mark.note(0, synced: true) else { throw error }
                return false
            }
        }

        /// The row would keep every log file from its own on, and with them what the dropped family wrote.
        private func unpin(_ database: RocksDatabase) {
            guard let always = state.withLock({ $0.always }) else { return }
            let options = rocksMade(rocksdb_flushoptions_create())
            defer { rocksdb_flushoptions_destroy(options) }
            rocksdb_flushoptions_set_wait(options, 0)
            // Without it the log only stays for longer.
            _ = try? rocksCall(path) { rocksdb_flush_cf(database.raw, options, always.raw, $0) }
        }

        private static let dropped = "dropped"

        private func drop(
            _ family: FamilyID, _ handle: RocksFamily, _ database: RocksDatabase
        ) throws(EngineError) {
            try rocksCall("\(path): dropping \(family)") { flotilla_drop_family(database.raw, handle.raw, $0) }
            state.withLock { $0.families[family] = nil }
            compactor.remove(handle)
            idleIterators.discardAll()
            listFamilies(in: optionsFile)
        }

        /// The files of a dropped family go with its last reader (`GradualRemoval`).
        public func reclaim() throws(EngineError) -> Bool { false }

        // MARK: - Writing

        package func memtableBytes() throws(EngineError) -> UInt64 {
            let (database, map): (RocksDatabase, FamilyMap<RocksFamily>) = try opened()
            return RocksDBMemtableLimit.bytes(database, map.families.compactMap { map[$0] })
        }

        public func write(_ batch: WriteBatch, durability: Durability) throws(EngineError) {
            loadPace.noteWrite()
            try writer.withTurn { () throws(EngineError) in
                let (database, families) = try opened()
                try batch.validate { families[$0] != nil }
                let failure = compactionDamage.withLock { damage in
                    damage.update(database, families)
                    return damage.failure
                }
                if let failure { throw poison(failure) }
                if batch.isEmpty {
                    if durability != .buffered { try syncLog(database) }
                    return
                }
                try space.withLock { (space) throws(EngineError) in try space.check(batch.byteCount) }
                memtableLimit.withLock { $0.admit(batch.byteCount, database, families) }
                compactor.noteWrite(bytes: batch.byteCount)
                var previous: FamilyID?
                for operation in batch.operations where exchange(&previous, with: operation.family) != operation.family
                {
                    if let family = families[operation.family] { idleIterators.willWrite(to: family) }
                }
                defer { idleIterators.finishWrite() }
                var hasDeletes: Bool = false
                for operation in batch.operations where operation.kind != .put {
                    if operation.kind == .delete {
                        hasDeletes = true
                    } else {
                        families[operation.family]?.noteRangeDeletion()
                    }
                }
                if hasDeletes {
                    batch.forEachOperation { operation, key, _ in
                        if operation.kind == .delete { families[operation.family]?.noteDelete(of: key) }
                    }
                }
                defer { if hasDeletes { compactor.schedule() } }
                let log = LogMark.encode(progress.withLock { $0.synced })
                let options = (durability != .buffered ? synced : buffered).value
                do throws(EngineError) {
                    try filled.withLock { (filled) throws(EngineError) in
                        try filled.with(batch, log: log, in: families) { (raw) throws(EngineError) in
                            try rocksCall("\(path): write") { rocksdb_write(database.raw, options, raw, $0) }
                        }
                    }
                } catch {
                    throw poison(error)
                }
                if durability != .buffered { noteSync(database) }
            }
        }

        /// Only while holding the writer's turn: nobody else moves the number on.
        private func noteSync(_ database: RocksDatabase) {
            let reached = rocksdb_get_latest_sequence_number(database.raw)
            let isProvable = progress.withLock { progress in
                guard reached > progress.uncovered else { return false }
                progress.synced = reached
                return true
            }
            guard isProvable else { return }
            mark.note(reached, tag: manifest.withLock { $0.tag() })
        }

        private func syncLog(_ database: RocksDatabase) throws(EngineError) {
            do throws(EngineError) {
                try rocksCall("\(path): sync") { rocksdb_flush_wal(database.raw, 1, $0) }
            } catch {
                throw poison(error)
            }
            noteSync(database)
        }

        public func sync() throws(EngineError) {
            try writer.withTurn { () throws(EngineError) in try syncLog(try opened().0) }
        }

        // MARK: - Reading

        public func snapshot() throws(EngineError) -> any ReadSnapshot {
            // Families and sequence number together: a family that is mapped in what the snapshot sees is one that it has.
            try state.withLock { (state) throws(EngineError) -> RocksSnapshot in
                guard let database = state.database else { throw .closed }
                if let poison = state.poison { throw .poisoned(poison) }
                return RocksSnapshot(database, state.families, compactor, idleIterators)
            }
        }

        /// Includes the closed snapshots that idle iterators still pin.
        package func snapshotCount() throws(EngineError) -> UInt64 {
            var count: UInt64 = 0
            _ = rocksdb_property_int(try opened().0.raw, "rocksdb.num-snapshots", &count)
            return count
        }

        /// Whether scans of the family need a point lookup per row.
        package func mayHaveRangeDeletions(_ family: FamilyID) throws(EngineError) -> Bool {
            try opened().1[family]?.mayHaveRangeDeletions ?? false
        }

        // MARK: - Movement

        public func export(
            _ family: FamilyID, from snapshot: any ReadSnapshot, format: String, to directory: String
        ) throws(EngineError) -> FamilyManifest {
            switch format {
            case ChunkFormat.portable:
                return try PortableExport.write(family, from: snapshot, to: directory, beside: loadPace)
            case ChunkFormat.rocksdb:
                return try RocksTables.export(
                    family, from: snapshot, options: try opened().0.options, to: directory, beside: loadPace)
            default: throw .unsupported("export format \(format)")
            }
        }

        public func ingest(_ manifest: FamilyManifest, from directory: String, into family: FamilyID)
            throws(EngineError)
        {
            try checkLoadable(manifest, from: directory, into: family)
            guard let handle = try opened().1[family] else { throw .familyMissing(family) }
            if manifest.format == ChunkFormat.portable {
                // The files may be somebody else's, as those of a backup are: nothing is written beside them.
                let place = try makeLoadingDirectory()
                defer { removeTree(place, itself: true) }
                // Verified as a whole before RocksDB sees a byte of it.
                let tables = RocksTables(directory: place, options: try opened().0.options) {
                    (paths) throws(EngineError) in try self.take(paths, into: handle)
                }
                try PortableExport.load(manifest, from: directory, with: tables)
                return
            }
            // The files are what the exporter wrote when it made the manifest, and RocksDB checks each block that it reads.
            try take(try ExportFile.verified(manifest, in: directory), into: handle)
        }

        public func loader(for family: FamilyID) throws(EngineError) -> any FamilyLoader {
            try RocksDBLoader(self, family)
        }

        package var batchFormat: String { "rocksdb-batches-1" }

        package func nativeEncoder() throws(EngineError) -> any BatchEncoder {
            RocksDBBatchEncoder(options: try opened().0.options)
        }

        package func nativeImporter(for family: FamilyID) throws(EngineError) -> any BatchImporter {
            RocksDBBatchImporter(directory: try makeLoadingDirectory(), of: path) {
                [self] (table) throws(EngineError) in
                guard let handle = try opened().1[family] else { throw .familyMissing(family) }
                try take([table], into: handle)
            }
        }

        private func makeLoadingDirectory() throws(EngineError) -> String {
            let directory = "\(path)/\(Self.loadingPrefix)\(UInt64.random(in: 0 ... .max))"
            try makeDirectories(directory, isPassing: true)
            return directory
        }

        /// Moves table files into the family, all of them or none.
        private func take(_ paths: [String], into handle: RocksFamily) throws(EngineError) {
            guard !paths.isEmpty else { return }
            let (database, _) = try opened()
            let copies = paths.map { UnsafePointer(strdup($0)) }
            defer { for copy in copies { free(UnsafeMutablePointer(mutating: copy)) } }
            let options = rocksMade(rocksdb_ingestexternalfileoptions_create())
            defer { rocksdb_ingestexternalfileoptions_destroy(options) }
            rocksdb_ingestexternalfileoptions_set_move_files(options, 1)
            try writer.withTurn { () throws(EngineError) in
                idleIterators.willWrite(to: handle)
                defer { idleIterators.finishWrite() }
                let before: UInt64 = rocksdb_get_latest_sequence_number(database.raw)
                do throws(EngineError) {
                    try rocksCall("\(path): loading \(paths[0])") {
                        rocksdb_ingest_external_file_cf(database.raw, handle.raw, copies, copies.count, options, $0)
                    }
                } catch {
                    // Files that RocksDB doesn't take say nothing of its own.
                    if case .io(let place, _) = error { throw .corruption(place: place) }
                    throw error
                }
                // Recovery compares the synced position with the WAL, so that position must be a WAL record's.
                if rocksdb_get_latest_sequence_number(database.raw) != before { _ = try cover(database) }
            }
        }

        public func checkpoint(to directory: String) throws(EngineError) {
            try sync()
            let (database, _) = try opened()
            let checkpoint = try rocksCall("\(path): checkpoint") { rocksdb_checkpoint_object_create(database.raw, $0) }
            guard let checkpoint else { throw .io(place: path, errno: 0) }
            defer { rocksdb_checkpoint_object_destroy(checkpoint) }
            // The copy of the WAL must end with a whole batch.
            try writer.withTurn { () throws(EngineError) in
                try rocksCall("\(path): checkpoint to \(directory)") {
                    rocksdb_checkpoint_create(checkpoint, directory, 0, $0)
                }
                listFamilies(in: RocksDBOptionsFile(directory: directory))
            }
            try markCopy(directory)
        }

        // MARK: - Questions

        public func statistics(of family: FamilyID) throws(EngineError) -> FamilyStatistics {
            let (database, families) = try opened()
            guard let handle = families[family] else { throw .familyMissing(family) }
            // `estimate-live-data-size` would count only one of any number of overlapping tables.
            return FamilyStatistics(
                keys: database.property("estimate-num-keys", of: handle),
                bytes: database.property("live-sst-files-size", of: handle)
                    + database.property("cur-size-all-mem-tables", of: handle))
        }

        public func statistics() throws(EngineError) -> EngineStatistics {
            let (database, _) = try opened()
            var stopped: UInt64 = 0
            _ = rocksdb_property_int(database.raw, "rocksdb.is-write-stopped", &stopped)
            return EngineStatistics(storageBytes: directoryBytes(path), isStalled: stopped != 0)
        }

        public func compact() throws(EngineError) {
            _ = try opened()
            idleIterators.discardAll()
            compactor.reclaimSpace()
        }

        public var rewriteBlocksWrites: Bool { false }
        public var skippedTombstones: Int { compactor.skipped }

        public func rewrite(_ progress: CompactionProgress) throws(EngineError) {
            _ = try opened()
            idleIterators.discardAll()
            try compactor.compactAll(progress)
        }

        public func close() throws(EngineError) {
            guard state.withLock({ $0.database != nil }) else { return }
            defer {
                compactor.stop()
                idleIterators.stop()
                state.withLock { state in
                    state.families = FamilyMap()
                    state.always = nil
                    state.database = nil
                }
            }
            guard !isReadOnly, state.withLock({ $0.poison }) == nil else { return }
            try sync()
            compactor.shortenRecovery()
        }
    }

    /// A raw pointer that C lets any thread use.
    struct UnsafeSendable<Value>: @unchecked Sendable {
        let value: Value
        init(_ value: Value) { self.value = value }
    }

    extension UnsafeRawBufferPointer {
        var chars: UnsafePointer<CChar>? { baseAddress?.assumingMemoryBound(to: CChar.self) }
    }
#endif
