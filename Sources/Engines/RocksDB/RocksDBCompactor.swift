#if RocksDB
    internal import FlotillaCRocksDB
    internal import FlotillaCRocksDBExtensions
    internal import FlotillaSystem
    internal import Synchronization

    /// Compacts deleted rows. RocksDB's own compactions follow the bytes written, and tombstones add almost none.
    /// It also takes over the background compactions that were refused for lack of space.
    final class RocksDBCompactor: Sendable {
        private struct State {
            var database: RocksDatabase?
            var families: [UInt32: RocksFamily] = [:]
            var skipped: Int = 0
            /// See `deferCompactions`.
            var deferred: Set<UInt32> = []
            /// When to try again after a family's compaction has failed.
            var retryTimes: [UInt32: ContinuousClock.Instant] = [:]
        }

        private enum Goal {
            /// Merges the levels, and leaves other tables alone.
            case merge
            /// `nil` is the whole family.
            case removeTombstones(RocksDBTombstones.KeyRange?)
            case rewrite(CompactionProgress)
        }

        /// RocksDB divides the compaction of a larger family into jobs below this size.
        private static let jobBytesMax: UInt64 = 2 << 30
        private static let deferredBytesMin: UInt64 = 1 << 20
        private static let retryDelayMin: Duration = .seconds(5)
        private static let releasedWALBytesMin: UInt64 = 4 << 20
        private static let replayedWALBytesMax: UInt64 = 4 << 20

        /// Free disk space that is reserved for flushes.
        let floorBytes: UInt64
        private let path: String
        private let state: Mutex<State> = Mutex(State())
        private let thread: MaintenanceThread = MaintenanceThread()
        /// Families whose background compactions are disabled until a stepwise compaction succeeds.
        private let paused: Mutex<Set<UInt32>> = Mutex([])
        private let writtenBytes: Atomic<Int> = Atomic(0)
        private let stepwise: TurnLock = TurnLock()

        init(path: String, floorBytes: UInt64) { (self.path, self.floorBytes) = (path, floorBytes) }

        func start(_ database: RocksDatabase, _ families: [RocksFamily]) {
            state.withLock { $0.database = database }
            families.forEach(add)
            for family in families { deferCompactions(RocksDBLevels(database: database, family: family)) }
            thread.start { [self] in try? compactWhereDue() }
            database.space.notify(thread)
            schedule()
        }

        /// RocksDB rewrites a family's first table for as few as two tombstones. After the flush of a clean stop, that
        /// would be all data of a small node. Such a family needs no compaction until it has a second table.
        private func deferCompactions(_ levels: RocksDBLevels) {
            guard Self.hasOnlyFirstTable(levels) else { return }
            levels.setBackgroundCompactions(enabled: false)
            state.withLock { _ = $0.deferred.insert(levels.family.number) }
        }

        private func resumeIfGrown(_ levels: RocksDBLevels) {
            let number = levels.family.number
            guard state.withLock({ $0.deferred.contains(number) }), !Self.hasOnlyFirstTable(levels) else { return }
            state.withLock { _ = $0.deferred.remove(number) }
            guard levels.database.compactionDamage(of: levels.family) == nil else { return }
            paused.withLock { if !$0.contains(number) { levels.setBackgroundCompactions(enabled: true) } }
        }

        private static func hasOnlyFirstTable(_ levels: RocksDBLevels) -> Bool {
            let tables = levels.tables
            return tables.count == 1 && tables[0].level == 0
                && tables[0].bytes >= deferredBytesMin
        }

        /// Checks the deferred families after each MiB, because writes cause flushes.
        func noteWrite(bytes: Int) {
            let (before, after) = writtenBytes.wrappingAdd(bytes, ordering: .relaxed)
            if before >> 20 != after >> 20, state.withLock({ !$0.deferred.isEmpty }) { schedule() }
        }

        /// Aborts running compactions and releases the database.
        func stop() {
            guard let database = state.withLock({ $0.database.take() }) else { return }
            rocksdb_disable_manual_compaction(database.raw)
            state.withLock { $0.families = [:] }
            thread.stop()
        }

        var skipped: Int { state.withLock { $0.skipped } }

        func add(_ family: RocksFamily) { state.withLock { $0.families[family.number] = family } }

        func remove(_ family: RocksFamily) {
            state.withLock { state in
                (state.families[family.number], state.retryTimes[family.number]) = (nil, nil)
                state.deferred.remove(family.number)
            }
        }

        func schedule() { thread.schedule() }

        func noteSkipped(_ count: Int, in range: RocksDBTombstones.KeyRange, of family: RocksFamily) {
            state.withLock { $0.skipped += count }
            let isDue: Bool = family.tombstones.withLock { tombstones in
                tombstones.noteSkipped(count, in: range)
                return tombstones.debt.isDue
            }
            if isDue { schedule() }
        }

        func compactAll(_ progress: CompactionProgress) throws(EngineError) {
            try flushAll()
            var total: UInt64 = 0
            try forEachFamily { total += Self.bytes($0, $1) }
            progress.expect(total)
            try forEachFamily { (database, family) throws(EngineError) in
                let bytes: UInt64 = Self.bytes(database, family)
                try compact(database, family, .rewrite(progress))
                try progress.advance(by: bytes)
            }
        }

        /// Frees what it can. The WAL and the families with the most deleted bytes go first, to make space for the others.
        func reclaimSpace() {
            let isFlushed = (try? flushAll()) != nil
            try? forEachFamily { try? compact($0, $1, .merge) }
            if !isFlushed { try? flushAll() }
        }

        /// Flushes a long WAL before closing, because the next start would read it five times.
        func shortenRecovery() { if bytesOfFiles(".log") > Self.replayedWALBytesMax { try? flushAll() } }

        private func compactWhereDue() throws(EngineError) {
            var freedBytes: UInt64 = 0
            try forEachFamily { database, family in
                resumeIfGrown(RocksDBLevels(database: database, family: family))
                let (isGrowing, tombstones): (Bool, RocksDBTombstones) = family.tombstones.withLock {
                    ($0.checkIsGrowing(), $0)
                }
                if tombstones.isSettling { schedule() }
                pauseRefused(database)
                let isPaused = paused.withLock { $0.contains(family.number) }
                guard isPaused || tombstones.debt.isDue || (!isGrowing && tombstones.deletes > 0),
                    database.compactionDamage(of: family) == nil
                else { return }
                if let time = state.withLock({ $0.retryTimes[family.number] }), time > .now { return schedule() }
                let bytes = Self.bytes(database, family)
                let liveRows = database.property("estimate-num-keys", of: family)
                let start = ContinuousClock.now
                do throws(EngineError) {
                    if !isGrowing, tombstones.justifiesFullCompaction(liveRows: liveRows, bytes: bytes) {
                        try compact(database, family, .removeTombstones(nil))
                    } else if tombstones.debt.isDue {
                        try compact(database, family, .removeTombstones(tombstones.scanned))
                        family.tombstones.withLock {
                            $0.debt.reset(removalTime: .now - start)
                            $0.scanned = nil
                        }
                    } else if isPaused {
                        try compact(database, family, .merge)
                    }
                } catch {
                    let delay = max(Self.retryDelayMin, start.duration(to: .now) * 4)
                    state.withLock { $0.retryTimes[family.number] = .now + delay }
                    schedule()
                }
                freedBytes += bytes - min(bytes, Self.bytes(database, family))
            }
            // The deleted rows also remain in the WAL, and in truncated parts of the Raft log.
            guard freedBytes >= Self.releasedWALBytesMin, freedBytes >= bytesOfFiles(".sst") / 16 else { return }
            try flushAll()
            try forEachFamily { (database, family) throws(EngineError) in
                if family.mayHaveRangeDeletions { try compact(database, family, .removeTombstones(nil)) }
            }
        }

        /// Holds one family at a time, because a handle keeps the files of a dropped family.
        private func forEachFamily(_ body: (RocksDatabase, RocksFamily) throws(EngineError) -> Void) throws(EngineError)
        {
            let deleted = state.withLock { $0.families.mapValues { $0.tombstones.withLock { $0.deletedBytes } } }
            for (number, _) in deleted.sorted(by: { ($1.value, $0.key) < ($0.value, $1.key) }) {
                if case (let database?, let family?) = state.withLock({ ($0.database, $0.families[number]) }) {
                    try body(database, family)
                }
            }
            if state.withLock({ $0.database == nil }) { throw .closed }
        }

        private static func bytes(_ database: RocksDatabase, _ family: RocksFamily) -> UInt64 {
            database.property("live-sst-files-size", of: family)
                + database.property("cur-size-all-mem-tables", of: family)
        }

        private func bytesOfFiles(_ suffix: String) -> UInt64 {
            (directoryEntries(path) ?? []).filter { $0.hasSuffix(suffix) }.reduce(0) {
                $0 + (fileBytes("\(path)/\($1)") ?? 0)
            }
        }

        private func flushAll() throws(EngineError) { try forEachFamily(flush) }

        private func flush(_ database: RocksDatabase, _ family: RocksFamily) throws(EngineError) {
            try database.space.require(database.property("cur-size-all-mem-tables", of: family))
            let options = rocksMade(rocksdb_flushoptions_create())
            defer { rocksdb_flushoptions_destroy(options) }
            // Waits for the flush, but not for background compactions, which may be refused.
            flotilla_flush_without_waiting(options)
            rocksdb_flushoptions_set_wait(options, 1)
            do throws(EngineError) {
                try rocksCall("\(path): flush") { rocksdb_flush_cf(database.raw, options, family.raw, $0) }
            } catch {
                if contains(family) { throw error }
            }
        }

        private func contains(_ family: RocksFamily) -> Bool { state.withLock { $0.families[family.number] != nil } }

        private func compact(_ database: RocksDatabase, _ family: RocksFamily, _ goal: Goal) throws(EngineError) {
            if let damage = database.compactionDamage(of: family) { throw damage }
            let levels = RocksDBLevels(database: database, family: family)
            let tombstones = family.tombstones.withLock { $0 }
            do throws(EngineError) {
                if try compactAtOnce(levels, goal) {
                    if case .removeTombstones(.some) = goal { return }
                } else {
                    try stepwise.withTurn { () throws(EngineError) in try compactStepwise(levels, goal) }
                }
                family.tombstones.withLock { $0.subtract(tombstones) }
            } catch {
                if contains(family) { throw error }
            }
        }

        /// Returns false if the free space does not allow it.
        private func compactAtOnce(_ levels: RocksDBLevels, _ goal: Goal) throws(EngineError) -> Bool {
            guard min(Self.bytes(levels.database, levels.family), Self.jobBytesMax) < levels.database.space.budgetBytes,
                !paused.withLock({ $0.contains(levels.family.number) })
            else { return false }
            do throws(EngineError) {
                switch goal {
                case .merge: try levels.compact(.init(), rewritesLastLevel: false)
                case .removeTombstones(let range): try levels.compact(range ?? .init(), rewritesLastLevel: true)
                case .rewrite: try levels.compact(.init(), rewritesLastLevel: true)
                }
                return true
            } catch {
                guard case .noSpace = error else { throw error }
                return false
            }
        }

        private func compactStepwise(_ levels: RocksDBLevels, _ goal: Goal) throws(EngineError) {
            let progress: CompactionProgress? = if case .rewrite(let progress) = goal { progress } else { nil }
            try flush(levels.database, levels.family)
            let tables = levels.tables
            if progress != nil
                || tables.contains(where: { $0.level == 0 || $0.level != tables[0].level || $0.hasTombstones })
            {
                setPaused(true, levels)
                // After a failure, the background thread tries again.
                defer { schedule() }
                var compaction = RocksDBStepwiseCompaction(levels) { [self] () throws(EngineError) in
                    guard contains(levels.family) else { throw .closed }
                    try progress?.advance(by: 0)
                    pauseRefused(levels.database)
                }
                try compaction.run(rewritesAll: progress != nil)
            }
            if let damage = levels.database.compactionDamage(of: levels.family) { throw damage }
            setPaused(false, levels)
        }

        /// RocksDB would retry a refused compaction every second, and throttle writes while it is overdue.
        private func pauseRefused(_ database: RocksDatabase) {
            for number in database.space.takeRefused() {
                guard let family = state.withLock({ $0.families[number] }) else { continue }
                setPaused(true, RocksDBLevels(database: database, family: family))
                schedule()
            }
        }

        private func setPaused(_ isPaused: Bool, _ levels: RocksDBLevels) {
            paused.withLock { paused in
                guard paused.contains(levels.family.number) != isPaused else { return }
                paused.formSymmetricDifference([levels.family.number])
                levels.setBackgroundCompactions(enabled: !isPaused)
            }
        }
    }
#endif
