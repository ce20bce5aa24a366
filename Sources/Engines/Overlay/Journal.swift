#if LMDB || SQLite
    internal import Bytes

    /// The measures of a `Journal` that suit an engine.
    package struct JournalShape: Sendable {
        /// Of a segment, in one row of the file.
        var pieceBytes: Int
        /// Rows that wait take about so much memory: with so many the sweep places as much as comes.
        var waitingBytes: Int
        /// A slice writes the pages above its rows too, so it is worth waiting for so many bytes of them.
        var sliceBytesMin: Int { min(48 << 10, waitingBytes / 16) }

        /// Of the disk; `nil`: the engine looks itself.
        var freeBytes: (@Sendable () -> UInt64?)?

        func sized(by tuning: EngineTuning) -> JournalShape {
            JournalShape(pieceBytes: pieceBytes, waitingBytes: tuning.journalBytes, freeBytes: freeBytes)
        }

        func on(_ directory: String) -> JournalShape {
            var shape = self
            shape.freeBytes = freeBytes ?? { diskFreeBytes(directory) }
            return shape
        }

        package init(pieceBytes: Int, waitingBytes: Int = 16 << 20, freeBytes: (@Sendable () -> UInt64?)? = nil) {
            self.freeBytes = freeBytes
            self.pieceBytes = pieceBytes
            self.waitingBytes = waitingBytes
        }
    }

    /// Rows that are durable as runs of bytes, and go to their own places in the file later (decisions 0050 and 0057). Whoever
    /// opens the file finds them again; to place one twice does no harm.
    ///
    /// A sweep goes round the keys of all families, a slice with each transaction, so that a page is written once for all rows that
    /// have come for it since the last time. Segments go from the front once none of their rows waits any more.
    struct Journal: Sendable {
        static let family = FamilyID(.max)
        /// Memory is given back in such portions, behind the sweep.
        private static let chunkBytes = 8 << 10
        /// With one transaction: more than it adds, and no long wait.
        private static let deletedSegmentsMax: UInt64 = 2

        private let shape: JournalShape
        /// What is not in its places.
        private(set) var rows: [FamilyID: RowOverlay] = [:]
        /// About the memory that it takes.
        private var bytes = 0
        /// Of segments that have come since that was counted.
        private var uncounted = 0
        /// Those that the file has, the bytes of each, and their sum.
        private var segments: Range<UInt64> = 1..<1
        private var (sizes, fileBytes) = ([Int](), 0)
        /// No row of an earlier segment waits.
        private var firstNeeded: UInt64 = 1
        /// The last segment with a row of each family.
        private var lastSegments: [FamilyID: UInt64] = [:]
        /// Where the next slice begins.
        private var sweep = (family: FamilyID(0), key: [UInt8]())
        /// Bytes of rows that are to be placed before the next segment, and how many have come since the last slice.
        private var (owed, come) = (0, 0)

        init(_ shape: JournalShape) { self.shape = shape }

        /// That of a file which has just been opened, and has the journal's family.
        init(_ shape: JournalShape, in view: any ReadView) throws(EngineError) {
            self.shape = shape
            let bounds = try JournalSegment.read(in: view) { (serial, segment) throws(EngineError) in
                if segments.isEmpty { segments = serial..<serial }
                guard serial == segments.upperBound else { throw .corruption(place: "the journal lacks a segment") }
                try take(segment)
            }
            // Directories of format 3 don't say which there are, and have one at most.
            guard bounds.map({ $0 == JournalSegment.bounds(segments) }) ?? (segments.count <= 1) else {
                throw .corruption(place: "the journal lacks a segment")
            }
            shed()
        }

        /// The file has nothing of it.
        var isEmpty: Bool { segments.isEmpty }

        /// Whoever opens the file may find rows of the family here, also such as have been placed.
        func mentions(_ family: FamilyID) -> Bool { lastSegments[family] ?? 0 >= segments.lowerBound }

        private var freeBytes: UInt64 { shape.freeBytes?() ?? .max }

        /// On a disk that gets full rows bypass the journal, unless `mustSlice` holds: they would need space later.
        var takesRows: Bool { freeBytes >= 256 << 20 }

        /// The rows that one transaction may place in a quarter of the free space, if each one rewrites two pages.
        private var placedRowsMax: Int { max(256, Int(freeBytes / (32 << 10))) }

        /// Whether small rows must be placed in slices, because the pages that they rewrite might not fit on the disk.
        func mustSlice(rows count: Int, bytes: Int) -> Bool {
            count > 256 && bytes <= min(count << 11, 24 << 20) && fileBytes <= shape.waitingBytes / 2
                && !takesRows && count > placedRowsMax
        }

        /// The last of a disk is left for votes, deletions and drops.
        var mayBePlacedAtOnce: Bool { !isEmpty && freeBytes >= 8 << 20 }

        // MARK: - Growing

        /// Adds its pieces to the batch.
        ///
        /// - Parameter sweeps: and, with rows, what earlier segments have left to place: the memory is bounded by that.
        mutating func append(_ segment: JournalSegment, sweeps: Bool, by batch: inout WriteBatch) {
            segment.write(as: segments.upperBound, pieceBytes: shape.pieceBytes, by: &batch)
            do throws(EngineError) { try take(segment) } catch { invariant(false, "a new segment: \(error)") }
            JournalSegment.note(segments, by: &batch)
            let size = Self.size(of: segment)
            if sweeps, segment.hasRows, owed >= shape.sliceBytesMin {
                place(bytes: min(owed, 4 * max(size, shape.sliceBytesMin)), by: &batch)
            }
            come = segment.hasRows ? 0 : come + size
            if segment.hasRows { (bytes, uncounted) = (bytes + size, uncounted + size) }
            if uncounted >= shape.waitingBytes / 32 { shed() }
            owed = min(owed + size * pace / shape.waitingBytes, shape.waitingBytes)
        }

        /// By `waitingBytes`: how much is placed of what comes. The more waits the more, and never so little that a few rows keep many
        /// segments. Keys that ascend would be ahead of the sweep for ever, so a long journal makes it faster than they are.
        private var pace: Int { max(bytes, shape.waitingBytes / 8, fileBytes - 2 * shape.waitingBytes) }

        /// Each takes a page at least.
        private static func size(of segment: JournalSegment) -> Int { max(segment.byteCount, 4_096) }

        /// The only way in, for what is written as for what is found.
        private mutating func take(_ segment: JournalSegment) throws(EngineError) {
            let serial = segments.upperBound
            segments = segments.lowerBound..<serial + 1
            sizes.append(Self.size(of: segment))
            fileBytes += Self.size(of: segment)
            var run: (family: FamilyID, bytes: [UInt8], sizes: [(key: Int, value: Int?)]) = (Self.family, [], [])
            func endRun() {
                guard !run.sizes.isEmpty else { return }
                rows[run.family, default: RowOverlay()].add(run.bytes, sizes: run.sizes, tag: serial)
                lastSegments[run.family] = serial
                run.bytes.removeAll(keepingCapacity: true)
                run.sizes.removeAll(keepingCapacity: true)
            }
            try segment.forEach { family, record in
                if family != run.family || run.bytes.count >= Self.chunkBytes { endRun() }
                switch record {
                case .row(let key, let value):
                    run.family = family
                    run.bytes += key
                    if let value { run.bytes += value }
                    run.sizes.append((key.count, value?.count))
                case .overruled(let lower, let upper):
                    endRun()
                    rows[family]?.forget(from: lower, to: upper)
                    if rows[family]?.isEmpty == true { rows[family] = nil }
                    if lower.isEmpty, upper == nil { lastSegments[family] = nil }
                }
            }
            endRun()
        }

        /// Gives up the bytes of rows that have been placed or replaced, and finds which segments are still needed.
        private mutating func shed() {
            (bytes, uncounted, firstNeeded) = (0, 0, segments.upperBound)
            for index in rows.indices {
                rows.values[index].shed()
                bytes += rows.values[index].bytes
                firstNeeded = min(firstNeeded, rows.values[index].firstTag ?? .max)
            }
        }

        // MARK: - Shrinking

        /// So many bytes of rows have come that may end up here.
        mutating func note(come more: Int) { if owed > 0 { come += more } }

        private var dueBytes: Int {
            let due = min(owed, come + come / 4)
            return due >= shape.sliceBytesMin ? due : 0
        }

        var isSliceDue: Bool { !isEmpty && (dueBytes > 0 || rows.isEmpty || firstNeeded > segments.lowerBound) }

        /// In step with the rows that come, so that nobody waits for much.
        mutating func placeDue(by batch: inout WriteBatch) { place(bytes: dueBytes, by: &batch) }

        /// For whoever wants to see the end, a few milliseconds at a time. Each row may need a free page, so there are 256 at most.
        mutating func placeMore(by batch: inout WriteBatch) {
            place(bytes: 256 << 10, rowBytesMin: 1 << 10, segmentsMax: 64, by: &batch)
        }

        /// Adds to the batch the next rows of the sweep, and the deletion of segments that are done with.
        private mutating func place(
            bytes due: Int, rowBytesMin: Int = 1, segmentsMax: UInt64 = deletedSegmentsMax, by batch: inout WriteBatch
        ) {
            var left = due
            if left > 0 { come = 0 }
            let rowBytesMin = due == 0 || takesRows ? rowBytesMin : max(rowBytesMin, due / placedRowsMax)
            while left > 0, !rows.isEmpty {
                let placed = placeRun(bytes: left, rowBytesMin: rowBytesMin, by: &batch)
                (left, owed) = (left - placed, max(0, owed - placed))
            }
            if rows.isEmpty { (bytes, owed, firstNeeded) = (0, 0, segments.upperBound) }
            let first = min(firstNeeded, segments.lowerBound + segmentsMax)
            guard first > segments.lowerBound else { return }
            JournalSegment.delete(segments.lowerBound..<first, by: &batch)
            for _ in segments.lowerBound..<first { fileBytes -= sizes.removeFirst() }
            segments = first..<segments.upperBound
            JournalSegment.note(segments, by: &batch)
            lastSegments = lastSegments.filter { $0.value >= first }
        }

        /// Rows of one family, until they have so many bytes.
        private mutating func placeRun(bytes: Int, rowBytesMin: Int, by batch: inout WriteBatch) -> Int {
            guard let family = rows.keys.lazy.filter({ [sweep] in $0 >= sweep.family }).min(),
                var waiting = rows.removeValue(forKey: family)
            else {
                sweep = (FamilyID(0), [])
                shed()
                return 0
            }
            let first = waiting.lowerBound(family == sweep.family ? sweep.key : [])
            var (next, placed) = (first, 0)
            while placed < bytes, waiting.holds(next) {
                waiting.show(next) { key, value in
                    if let value { batch.put(family, key: key, value: value) } else { batch.delete(family, key: key) }
                    placed += max(rowBytesMin, key.count + (value?.count ?? 0))
                }
                next = waiting.position(after: next)
            }
            sweep =
                waiting.holds(next)
                ? (family, waiting.show(next) { key, _ in Array(key) }) : (FamilyID(family.rawValue + 1), [])
            waiting.forget(from: first, to: next)
            if !waiting.isEmpty { rows[family] = waiting }
            return placed
        }
    }
#endif
