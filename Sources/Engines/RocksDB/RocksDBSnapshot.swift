#if RocksDB
    internal import FlotillaCRocksDB
    internal import FlotillaCRocksDBExtensions
    internal import Synchronization

    final class RocksSnapshot: ReadSnapshot, DamageTrackingView, @unchecked Sendable {
        private let database: RocksDatabase
        private let families: FamilyMap<RocksFamily>
        private let snapshot: OpaquePointer
        fileprivate let options: OpaquePointer
        fileprivate let compactor: RocksDBCompactor
        fileprivate let isClosed = Atomic<Bool>(false)
        private let idleIterators: RocksDBIdleIterators
        private let writes: UInt64
        @exclusivity(unchecked) private var expectsShortScans: Bool = false
        /// From the first short scan until `close`. Each iterator keeps its tables and a few cached blocks.
        private let reuse: Mutex<(origin: RocksDBIdleIterators.Origin, bundle: RocksDBIdleIterators.Bundle)?> = Mutex(
            nil)

        init(
            _ database: RocksDatabase, _ families: FamilyMap<RocksFamily>, _ compactor: RocksDBCompactor,
            _ idleIterators: RocksDBIdleIterators
        ) {
            (self.database, self.families, self.compactor) = (database, families, compactor)
            (self.idleIterators, writes) = (idleIterators, idleIterators.finishedWrites)
            snapshot = rocksdb_create_snapshot(database.raw)
            options = rocksdb_readoptions_create()
            rocksdb_readoptions_set_snapshot(options, snapshot)
        }

        deinit { close() }

        func close() {
            guard !isClosed.exchange(true, ordering: .acquiringAndReleasing) else { return }
            rocksdb_readoptions_destroy(options)
            guard let reused = reuse.withLock({ $0.take() }) else {
                return rocksdb_release_snapshot(database.raw, snapshot)
            }
            idleIterators.keep(reused.bundle)
        }

        func expectShortScans() { expectsShortScans = true }

        fileprivate func iterator(of family: RocksFamily, lower: [UInt8], upper: [UInt8]?) -> RocksIterator {
            guard expectsShortScans, let upper, !lower.isEmpty else {
                return RocksIterator(family, in: database, snapshot: snapshot, lower: lower, upper: upper)
            }
            let (origin, idle) = reuse.withLock { reuse in
                let origin = reuse?.origin ?? RocksDBIdleIterators.Origin(snapshot, of: database, writes: writes)
                if reuse == nil { reuse = (origin, idleIterators.take()) }
                return (origin, UnsafeSendable(reuse?.bundle.iterators.removeValue(forKey: family.number)))
            }
            if let idle = idle.value, let older = idle.origin,
                RocksDBIdleIterators.isUnchanged(family, between: older, origin)
            {
                idle.move(to: lower, upper)
                return idle
            }
            return RocksIterator(family, in: database, snapshot: snapshot, origin: origin, lower: lower, upper: upper)
        }

        fileprivate func keep(_ iterator: RocksIterator, of family: RocksFamily) {
            let idle = UnsafeSendable(iterator)
            reuse.withLock { $0?.bundle.iterators[family.number] = idle.value }
        }

        private func handle(_ family: FamilyID) throws(EngineError) -> RocksFamily {
            if isClosed.load(ordering: .relaxed) { throw .closed }
            guard let handle = families[family] else { throw .familyMissing(family) }
            return handle
        }

        func knownDamage(in family: FamilyID) -> EngineError? { families[family]?.damage }

        func get(_ family: FamilyID, key: [UInt8]) throws(EngineError) -> [UInt8]? {
            let handle = try handle(family)
            let pinned: OpaquePointer?
            do throws(EngineError) {
                pinned = try rocksCall("reading \(family)") { error in
                    key.withUnsafeBytes {
                        rocksdb_get_pinned_cf(database.raw, options, handle.raw, $0.chars, $0.count, error)
                    }
                }
            } catch { throw handle.noting(error) }
            guard let pinned else { return nil }
            defer { rocksdb_pinnableslice_destroy(pinned) }
            var count = 0
            let bytes = rocksdb_pinnableslice_value(pinned, &count)
            return Array(UnsafeRawBufferPointer(start: bytes, count: count))
        }

        /// One call for all keys: RocksDB shares the search of each table among them.
        func multiGet(_ family: FamilyID, keys: [[UInt8]]) throws(EngineError) -> [[UInt8]?] {
            let handle = try handle(family)
            guard keys.count > 1 else { return keys.isEmpty ? [] : [try get(family, key: keys[0])] }
            var bytes: [UInt8] = []
            bytes.reserveCapacity(keys.reduce(0) { $0 + $1.count })
            for key in keys { bytes.append(contentsOf: key) }
            let sizes = keys.map(\.count)
            var values = [OpaquePointer?](repeating: nil, count: keys.count)
            var messages = [UnsafeMutablePointer<CChar>?](repeating: nil, count: keys.count)
            bytes.withUnsafeBytes { all in
                var starts: [UnsafePointer<CChar>?] = []
                starts.reserveCapacity(keys.count)
                var offset = 0
                for size in sizes {
                    starts.append(all.chars.map { $0 + offset })
                    offset += size
                }
                rocksdb_batched_multi_get_cf(
                    database.raw, options, handle.raw, keys.count, starts, sizes, &values, &messages, false)
            }
            var found: [[UInt8]?] = []
            found.reserveCapacity(keys.count)
            var failure: EngineError?
            for (value, message) in zip(values, messages) {
                if let message {
                    failure = rocksError(String(cString: message), "reading \(family)")
                    rocksdb_free(message)
                }
                guard let value else {
                    found.append(nil)
                    continue
                }
                var count = 0
                let start = rocksdb_pinnableslice_value(value, &count)
                found.append(Array(UnsafeRawBufferPointer(start: start, count: count)))
                rocksdb_pinnableslice_destroy(value)
            }
            if let failure { throw handle.noting(failure) }
            return found
        }

        func cursor(
            _ family: FamilyID, lower: [UInt8], upper: [UInt8]?, reverse: Bool, reading contents: CursorContents
        ) throws(EngineError) -> any Cursor {
            RocksCursor(
                try handle(family), database: database, owner: self, lower: lower, upper: upper,
                reverse: reverse, contents)
        }
    }

    /// RocksDB 7.8's iterator can drop a read error and skip the rest of a level while it applies range deletions
    /// (facebook/rocksdb#11782 and #11786). This cursor therefore ignores them. In a family that has any, a point
    /// lookup decides whether each row is still live.
    private final class RocksCursor: Cursor {
        private let database: RocksDatabase
        private let checksEachRow: Bool
        private let source: RocksIterator
        private let iterator: OpaquePointer
        private let owner: RocksSnapshot
        private let family: RocksFamily
        private let lower: [UInt8]
        private let upper: [UInt8]?
        private let reverse: Bool
        private let contents: CursorContents
        @exclusivity(unchecked) private(set) var valueBytesRead = 0
        /// It has met no error, and has not read from disk, which may leave it with large blocks beyond the cache's capacity.
        @exclusivity(unchecked) private var isReusable: Bool = true
        @exclusivity(unchecked) private(set) var isCostlyToKeep: Bool = false
        @exclusivity(unchecked) private var isPositioned: Bool = false
        @exclusivity(unchecked) private var isFinished: Bool

        init(
            _ family: RocksFamily, database: RocksDatabase, owner: RocksSnapshot, lower: [UInt8], upper: [UInt8]?,
            reverse: Bool, _ contents: CursorContents
        ) {
            self.database = database
            checksEachRow = family.mayHaveRangeDeletions
            self.contents = contents
            self.family = family
            self.owner = owner
            self.lower = lower
            self.upper = upper
            self.reverse = reverse
            isFinished = upper.map { compareKeys(lower, $0) >= 0 } ?? false
            source = owner.iterator(of: family, lower: lower, upper: upper)
            iterator = source.raw
        }

        deinit { if isReusable, source.origin != nil { owner.keep(source, of: family) } }

        /// A key's block has its value too, which was read with it; this copies nothing.
        private func value() -> UnsafeRawBufferPointer {
            var count = 0
            let bytes = rocksdb_iter_value(iterator, &count)
            valueBytesRead += count
            return contents == .pairs ? UnsafeRawBufferPointer(start: bytes, count: count) : .noValue
        }

        func next<Result>(
            _ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> Result
        ) throws(EngineError) -> Result? {
            guard let row = try nextRow() else { return nil }
            defer { extendLifetime(self) }
            return body(row.key, row.value)
        }

        private func nextRow() throws(EngineError) -> (key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer)? {
            while let key = try advance() {
                if checksEachRow, try !isLive(key) { continue }
                return (key, value())
            }
            return nil
        }

        private func isLive(_ key: UnsafeRawBufferPointer) throws(EngineError) -> Bool {
            if owner.isClosed.load(ordering: .relaxed) { throw .closed }
            let found: OpaquePointer? = try rocksCall("reading a range") {
                rocksdb_get_pinned_cf(database.raw, owner.options, family.raw, key.chars, key.count, $0)
            }
            if let found { rocksdb_pinnableslice_destroy(found) }
            return found != nil
        }

        /// Moves to the next row within the bounds and returns its key.
        @inline(__always)
        private func advance() throws(EngineError) -> UnsafeRawBufferPointer? {
            if isFinished { return nil }
            let (skippedBefore, blocksBefore) = (flotilla_rocksdb_skipped_tombstones(), flotilla_rocksdb_blocks_read())
            switch (isPositioned, reverse) {
            case (false, false): rocksdb_iter_seek_to_first(iterator)
            case (false, true): rocksdb_iter_seek_to_last(iterator)
            case (true, false): if rocksdb_iter_valid(iterator) != 0 { rocksdb_iter_next(iterator) }
            case (true, true): if rocksdb_iter_valid(iterator) != 0 { rocksdb_iter_prev(iterator) }
            }
            isPositioned = true
            if flotilla_rocksdb_blocks_read() != blocksBefore {
                isReusable = false
                // Without an upper bound, blocks are not cached.
                if !isCostlyToKeep { isCostlyToKeep = upper == nil || database.isCacheOverfull }
            }
            var key: UnsafeRawBufferPointer?
            if rocksdb_iter_valid(iterator) != 0 {
                var count: Int = 0
                key = UnsafeRawBufferPointer(start: rocksdb_iter_key(iterator, &count), count: count)
            } else {
                do throws(EngineError) {
                    try rocksCall("reading a range") { rocksdb_iter_get_error(iterator, $0) }
                } catch {
                    isReusable = false
                    throw error
                }
                isFinished = true
            }
            let skipped: Int = Int(flotilla_rocksdb_skipped_tombstones() - skippedBefore)
            if skipped >= ScanDebt.reportMin { report(skipped, upTo: key.map { Array($0) }) }
            return key
        }

        private func report(_ skipped: Int, upTo key: [UInt8]?) {
            // An export or a hash reads the whole family once, which does not justify rewriting it.
            guard !lower.isEmpty || upper != nil else { return }
            let range: RocksDBTombstones.KeyRange =
                reverse ? .init(lower: key ?? lower, upper: upper) : .init(lower: lower, upper: key ?? upper)
            owner.compactor.noteSkipped(skipped, in: range, of: family)
        }
    }
#endif
