#if LMDB
    internal import FlotillaCLMDB
    internal import Synchronization

    /// A read transaction with the overlay of batches that are not in the file yet.
    final class LMDBSnapshot: ReadSnapshot, @unchecked Sendable {
        private let environment: LMDBEnvironment
        private let transaction: OpaquePointer
        private let serial: UInt64
        private let families: FamilyMap<MDB_dbi>
        @exclusivity(unchecked) private var overlay: OverlayView
        private let isClosed = Atomic<Bool>(false)

        init(
            _ environment: LMDBEnvironment, _ transaction: (raw: OpaquePointer, id: Int, serial: UInt64),
            _ families: FamilyMap<MDB_dbi>,
            _ overlay: OverlayView
        ) {
            self.environment = environment
            self.transaction = transaction.raw
            serial = transaction.serial
            self.families = families
            self.overlay = overlay
        }

        deinit { close() }

        func close() {
            guard !isClosed.exchange(true, ordering: .acquiringAndReleasing) else { return }
            // Whoever writes next would have to copy what is still looked at.
            overlay = .empty
            environment.endReading(transaction, serial: serial)
        }

        private func database(_ family: FamilyID) throws(EngineError) -> MDB_dbi {
            if isClosed.load(ordering: .relaxed) { throw .closed }
            guard let dbi = families[family] else { throw .familyMissing(family) }
            return dbi
        }

        func get(_ family: FamilyID, key: [UInt8]) throws(EngineError) -> [UInt8]? {
            let dbi = try database(family)
            switch overlay.find(family, key) {
            case .value(let value): return value
            case .deleted: return nil
            case .absent: break
            }
            // LMDB refuses an empty key.
            guard !key.isEmpty else { return nil }
            do throws(EngineError) {
                if key.count <= LMDBLongKeys.nativeBytesMax { return try reader.value(dbi, key).map { Array($0) } }
                guard let longKeys = longKeys(of: family) else { return nil }
                return try key.withBytes(longKeys.get).map { Array($0) }
            } catch {
                guard case .corruption(let place) = error else { throw error }
                throw .corruption(place: "\(family): \(place)")
            }
        }

        fileprivate var reader: LMDBTransaction { LMDBTransaction(raw: transaction, path: environment.path) }

        fileprivate func longKeys(of family: FamilyID) -> LMDBLongKeys? { LMDBLongKeys(of: family, reader, families) }

        func cursor(
            _ family: FamilyID, lower: [UInt8], upper: [UInt8]?, reverse: Bool, reading contents: CursorContents
        ) throws(EngineError) -> any Cursor {
            try LMDBCursor(
                self, try database(family), overlay, family, lower: lower, upper: upper,
                reverse: reverse, contents)
        }

        /// The free list is database 0, whose values are lists of page numbers after their count.
        func pages() throws(EngineError) -> EngineFiles.Pages {
            var count = 0
            let pageBytes = try visitFreeList { _, pages in count += pages.count / 8 }
            return EngineFiles.Pages(pageBytes: pageBytes, total: environment.pageCount, free: count)
        }

        func freeExtents() throws(EngineError) -> FreeExtents {
            let oldest = environment.oldestReadTransaction
            // One bit per page. The last bit stays clear, and ends the last run.
            let pageCount = environment.pageCount
            var bitmap = [UInt64](repeating: 0, count: pageCount / 64 + 1)
            let pageBytes = try visitFreeList { freedBy, pages in
                guard freedBy <= oldest else { return }
                for offset in stride(from: 0, to: pages.count, by: 8) {
                    let page = pages.loadUnaligned(fromByteOffset: offset, as: Int.self)
                    if page >= 0, page < pageCount { bitmap[page / 64] |= 1 << (page % 64) }
                }
            }
            var (extents, run) = (FreeExtents(pageBytes: pageBytes), 0)
            for word in bitmap where word != 0 || run > 0 {
                for bit in 0..<64 {
                    if word >> bit & 1 == 1 {
                        run += 1
                    } else if run > 0 {
                        extents.runs[exchange(&run, with: 0), default: 0] += 1
                    }
                }
            }
            return extents
        }

        /// Visits the 8-byte numbers of the pages that each transaction has freed. Returns the page size.
        private func visitFreeList(_ body: (_ transaction: Int, _ pages: UnsafeRawBufferPointer) -> Void)
            throws(EngineError) -> Int
        {
            if isClosed.load(ordering: .relaxed) { throw .closed }
            var statistics = MDB_stat()
            try lmdbCheck(mdb_stat(transaction, 0, &statistics), "free list")
            var cursor: OpaquePointer?
            try lmdbCheck(mdb_cursor_open(transaction, 0, &cursor), "free list")
            defer { mdb_cursor_close(cursor) }
            var (key, value) = (MDB_val(), MDB_val())
            while mdb_cursor_get(cursor, &key, &value, MDB_NEXT) == MDB_SUCCESS {
                guard key.mv_size == 8, value.mv_size >= 8 else { continue }
                // A damaged count is a wrong figure, not a reason to stop.
                let count = min(Int(clamping: value.buffer.loadUnaligned(as: UInt64.self)), value.mv_size / 8 - 1)
                body(
                    key.buffer.loadUnaligned(as: Int.self),
                    UnsafeRawBufferPointer(rebasing: value.buffer[8..<8 + 8 * count]))
            }
            return Int(statistics.ms_psize)
        }

        func statistics(of family: FamilyID) throws(EngineError) -> FamilyStatistics {
            var statistics = MDB_stat()
            let dbi = try database(family)
            try lmdbCheck(mdb_stat(transaction, dbi, &statistics), "\(family)")
            let pages = statistics.ms_branch_pages + statistics.ms_leaf_pages + statistics.ms_overflow_pages
            let longKeys = longKeys(of: family)
            // Damage is reported by reads, not by an estimate.
            let long = longKeys?.storedTotals ?? LMDBLongKeys.Totals()
            let inFile = FamilyStatistics(
                keys: UInt64(statistics.ms_entries) &+ long.keys,
                bytes: UInt64(pages) * UInt64(statistics.ms_psize) &+ long.bytes)
            return try overlay.statistics(of: family, inFile: inFile) { key in
                key.count <= LMDBLongKeys.nativeBytesMax
                    ? (try? reader.record(dbi, key)) != nil : key.withUnsafeBytes { (try? longKeys?.get($0)) != nil }
            }
        }
    }

    /// Merges a family's database, its long keys and the overlay; at equal keys the overlay is newer.
    private final class LMDBCursor: Cursor {
        /// Where the file's cursor stands. Behind a pointer: a scan looks at it for each key.
        private struct Place {
            var key = MDB_val()
            var value = MDB_val()
            var isInFile = true
            /// The last row came from `longKeys`, which has not advanced yet.
            var isOnLongKey: Bool = false
            var prefetch: LMDBPrefetch = LMDBPrefetch()
        }

        private let owner: LMDBSnapshot
        private let cursor: OpaquePointer
        private let place: UnsafeMutablePointer<Place>
        private let longKeys: LMDBLongKeyCursor?
        @exclusivity(unchecked) private var walk: OverlayWalk
        private let lower: [UInt8]
        private let upper: [UInt8]?
        private let reverse: Bool
        private let contents: CursorContents
        @exclusivity(unchecked) private(set) var valueBytesRead = 0

        init(
            _ owner: LMDBSnapshot, _ dbi: MDB_dbi, _ overlay: OverlayView, _ family: FamilyID, lower: [UInt8],
            upper: [UInt8]?,
            reverse: Bool, _ contents: CursorContents
        ) throws(EngineError) {
            self.owner = owner
            self.contents = contents
            walk = OverlayWalk(overlay, family, lower: lower, upper: upper, reverse: reverse, contents)
            self.lower = lower
            self.upper = upper
            self.reverse = reverse
            if let trie = owner.longKeys(of: family), try trie.hasKeys() {
                longKeys = try LMDBLongKeyCursor(trie, from: reverse ? upper : lower, reverse: reverse)
            } else {
                longKeys = nil
            }
            cursor = try owner.reader.openCursor(dbi)
            place = .allocate(capacity: 1)
            place.initialize(to: Place())
            try seek()
        }

        deinit {
            mdb_cursor_close(cursor)
            place.deallocate()
        }

        private func seek() throws(EngineError) {
            guard reverse else {
                try step(lower.isEmpty ? MDB_FIRST : MDB_SET_RANGE, lower)
                if isShortOf(lower) { try step(MDB_NEXT) }
                return
            }
            guard let upper, !upper.isEmpty else {
                if upper != nil { place.pointee.isInFile = false } else { try step(MDB_LAST) }
                return
            }
            try step(MDB_SET_RANGE, upper)
            if !isShortOf(upper) { try step(place.pointee.isInFile ? MDB_PREV : MDB_LAST) }
        }

        /// A bound longer than any key was cut for the search; the longest key that begins it lies below it.
        private func isShortOf(_ bound: [UInt8]) -> Bool {
            place.pointee.isInFile && bound.count > LMDBLongKeys.nativeBytesMax
                && compareKeys(bound, place.pointee.key.buffer) > 0
        }

        private func step(_ operation: MDB_cursor_op, _ from: [UInt8]) throws(EngineError) {
            let code = from.withUnsafeBytes { bytes in
                // LMDB compares with keys of any length here, but would refuse an oversized one.
                if !from.isEmpty {
                    place.pointee.key = MDB_val(
                        UnsafeRawBufferPointer(rebasing: bytes.prefix(LMDBLongKeys.nativeBytesMax)))
                }
                return mdb_cursor_get(cursor, &place.pointee.key, &place.pointee.value, operation)
            }
            try settle(code)
        }

        @inline(__always)
        private func step(_ operation: MDB_cursor_op) throws(EngineError) {
            try settle(mdb_cursor_get(cursor, &place.pointee.key, &place.pointee.value, operation))
        }

        @inline(__always)
        private func settle(_ code: Int32) throws(EngineError) {
            place.pointee.isInFile = code == MDB_SUCCESS
            if code != MDB_SUCCESS, code != MDB_NOTFOUND { try lmdbCheck(code, "cursor") }
        }

        /// LMDB gives the place of a value without touching it: large ones have pages of their own.
        @inline(__always)
        private func checkedValue() throws(EngineError) -> UnsafeRawBufferPointer {
            guard contents == .pairs else { return .noValue }
            let key = place.pointee.key.buffer
            place.pointee.prefetch.willScan(place.pointee.value.buffer, keyBytes: key.count)
            guard let checked = RecordCheck.open(key, place.pointee.value.buffer) else {
                throw .corruption(place: "the value of key \(describe(Array(key))) fails its checksum")
            }
            valueBytesRead += checked.count
            return checked
        }

        func next<Result>(
            _ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> Result
        ) throws(EngineError) -> Result? {
            guard let row = try advance() else { return nil }
            defer { extendLifetime(self) }
            return body(row.key, row.value)
        }

        /// Not generic, because generic code would look up type metadata for each row.
        private func advance() throws(EngineError) -> CursorRow? {
            if walk.isEmpty, longKeys == nil { return try nextInFile() }
            if exchange(&place.pointee.isOnLongKey, with: false) { try longKeys?.advance() }
            while true {
                let long = longKeysIfNext
                switch walk.turn(long?.key ?? (place.pointee.isInFile ? place.pointee.key.buffer : nil)) {
                case .file: return if let long { try next(of: long) } else { try nextInFile() }
                case .end: return nil
                case .overlay(let hidesFile):
                    if hidesFile, let long {
                        try long.advance()
                    } else if hidesFile {
                        try step(reverse ? MDB_PREV : MDB_NEXT)
                    }
                    if let shown = walk.take() { return shown }
                }
            }
        }

        @inline(__always)
        private var longKeysIfNext: LMDBLongKeyCursor? {
            guard let key = longKeys?.key else { return nil }
            return !place.pointee.isInFile || (compareKeys(key, place.pointee.key.buffer) > 0) == reverse
                ? longKeys : nil
        }

        private func next(of long: LMDBLongKeyCursor) throws(EngineError) -> CursorRow? {
            guard let key = long.key, !walk.isOver(key) else { return nil }
            let value = contents == .pairs ? try long.value() : .noValue
            valueBytesRead += value.count
            place.pointee.isOnLongKey = true
            return (key, value)
        }

        @inline(__always)
        private func nextInFile() throws(EngineError) -> CursorRow? {
            guard place.pointee.isInFile, !walk.isOver(place.pointee.key.buffer) else { return nil }
            // Mapped pages stay valid until the transaction ends.
            let result = (place.pointee.key.buffer, try checkedValue())
            try step(reverse ? MDB_PREV : MDB_NEXT)
            return result
        }
    }
#endif
