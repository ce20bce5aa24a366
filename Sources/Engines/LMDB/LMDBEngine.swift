#if LMDB
    internal import FlotillaCLMDB
    internal import FlotillaSystem
    internal import Glibc
    internal import Synchronization

    /// LMDB under the engine protocol: one environment, one named database for each family.
    ///
    /// LMDB syncs every transaction; switching that off (MDB_NOSYNC, MDB_WRITEMAP) may corrupt the file in a system
    /// crash. So a buffered batch waits in an overlay, which every snapshot sees, and joins the next transaction.
    public final class LMDBEngine: StorageEngine, CompactableEngine, FragmentingEngine, SlicedLoadingEngine {
        private struct State {
            var environment: LMDBEnvironment?
            var families: FamilyMap<MDB_dbi> = FamilyMap()
            /// Dropped families, whose rows and names go slice by slice (`reclaim`). Snapshots older than `serial` may
            /// still use their handles. There are 8192 handles.
            var dropped: [(family: FamilyID, dbi: MDB_dbi, serial: UInt64)] = []
            /// Batches, or parts of them, that are visible and not yet in their places.
            var overlay: Overlay
            /// While a transaction is written: the overlay of whoever sees a later one than `base`.
            var upcoming: (base: Int, overlay: Overlay)?
            var poison: String?
        }

        let path: String
        private let isReadOnly: Bool
        private let state: Mutex<State>
        private let writer = TurnLock()
        fileprivate let loadPace = LoadPace()
        /// The number of the last transaction that was committed, which is to say synced.
        private let mark: SyncMark
        private let mapBytes: [Int]
        private let readsAhead: Bool
        private let compactor: OverlayCompactor = OverlayCompactor()
        private let rewrittenSlices: Atomic<UInt64> = Atomic(0)

        public var name: EngineName { .lmdb }
        public var directory: String? { path }
        public var kind: EngineKind { .lmdb }
        public var workDone: UInt64 { rewrittenSlices.load(ordering: .relaxed) }

        public convenience init(path: String, readOnly: Bool = false) throws(EngineError) {
            try self.init(path: path, readOnly: readOnly, mapBytes: LMDBEnvironment.mapBytes, readsAhead: readOnly)
        }

        /// With key and checksum a piece fits into a page, and needs no run of free ones.
        package static let journalShape = JournalShape(pieceBytes: 4_000)

        /// `mapBytes`: sizes of the map to try, one after another.
        package init(
            path: String, readOnly: Bool, mapBytes: [Int], journal: JournalShape = journalShape,
            readsAhead: Bool = false
        ) throws(EngineError) {
            self.path = path
            isReadOnly = readOnly
            (self.mapBytes, self.readsAhead) = (mapBytes, readsAhead)
            let journal = journal.on(path)
            mark = try SyncMark(directory: path, isReadOnly: readOnly)
            // LMDB would create a new file.
            if mark.found > 0, fileBytes("\(path)/data.mdb") ?? 0 == 0 {
                throw .corruption(place: "\(path)/data.mdb is missing or empty")
            }
            let environment = try LMDBEnvironment(
                path: path, readOnly: readOnly, mapBytes: mapBytes, readsAhead: readsAhead)
            let last = UInt64(environment.lastTransaction)
            guard last >= mark.found else {
                throw .corruption(
                    place: "\(path): the last transaction is \(last), but everything up to \(mark.found) was synced")
            }
            var initial = State(environment: environment, overlay: Overlay(journal))
            let opened = try environment.openFamilies(readOnly: readOnly)
            initial.families = opened.families
            initial.dropped = opened.dropped.map { ($0.family, $0.dbi, 0) }
            if initial.families[Journal.family] != nil {
                let view = LMDBSnapshot(environment, try environment.beginReading(), initial.families, .empty)
                defer { view.close() }
                initial.overlay = try Overlay(journal, in: view)
            }
            initial.overlay.compactor = compactor
            state = Mutex(initial)
            guard !readOnly else { return }
            removeTree("\(path)/\(LMDBRewrite.directoryName)", itself: true)
            compactor.start { [weak self] in try self?.compact() }
        }

        private func opened() throws(EngineError) -> LMDBEnvironment {
            let (environment, poison) = state.withLock { ($0.environment, $0.poison) }
            guard let environment else { throw .closed }
            if let poison { throw .poisoned(poison) }
            return environment
        }

        /// A copy: nobody waits while a step is made of it.
        private var overlay: Overlay { state.withLock { $0.overlay } }

        /// Runs one write transaction: the overlay's step, if there is one, and `body`.
        private func commit(
            _ step: Overlay.Step?, _ environment: LMDBEnvironment,
            _ body: (LMDBTransaction) throws(EngineError) -> Void = { _ in }
        ) throws(EngineError) {
            if step?.needsJournal == true { try createHidden(Journal.family, environment) }
            let families = state.withLock { state in
                state.upcoming = step?.after.map { (environment.lastTransaction, $0) }
                return state.families
            }
            do throws(EngineError) {
                try environment.write { (transaction) throws(EngineError) in
                    try step?.forEach { (kind, family, key, value) throws(EngineError) in
                        try transaction.apply(kind, family, key, value, in: families)
                    }
                    try body(transaction)
                }
            } catch {
                state.withLock { $0.upcoming = nil }
                throw noted(error)
            }
            state.withLock { state in
                if let step { state.overlay.took(step) }
                state.upcoming = nil
            }
            mark.note(UInt64(environment.lastTransaction))
        }

        /// Unlike `create`, it closes no handle, because the caller may hold that of a dropped family.
        private func createHidden(_ family: FamilyID, _ environment: LMDBEnvironment) throws(EngineError) {
            guard state.withLock({ $0.families[family] == nil }) else { return }
            var dbi: MDB_dbi = 0
            try commit(nil, environment) { (transaction) throws(EngineError) in
                dbi = try transaction.openDatabase(LMDBEnvironment.name(family), create: true)
            }
            state.withLock { $0.families[family] = dbi }
        }

        /// A file without long keys stays readable by earlier releases.
        private func prepareLongKeys(of batch: WriteBatch, _ environment: LMDBEnvironment) throws(EngineError) {
            if batch.operations.contains(where: { $0.keyCount > LMDBLongKeys.nativeBytesMax && $0.kind == .put }) {
                try createHidden(LMDBLongKeys.family, environment)
            }
        }

        private func longKeys(of family: FamilyID, _ transaction: LMDBTransaction) -> LMDBLongKeys? {
            LMDBLongKeys(of: family, transaction, state.withLock { $0.families })
        }

        /// An error of a transaction; after most of them nothing is promised any more.
        private func noted(_ error: EngineError) -> EngineError {
            switch error {
            case .noSpace, .tooLarge, .unsupported, .familyMissing: break
            default: state.withLock { $0.poison = error.description }
            }
            return error
        }

        // MARK: - Families

        public func families() throws(EngineError) -> [FamilyID] {
            _ = try opened()
            return state.withLock { $0.families.families }.filter { $0 != Journal.family && $0 != LMDBLongKeys.family }
        }

        public func createFamily(_ family: FamilyID) throws(EngineError) {
            guard family != Journal.family else { throw .unsupported("\(family), which is reserved for the journal") }
            guard family != LMDBLongKeys.family else {
                throw .unsupported("\(family), which is reserved for long keys")
            }
            try locked { (environment) throws(EngineError) in try create(family, environment) }
        }

        private func create(_ family: FamilyID, _ environment: LMDBEnvironment) throws(EngineError) {
            if state.withLock({ $0.families[family] != nil }) { return }
            // The number was dropped a moment ago and its rows are still there: the one case that waits for them.
            let former = state.withLock { $0.dropped.first { $0.family == family } }
            var dbi: MDB_dbi = 0
            try removeNames(environment, except: family)
            try commit(overlay.flushing(), environment) { (transaction) throws(EngineError) in
                if let former {
                    try transaction.empty(former.dbi)
                    try longKeys(of: family, transaction)?.reclaim(rows: .max, bytes: .max)
                }
                dbi = try transaction.openDatabase(LMDBEnvironment.name(family), create: true)
                try transaction.unmarkDropped(family)
            }
            state.withLock { state in
                state.families[family] = dbi
                state.dropped.removeAll { $0.family == family }
            }
        }

        /// Removes the names of dropped families that are empty and that no snapshot can be reading: removing a name
        /// closes its handle, also if the transaction comes to nothing. So they are forgotten first; what is not removed
        /// now is found again at the next opening.
        private func removeNames(_ environment: LMDBEnvironment, except family: FamilyID? = nil) throws(EngineError) {
            let oldest = environment.oldestReader
            let idle = state.withLock { $0.dropped.filter { $0.serial <= oldest && $0.family != family } }
            guard !idle.isEmpty else { return }
            var removed: Set<FamilyID> = []
            do throws(EngineError) {
                try commit(nil, environment) { (transaction) throws(EngineError) in
                    for old in idle where try transaction.pages(old.dbi) == 0 {
                        if try longKeys(of: old.family, transaction)?.isEmpty == false { continue }
                        removed.insert(old.family)
                        try transaction.remove(old.dbi)
                        try transaction.unmarkDropped(old.family)
                    }
                }
            } catch {
                state.withLock { $0.dropped.removeAll { removed.contains($0.family) } }
                throw error
            }
            state.withLock { $0.dropped.removeAll { removed.contains($0.family) } }
        }

        public func dropFamily(_ family: FamilyID) throws(EngineError) {
            try locked { (environment) throws(EngineError) in
                // Gone from sight first: what waits for it in the overlay is not written any more, and a snapshot that
                // begins meanwhile must not see the family without it.
                guard let dbi = state.withLock({ $0.families.removeValue(forKey: family) }) else { return }
                do throws(EngineError) {
                    try commit(overlay.flushing(dropping: family), environment) { (transaction) throws(EngineError) in
                        try transaction.markDropped(family)
                    }
                } catch {
                    state.withLock { $0.families[family] = dbi }
                    throw error
                }
                state.withLock { $0.dropped.append((family, dbi, environment.nextReader)) }
            }
        }

        /// A family of up to this many pages (16 MiB) is emptied at once: LMDB frees whole pages without looking into them,
        /// which takes a few milliseconds, where deleting row by row would rewrite each page.
        private static let reclaimPagesMax = 4_096
        /// A larger one loses this many rows, or bytes, from its front first.
        private static let reclaimRowsMax = 2048
        private static let reclaimBytesMax = 4 << 20

        public func reclaim() throws(EngineError) -> Bool {
            if state.withLock({ $0.environment != nil && $0.dropped.isEmpty }) { return false }
            return try locked { (environment) throws(EngineError) -> Bool in
                let dropped = state.withLock { $0.dropped }
                var isDone = true
                try commit(nil, environment) { (transaction) throws(EngineError) in
                    for old in dropped {
                        let pages = try transaction.pages(old.dbi)
                        if pages == 0 {
                            guard let rest = longKeys(of: old.family, transaction), try !rest.isEmpty else { continue }
                            try rest.reclaim(rows: Self.reclaimRowsMax, bytes: Self.reclaimBytesMax)
                        } else if pages <= Self.reclaimPagesMax {
                            try transaction.empty(old.dbi)
                        } else {
                            try transaction.deleteFirst(old.dbi, rows: Self.reclaimRowsMax, bytes: Self.reclaimBytesMax)
                        }
                        isDone = false
                        return
                    }
                }
                if isDone { try removeNames(environment) }
                // Names that a snapshot keeps go with a later family.
                return !isDone
            }
        }

        private func locked<Result>(
            _ body: (LMDBEnvironment) throws(EngineError) -> Result
        ) throws(EngineError) -> Result {
            try writer.withTurn { () throws(EngineError) -> Result in try body(try opened()) }
        }

        // MARK: - Writing

        public var capabilities: EngineCapabilities {
            var capabilities = EngineCapabilities(formats: [ChunkFormat.portable])
            capabilities.defersWrites = true
            return capabilities
        }

        public func write(_ batch: WriteBatch, durability: Durability) throws(EngineError) {
            loadPace.noteWrite()
            defer { compactor.noteWrite(batch) }
            try locked { (environment) throws(EngineError) in
                let families = state.withLock { $0.families }
                try batch.validate { families[$0] != nil }
                try prepareLongKeys(of: batch, environment)
                switch state.withLock({ $0.overlay.course(of: batch, durability) }) {
                case .write: try settle(batch, environment)
                case .logAndWait:
                    try Overlay.sweepingIfThereIsRoom { (sweeps) throws(EngineError) in
                        try commit(overlay.logging(batch, sweeps: sweeps), environment)
                    }
                case .flushAndWait:
                    // If there is no room for what goes into the file, nothing of this batch is kept either.
                    try settle(WriteBatch(), environment)
                    fallthrough
                case .wait: state.withLock { $0.overlay.add(batch, durability) }
                }
            }
        }

        /// Makes the batch durable, and all before it.
        private func settle(_ batch: WriteBatch, _ environment: LMDBEnvironment) throws(EngineError) {
            try Overlay.sweepingIfThereIsRoom { (sweeps) throws(EngineError) in
                try commit(overlay.writing(batch, sweeps: sweeps), environment)
            }
        }

        public func sync() throws(EngineError) {
            try locked { (environment) throws(EngineError) in
                if overlay.isDurable { return }
                try settle(WriteBatch(), environment)
            }
        }

        // MARK: - Reading

        public func snapshot() throws(EngineError) -> any ReadSnapshot {
            try state.withLock { (state) throws(EngineError) -> LMDBSnapshot in
                guard let environment = state.environment else { throw .closed }
                if let poison = state.poison { throw .poisoned(poison) }
                let transaction = try environment.beginReading()
                // A commit may have ended, and the overlay not have heard of it yet.
                let overlay =
                    state.upcoming.flatMap { transaction.id > $0.base ? $0.overlay.view : nil } ?? state.overlay.view
                return LMDBSnapshot(environment, transaction, state.families, overlay)
            }
        }

        // MARK: - Movement

        public func setLoadRest(_ rest: SliceRest) { loadPace.rest.withLock { $0 = rest } }

        public func export(
            _ family: FamilyID, from snapshot: any ReadSnapshot, format: String, to directory: String
        ) throws(EngineError) -> FamilyManifest {
            guard format == ChunkFormat.portable else { throw .unsupported("export format \(format)") }
            return try PortableExport.write(family, from: snapshot, to: directory, beside: loadPace)
        }

        public func ingest(_ manifest: FamilyManifest, from directory: String, into family: FamilyID)
            throws(EngineError)
        {
            try checkLoadable(manifest, from: directory, into: family)
            try PortableExport.load(manifest, from: directory, with: loader(for: family))
        }

        /// It uses `MDB_APPEND`, which fills page after page.
        public func loader(for family: FamilyID) -> any FamilyLoader {
            BatchLoader(self, family, pace: loadPace) { [self] (rows, isLast) throws(EngineError) in
                if isLast { return try append(rows, to: family, isLast: true) }
                try loadPace.slice { () throws(EngineError) in try append(rows, to: family, isLast: false) }
            }
        }

        /// Rows that come after all that the family holds, in one transaction.
        ///
        /// - Parameter isLast: what lags of other families is written too. With each slice it would cost more pages than the slice.
        func append(_ rows: WriteBatch, to family: FamilyID, isLast: Bool) throws(EngineError) {
            try locked { (environment) throws(EngineError) in
                try prepareLongKeys(of: rows, environment)
                let families = state.withLock { $0.families }
                guard families[family] != nil else { throw .familyMissing(family) }
                func put(_ transaction: LMDBTransaction) throws(EngineError) {
                    try rows.forEach { (operation) throws(EngineError) in
                        if case .put(_, let key, let value) = operation {
                            try transaction.apply(.put, family, key, value, in: families, flags: UInt32(MDB_APPEND))
                        }
                    }
                }
                // A deletion that waits must not come after.
                try commit(
                    isLast || overlay.concerns(family) ? overlay.flushing(placing: family) : nil, environment, put)
            }
        }

        public func checkpoint(to directory: String) throws(EngineError) {
            try sync()
            let environment = try opened()
            guard mkdir(directory, 0o700) == 0 else { throw ioError("creating \(directory)") }
            try lmdbCheck(mdb_env_copy2(environment.raw, directory, 0), "copying \(path) to \(directory)")
            withExtendedLifetime(environment) {}
            try syncFile("\(directory)/data.mdb")
            try markCopy(directory)
        }

        // MARK: - Questions

        public func statistics(of family: FamilyID) throws(EngineError) -> FamilyStatistics {
            let snapshot = try snapshot()
            defer { snapshot.close() }
            guard let snapshot = snapshot as? LMDBSnapshot else { throw .closed }
            return try snapshot.statistics(of: family)
        }

        public func statistics() throws(EngineError) -> EngineStatistics {
            let snapshot = try snapshot()
            defer { snapshot.close() }
            let reusable = try (snapshot as? LMDBSnapshot)?.pages().freeBytes ?? 0
            return EngineStatistics(
                storageBytes: directoryBytes(path), reusableBytes: reusable, isStalled: false)
        }

        public func freeExtents() throws(EngineError) -> FreeExtents {
            guard let snapshot = try snapshot() as? LMDBSnapshot else { throw .closed }
            defer { snapshot.close() }
            return try snapshot.freeExtents()
        }

        public func compact() throws(EngineError) {
            try sync()
            try Overlay.sweepToTheEnd { () throws(EngineError) in
                try locked { (environment) throws(EngineError) in
                    guard !isReadOnly, let step = overlay.sweeping() else { return false }
                    try commit(step, environment)
                    return true
                }
            }
        }

        public var rewriteBlocksWrites: Bool { true }
        public var skippedTombstones: Int { compactor.skipped }

        /// Open snapshots keep reading the old file, whose space is freed when the last of them closes.
        public func rewrite(_ progress: CompactionProgress) throws(EngineError) {
            guard !isReadOnly else { throw .unsupported("compacting a read-only engine") }
            try compact()
            try locked { (environment) throws(EngineError) in
                let directory: String = "\(path)/\(LMDBRewrite.directoryName)"
                defer { removeTree(directory, itself: true) }
                let families: FamilyMap<MDB_dbi> = state.withLock { $0.families }
                let source: LMDBSnapshot = LMDBSnapshot(environment, try environment.beginReading(), families, .empty)
                defer { source.close() }
                try LMDBRewrite(source: source, families: families.families, progress: progress).write(
                    to: directory, mapBytes: mapBytes
                ) {
                    rewrittenSlices.add(1, ordering: .relaxed)
                }
                // The new file has lower transaction numbers, which would look like lost writes.
                guard mark.note(0, synced: true), rename("\(directory)/data.mdb", "\(path)/data.mdb") == 0 else {
                    throw ioError("replacing \(path)/data.mdb")
                }
                do throws(EngineError) { try reopen(lockFile: "\(directory)/lock.mdb") } catch {
                    // A write to the old file would now be lost.
                    state.withLock { $0.poison = error.description }
                    throw error
                }
            }
        }

        /// The old environment's readers keep the old lock file. Opening syncs the directory.
        private func reopen(lockFile: String) throws(EngineError) {
            guard rename(lockFile, "\(path)/lock.mdb") == 0 else { throw ioError("replacing \(path)/lock.mdb") }
            let environment: LMDBEnvironment = try LMDBEnvironment(
                path: path, readOnly: false, mapBytes: mapBytes, readsAhead: readsAhead)
            let families: FamilyMap<MDB_dbi> = try environment.openFamilies(readOnly: false).families
            state.withLock { state in
                if state.environment != nil {
                    (state.environment, state.families, state.dropped) = (environment, families, [])
                }
            }
            mark.note(UInt64(environment.lastTransaction))
        }

        public func close() throws(EngineError) {
            compactor.stop()
            guard state.withLock({ $0.environment != nil }) else { return }
            defer { state.withLock { $0.environment = nil } }
            guard !isReadOnly, state.withLock({ $0.poison }) == nil else { return }
            try compact()
        }
    }
#endif
