#if SQLite
    internal import FlotillaCSQLite
    internal import FlotillaSystem
    internal import Glibc
    internal import Synchronization

    /// SQLite under the engine protocol: one file in WAL mode, one table for each family, and batches that wait in an
    /// overlay until there are enough of them.
    public final class SQLiteEngine: StorageEngine, SlicedLoadingEngine {
        private struct State {
            var writer: SQLiteConnection?
            var families: Set<FamilyID> = []
            /// Tables of dropped families, whose rows go slice by slice (`reclaim`).
            var dropped: [String] = []
            var dropSerial = 0
            var isSyncing = true
            /// The WAL's length when `pageCount` was read.
            var countedFrames: Int32 = 0
        }

        private struct Waiting {
            var overlay: Overlay
            /// While a transaction is written: the overlay of whoever sees more steps than `base`.
            var upcoming: (base: Int64, overlay: Overlay)?
        }

        let path: String
        let file: String
        private let isReadOnly: Bool
        private let busyTimeout: Int32
        private let state: Mutex<State>
        /// What waits to be written. Changed only by who has `state`; never held while the file is written, so that
        /// snapshots don't wait for the disk.
        private let waiting: Mutex<Waiting>
        /// The order in which writers get `state`.
        private let turns = TurnLock()
        let loadPace = LoadPace()
        private let steps = SQLiteSteps()
        /// The database's pages at a recent commit, including those that are only in the WAL.
        let pageCount: Atomic<Int64> = Atomic(0)
        let readers: SQLiteReaders
        private let counts = SQLiteCounts()
        let compactor: OverlayCompactor = OverlayCompactor()
        private let fault = SQLiteFault()
        private let log: SQLiteLog
        private let checkpointer: SQLiteCheckpointer?
        /// Where a directory that is only read was linked or copied to.
        private let scratch: String?

        public var name: EngineName { .sqlite }
        public var directory: String? { path }
        public var kind: EngineKind { .sqlite }
        public var workDone: UInt64 { steps.count }
        public var capabilities: EngineCapabilities {
            var capabilities = EngineCapabilities(formats: [ChunkFormat.sqlite, ChunkFormat.portable])
            (capabilities.headroomBytes, capabilities.defersWrites) = (32 << 20, true)
            return capabilities
        }

        public convenience init(path: String, readOnly: Bool = false) throws(EngineError) {
            try self.init(path: path, readOnly: readOnly, busyTimeout: SQLiteConnection.busyTimeout)
        }

        /// The pages of a large value are given back without being written again, unlike those of small ones.
        package static let journalShape = JournalShape(pieceBytes: 1 << 20)

        /// - Parameter busyTimeout: how long a write waits for another connection's, in milliseconds.
        package init(
            path: String, readOnly: Bool = false, busyTimeout: Int32, journal: JournalShape = journalShape,
            scratchPath: String? = nil, tuning: EngineTuning = EngineTuning()
        ) throws(EngineError) {
            let journal = journal.on(path)
            waiting = Mutex(Waiting(overlay: Overlay(journal)))
            self.busyTimeout = busyTimeout
            self.path = path
            isReadOnly = readOnly
            let original = "\(path)/engine.db"
            let isNew = !fileExists(original)
            if readOnly, isNew { throw .corruption(place: "\(original) is missing") }
            log = try SQLiteLog(directory: path, file: original, isReadOnly: readOnly)
            // Reading alone would make or change the -shm file, and forgoing that file would miss the log.
            scratch = readOnly ? try Self.linkIntoScratch(original, at: scratchPath) : nil
            file = scratch.map { "\($0)/engine.db" } ?? original
            let writer: SQLiteConnection
            let tables: [String]
            do throws(EngineError) {
                writer = try SQLiteConnection(path: file, readOnly: readOnly)
                if !readOnly { try Self.configure(writer, isNew: isNew) }
                sqlite3_busy_timeout(writer.raw, busyTimeout)
                try writer.execute("PRAGMA cell_size_check = ON")
                // `VACUUM` opens a second cache of this size.
                try writer.execute("PRAGMA cache_size = -\(tuning.writerCacheKibibytes)")
                tables = try Self.listTables(writer)
                pageCount.store(try writer.integer("PRAGMA page_count"), ordering: .relaxed)
            } catch {
                if let scratch { removeTree(scratch, itself: true) }
                throw error
            }
            let families = tables.compactMap { name in
                name.hasPrefix("f") ? UInt64(name.dropFirst()).map { FamilyID($0) } : nil
            }
            var initial = State(writer: writer, families: Set(families))
            initial.dropped = tables.filter { $0.hasPrefix(Self.droppedPrefix) }
            initial.dropSerial = initial.dropped.compactMap { Int($0.dropFirst(Self.droppedPrefix.count)) }.max() ?? 0
            readers = SQLiteReaders(file: file, tuning: tuning)
            if readOnly {
                checkpointer = nil
            } else {
                try Self.syncFound(writer, original, log)
                try syncDirectory(path)
                writer.watchLog()
                writer.watchSteps(steps)
                checkpointer = try SQLiteCheckpointer(
                    file: file, turns: turns, log: log, fault: fault, readers: readers, steps: steps)
            }
            state = Mutex(initial)
            if initial.families.contains(Journal.family) { try readJournal(journal) }
            waiting.withLock { $0.overlay.compactor = compactor }
            if !readOnly { compactor.start { [weak self] in try self?.applyOverlay() } }
        }

        private func readJournal(_ shape: JournalShape) throws(EngineError) {
            do throws(EngineError) {
                let view = try snapshot()
                defer { view.close() }
                let found = try Overlay(shape, in: view)
                waiting.withLock { $0.overlay = found }
            } catch {
                fault.note(error)
                try? close()
                throw error
            }
        }

        deinit { if let scratch { removeTree(scratch, itself: true) } }

        package static func table(_ family: FamilyID) -> String { "f\(family.rawValue)" }

        /// The statement that makes a table of keys, values and their checksums: rows in the order of their arrival, and
        /// an index of keys. Tables of earlier versions are WITHOUT ROWID; every statement means the same on both
        /// (decision 0025).
        package static func makingTable(_ name: String) -> String {
            "CREATE TABLE \(name) (k BLOB NOT NULL PRIMARY KEY, v BLOB NOT NULL, c INTEGER NOT NULL)"
        }

        private static let droppedPrefix = "dropped"

        /// The writing connection, alone. What fails inside poisons the engine, except for want of space.
        private func locked<Result>(
            _ body: (SQLiteConnection, inout State) throws(EngineError) -> Result
        ) throws(EngineError) -> Result {
            let result = try turns.withTurn { () throws(EngineError) -> Result in
                try state.withLock { (state) throws(EngineError) -> Result in
                    guard let writer = state.writer else { throw .closed }
                    try fault.check()
                    return try body(writer, &state)
                }
            }
            checkpointer?.holdBack()
            return result
        }

        /// One transaction; rolled back as a whole if anything in it fails.
        private func transaction(
            _ writer: SQLiteConnection, _ state: inout State, synced: Bool,
            _ body: () throws(EngineError) -> Void
        ) throws(EngineError) {
            if state.isSyncing != synced {
                // NORMAL doesn't sync the log at commit, but still before a checkpoint: a crash loses a suffix only.
                try writer.execute(synced ? "PRAGMA synchronous = FULL" : "PRAGMA synchronous = NORMAL")
                state.isSyncing = synced
            }
            do throws(EngineError) {
                try run(writer, "BEGIN IMMEDIATE")
                writer.forgetCommit()
                let changes = sqlite3_total_changes64(writer.raw)
                try body()
                if synced, sqlite3_total_changes64(writer.raw) == changes {
                    // A commit that changes nothing syncs nothing, and with it nothing of what came before.
                    try run(writer, Self.countStep)
                }
                try run(writer, "COMMIT")
                if synced, writer.hasCommitted { log.noteSync(frames: writer.logFrames) }
                countPages(writer, lastAt: &state.countedFrames)
                checkpointer?.note(frames: writer.logFrames)
            } catch {
                if sqlite3_get_autocommit(writer.raw) == 0 { try? writer.execute("ROLLBACK") }
                fault.note(error)
                throw error
            }
        }

        /// A copy: nobody waits while a step is made of it.
        private var overlay: Overlay { waiting.withLock { $0.overlay } }

        /// Counts the transactions that a reader must know of, and those that would otherwise change nothing.
        private static let countStep = "INSERT INTO meta VALUES ('syncs', 1) ON CONFLICT (k) DO UPDATE SET v = v + 1"
        static let steps = "SELECT v FROM meta WHERE k = 'syncs'"

        /// One transaction: the overlay's step, and `body`.
        private func commit(
            _ step: Overlay.Step, _ writer: SQLiteConnection, _ state: inout State, synced: Bool,
            _ body: () throws(EngineError) -> Void = {}
        ) throws(EngineError) {
            if step.needsJournal, !state.families.contains(Journal.family) {
                try transaction(writer, &state, synced: false) { () throws(EngineError) in
                    try writer.execute(Self.makingTable(Self.table(Journal.family)))
                }
                state.families.insert(Journal.family)
            }
            var changes = SQLiteCounts.Changes()
            do throws(EngineError) {
                try transaction(writer, &state, synced: synced) { () throws(EngineError) in
                    if let after = step.after, !(after.isEmpty && overlay.isEmpty) {
                        let base = try writer.integer(Self.steps)
                        waiting.withLock { $0.upcoming = (base, after) }
                        try run(writer, Self.countStep)
                    }
                    try step.forEach { (kind, family, key, value) throws(EngineError) in
                        try Self.apply(kind, family, key, value, writer)
                        changes.add(family, isRange: kind == .deleteRange || kind == .deleteToEnd)
                    }
                    try body()
                }
            } catch {
                waiting.withLock { $0.upcoming = nil }
                throw error
            }
            waiting.withLock { waiting in
                waiting.overlay.took(step)
                waiting.upcoming = nil
            }
            counts.note(changes)
        }

        private func run(_ connection: SQLiteConnection, _ sql: String) throws(EngineError) {
            let statement = try connection.statement(sql)
            let code = sqlite3_step(statement)
            sqlite3_reset(statement)
            try connection.check(code, sql)
        }

        // MARK: - Families

        public func families() throws(EngineError) -> [FamilyID] {
            try locked { (_, state) throws(EngineError) in state.families.subtracting([Journal.family]).sorted() }
        }

        public func createFamily(_ family: FamilyID) throws(EngineError) {
            guard family != Journal.family else { throw .unsupported("\(family), which is reserved for the journal") }
            try locked { (writer, state) throws(EngineError) in
                if state.families.contains(family) { return }
                try commit(overlay.flushing(), writer, &state, synced: true) { () throws(EngineError) in
                    try writer.execute(Self.makingTable(Self.table(family)))
                }
                state.families.insert(family)
            }
        }

        /// The table gets another name, under which nobody looks for it.
        public func dropFamily(_ family: FamilyID) throws(EngineError) {
            try locked { (writer, state) throws(EngineError) in
                guard state.families.contains(family) else { return }
                state.dropSerial += 1
                let name = "\(Self.droppedPrefix)\(state.dropSerial)"
                try commit(overlay.flushing(dropping: family), writer, &state, synced: true) { () throws(EngineError) in
                    try writer.execute("ALTER TABLE \(Self.table(family)) RENAME TO \(name)")
                }
                writer.forgetFamilies()
                counts.forget(family)
                state.families.remove(family)
                state.dropped.append(name)
            }
        }

        /// One slice of a dropped table: so many rows or bytes from its front. In a table with an index, where each row
        /// changes a page of that one too, fewer.
        private static let reclaimRowsMax = 500
        private static let reclaimRowsMaxWithoutRowID = 1000
        private static let reclaimBytesMax = 1 << 20

        public func reclaim() throws(EngineError) -> Bool {
            try locked { (writer, state) throws(EngineError) in
                guard let table = state.dropped.first else { return false }
                // Pages are freed whole if rows go as they lie: by their number, or by their key where that is the order.
                let isByKey = try Self.isWithoutRowID(table, writer)
                let end = try Self.sliceEnd(table, isByKey, writer)
                try transaction(writer, &state, synced: false) { () throws(EngineError) in
                    if let end {
                        let delete = try writer.prepare("DELETE FROM \(table) WHERE \(isByKey ? "k" : "rowid") <= ?1")
                        defer { sqlite3_finalize(delete) }
                        let code =
                            switch end {
                            case .key(let key):
                                key.withUnsafeBytes { bytes in
                                    writer.bind(delete, 1, bytes)
                                    return sqlite3_step(delete)
                                }
                            case .number(let number):
                                sqlite3_bind_int64(delete, 1, number) == SQLITE_OK
                                    ? sqlite3_step(delete) : sqlite3_errcode(writer.raw)
                            }
                        try writer.check(code, "reclaiming \(table)")
                    } else {
                        try writer.execute("DROP TABLE \(table)")
                    }
                }
                if end == nil { state.dropped.removeFirst() }
                return !state.dropped.isEmpty
            }
        }

        /// The last row of a slice.
        private enum SliceEnd { case key([UInt8]), number(Int64) }

        static func isWithoutRowID(_ table: String, _ writer: SQLiteConnection) throws(EngineError) -> Bool {
            // By its words: the pragma that says so is of SQLite 3.37.
            try writer.integer(
                "SELECT count(*) FROM sqlite_master WHERE name = '\(table)' AND sql LIKE '%WITHOUT ROWID%'") != 0
        }

        /// The last row of the next slice; none if little enough is left to drop the table as a whole.
        private static func sliceEnd(
            _ table: String, _ isByKey: Bool, _ writer: SQLiteConnection
        ) throws(EngineError) -> SliceEnd? {
            let (order, rowsMax) = isByKey ? ("k", reclaimRowsMaxWithoutRowID) : ("rowid", reclaimRowsMax)
            let rows = try writer.prepare(
                "SELECT \(order), length(v) FROM \(table) ORDER BY \(order) LIMIT \(rowsMax)")
            defer { sqlite3_finalize(rows) }
            var (count, bytes) = (0, 0)
            while true {
                let code = sqlite3_step(rows)
                try writer.check(code, "reclaiming \(table)")
                guard code == SQLITE_ROW else { return nil }
                count += 1
                bytes += Int(sqlite3_column_int64(rows, 1))
                if count == rowsMax || bytes >= reclaimBytesMax {
                    return isByKey
                        ? .key(Array(SQLiteConnection.column(rows, 0))) : .number(sqlite3_column_int64(rows, 0))
                }
            }
        }

        // MARK: - Writing

        public func write(_ batch: WriteBatch, durability: Durability) throws(EngineError) {
            loadPace.noteWrite()
            defer { compactor.noteWrite(batch) }
            try locked { (writer, state) throws(EngineError) in
                try batch.validate { state.families.contains($0) }
                switch waiting.withLock({ $0.overlay.course(of: batch, durability) }) {
                case .write: try settle(batch, writer, &state, synced: durability != .buffered)
                case .logAndWait:
                    try Overlay.sweepingIfThereIsRoom { (sweeps) throws(EngineError) in
                        try commit(overlay.logging(batch, sweeps: sweeps), writer, &state, synced: true)
                    }
                case .flushAndWait:
                    try settle(WriteBatch(), writer, &state, synced: false)
                    fallthrough
                case .wait: waiting.withLock { $0.overlay.add(batch, durability) }
                }
            }
        }

        /// Puts the batch into the file, and all before it.
        private func settle(_ batch: WriteBatch, _ writer: SQLiteConnection, _ state: inout State, synced: Bool)
            throws(EngineError)
        {
            try Overlay.sweepingIfThereIsRoom { (sweeps) throws(EngineError) in
                try commit(overlay.writing(batch, sweeps: sweeps), writer, &state, synced: synced)
            }
        }

        /// Who loads waits for the checkpoints that it causes. Otherwise they would grow long, and all writers wait for them.
        func loadSlice(_ family: FamilyID, _ rows: WriteBatch) throws(EngineError) {
            try loadPace.slice { () throws(EngineError) in try load(family, rows, synced: false) }
            if loadPace.isShared { checkpointer?.catchUp() }
        }

        /// Rows of a family that is being loaded, in the order of their keys, of which nobody reads anything yet: not
        /// through the overlay.
        func load(_ family: FamilyID, _ rows: WriteBatch, synced: Bool) throws(EngineError) {
            try locked { (writer, state) throws(EngineError) in
                guard state.families.contains(family) else { throw .familyMissing(family) }
                try rows.validate { $0 == family }
                // A deletion that waits must not come after. What waits of others would cost more pages than each slice.
                let step = synced || overlay.concerns(family) ? overlay.flushing(placing: family) : Overlay.Step()
                try commit(step, writer, &state, synced: synced) { () throws(EngineError) in
                    let insert = try writer.statement(.load, family)
                    try rows.withOperations { (operations, bytes) throws(EngineError) in
                        try writer.run(insert, loading: SQLiteSlice(operations, bytes))
                    }
                }
                var changes = SQLiteCounts.Changes()
                changes.add(family, count: rows.count)
                counts.note(changes)
            }
        }

        /// - Parameters:
        ///   - key: or the lower bound.
        ///   - value: or the upper bound; of no meaning for what has neither.
        private static func apply(
            _ kind: WriteBatch.Kind, _ family: FamilyID, _ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer,
            _ writer: SQLiteConnection
        ) throws(EngineError) {
            let statement: OpaquePointer
            switch kind {
            case .put:
                statement = try writer.statement(.put, family)
                writer.bind(statement, 2, value)
                sqlite3_bind_int64(statement, 3, Int64(RecordCheck.checksum(key, value)))
            case .delete: statement = try writer.statement(.delete, family)
            case .deleteRange:
                statement = try writer.statement(.deleteRange, family)
                writer.bind(statement, 2, value)
            case .deleteToEnd: statement = try writer.statement(.deleteToEnd, family)
            }
            writer.bind(statement, 1, key)
            let code = sqlite3_step(statement)
            sqlite3_reset(statement)
            try writer.check(code, "write")
        }

        public func sync() throws(EngineError) {
            try locked { (writer, state) throws(EngineError) in
                try settle(WriteBatch(), writer, &state, synced: true)
            }
        }

        // MARK: - Reading

        public func snapshot() throws(EngineError) -> any ReadSnapshot {
            guard !readers.isClosed else { throw .closed }
            let connection = try readers.take()
            let found: (overlay: OverlayView, upcoming: (base: Int64, overlay: OverlayView)?)
            do throws(EngineError) {
                // Between the two nothing may leave the overlay for the file.
                found = try waiting.withLock { (waiting) throws(EngineError) in
                    try connection.beginReading()
                    return (waiting.overlay.view, waiting.upcoming.map { ($0.base, $0.overlay.view) })
                }
            } catch {
                readers.give(connection)
                throw error
            }
            return try SQLiteSnapshot(connection, readers, found.overlay, or: found.upcoming)
        }

        // MARK: - Movement

        public func setLoadRest(_ rest: SliceRest) { loadPace.rest.withLock { $0 = rest } }

        public func export(
            _ family: FamilyID, from snapshot: any ReadSnapshot, format: String, to directory: String
        ) throws(EngineError) -> FamilyManifest {
            switch format {
            case ChunkFormat.portable:
                return try PortableExport.write(family, from: snapshot, to: directory, beside: loadPace)
            case ChunkFormat.sqlite:
                let bytes = (try? statistics(of: family).bytes) ?? 0
                return try SQLiteExport.write(family, ofAbout: bytes, from: snapshot, to: directory, beside: loadPace)
            default: throw .unsupported("export format \(format)")
            }
        }

        public func ingest(_ manifest: FamilyManifest, from directory: String, into family: FamilyID)
            throws(EngineError)
        {
            try checkLoadable(manifest, from: directory, into: family)
            let loader = loader(for: family)
            if manifest.format == ChunkFormat.portable {
                try PortableExport.load(manifest, from: directory, with: loader)
            } else {
                try SQLiteExport.load(manifest, from: directory, with: loader)
            }
        }

        /// It inserts each slice with one statement.
        public func loader(for family: FamilyID) -> any FamilyLoader {
            BatchLoader(self, family, pace: loadPace) { [self] (rows, isLast) throws(EngineError) in
                if isLast { try load(family, rows, synced: true) } else { try loadSlice(family, rows) }
            }
        }

        public func checkpoint(to directory: String) throws(EngineError) {
            guard !readers.isClosed else { throw .closed }
            if !isReadOnly { try sync() }
            guard mkdir(directory, 0o700) == 0 else { throw ioError("creating \(directory)") }
            let source = try readers.take()
            defer { readers.give(source) }
            let target = try SQLiteConnection(path: "\(directory)/engine.db", readOnly: false)
            guard let backup = sqlite3_backup_init(target.raw, "main", source.raw, "main") else {
                throw SQLiteConnection.error(sqlite3_errcode(target.raw), "checkpoint to \(directory)", target.raw)
            }
            let code = sqlite3_backup_step(backup, -1)
            sqlite3_backup_finish(backup)
            try target.check(code, "checkpoint to \(directory)")
            try markCopy(directory)
        }

        // MARK: - Questions

        public func statistics(of family: FamilyID) throws(EngineError) -> FamilyStatistics {
            guard !readers.isClosed else { throw .closed }
            let connection = try readers.take()
            defer { readers.give(connection) }
            let table = Self.table(family)
            do throws(EngineError) {
                let inFile = try counts.statistics(of: family) { () throws(EngineError) in
                    try connection.beginReading()
                    if let estimate = try SQLiteTableSize.estimate(table, connection) { return estimate }
                    return FamilyStatistics(
                        keys: UInt64(try connection.integer("SELECT count(*) FROM \(table)")),
                        bytes: UInt64(
                            try connection.integer("SELECT coalesce(sum(length(k) + length(v)), 0) FROM \(table)")))
                }
                return try overlay.view.statistics(of: family, inFile: inFile) { (key) throws(EngineError) in
                    let statement = try connection.statement(.has, family)
                    defer { sqlite3_reset(statement) }
                    return key.withUnsafeBytes { bytes in
                        connection.bind(statement, 1, bytes)
                        return sqlite3_step(statement) == SQLITE_ROW
                    }
                }
            } catch {
                throw SQLiteSnapshot.missing(family, error)
            }
        }

        public func statistics() throws(EngineError) -> EngineStatistics {
            EngineStatistics(storageBytes: directoryBytes(path), reusableBytes: try pages().freeBytes, isStalled: false)
        }

        private func placeJournal() throws(EngineError) {
            try Overlay.sweepToTheEnd { () throws(EngineError) in
                try locked { (writer, state) throws(EngineError) in
                    guard !isReadOnly, let step = overlay.sweeping() else { return false }
                    try commit(step, writer, &state, synced: false)
                    return true
                }
            }
        }

        func applyOverlay() throws(EngineError) {
            try sync()
            try placeJournal()
        }

        func vacuum(_ progress: CompactionProgress) throws(EngineError) {
            try locked { (writer, state) throws(EngineError) in
                // Leaves the connection in synchronous mode.
                try settle(WriteBatch(), writer, &state, synced: true)
                do throws(EngineError) { try SQLiteVacuum(progress, steps).run(on: writer, in: path) } catch {
                    if error != .closed { fault.note(error) }
                    throw error
                }
                log.noteSync(frames: writer.logFrames)
                pageCount.store(try writer.integer("PRAGMA page_count"), ordering: .relaxed)
            }
        }

        public func compact() throws(EngineError) {
            try placeJournal()
            _ = try truncateWAL()
        }

        /// Returns false if a snapshot prevents it.
        func truncateWAL() throws(EngineError) -> Bool {
            try locked { (writer, state) throws(EngineError) in
                if !overlay.isDurable { try commit(overlay.flushing(), writer, &state, synced: false) }
                // Open snapshots keep the log from being cut; waiting for them would hold up every writer.
                guard log.willReset() else { return false }
                sqlite3_busy_timeout(writer.raw, 0)
                defer { sqlite3_busy_timeout(writer.raw, busyTimeout) }
                do throws(EngineError) { return try writer.integer("PRAGMA wal_checkpoint(TRUNCATE)") == 0 } catch {
                    fault.note(error)
                    throw error
                }
            }
        }

        public func close() throws(EngineError) {
            compactor.stop()
            guard state.withLock({ $0.writer != nil }) else { return }
            defer {
                checkpointer?.stop()
                readers.close()
                // Whoever still writes hears that it is closed. What came behind `finish` would be noted of a log that is cut.
                state.withLock { $0.writer = nil }
                // What stays in the log stays noted.
                if !fault.isFound { _ = checkpointer?.finish() }
            }
            guard !isReadOnly, !fault.isFound else { return }
            try sync()
            try placeJournal()
        }
    }
#endif
