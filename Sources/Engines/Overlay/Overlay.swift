#if LMDB || SQLite
    /// What has been written and is not in its places in the engine's file yet, for engines whose file takes a sync, or many random
    /// pages, with each transaction. Snapshots read it through an `OverlayView`.
    ///
    /// Fresh rows become durable all together, in one transaction, so that a crash leaves a prefix of what was written. A few go to their
    /// places then, many into the `Journal`. The overlay decides what each transaction writes (`Step`); the engine carries it out.
    package struct Overlay: Sendable {
        /// What becomes of a batch.
        enum Course {
            /// It waits here.
            case wait
            /// What waits is made durable first; then the batch waits here.
            case flushAndWait
            /// What may not lag is written, and the rest waits here (`logging`).
            case logAndWait
            /// It is made durable together with what waits (`writing`).
            case write
        }

        /// What one transaction writes; by itself nothing.
        struct Step {
            fileprivate var placed: [(family: FamilyID, rows: RowOverlay)] = []
            fileprivate var batch = WriteBatch()
            /// Otherwise without the rows that may lag.
            fileprivate var isWhole = false
            /// Its pieces, and a slice of its sweep.
            fileprivate var ofJournal = WriteBatch()
            fileprivate var journal: Journal?
            /// For whoever sees the transaction; `nil`: the overlay that there is will do.
            fileprivate(set) var after: Overlay?

            var needsJournal: Bool { !ofJournal.isEmpty }

            /// Shows the operations with their key, or lower bound, and their value, or upper bound.
            @inline(__always)
            func forEach(
                _ body: (WriteBatch.Kind, FamilyID, UnsafeRawBufferPointer, UnsafeRawBufferPointer) throws(EngineError)
                    -> Void
            ) throws(EngineError) {
                for (family, rows) in placed {
                    try rows.forEach { (key, value) throws(EngineError) in
                        try body(value == nil ? .delete : .put, family, key, value ?? .noValue)
                    }
                }
                try batch.forEachOperation { (operation, key, value) throws(EngineError) in
                    if isWhole || !operation.mayWait { try body(operation.kind, operation.family, key, value) }
                }
                try ofJournal.forEachOperation { (operation, key, value) throws(EngineError) in
                    try body(operation.kind, operation.family, key, value)
                }
            }
        }

        /// With a buffered batch no more than this is fresh.
        static let bytesMax = 8 << 20
        /// With a logged one no more than this: whoever syncs the next waits until all of it is in the file.
        static let laggingBytesMax = 2 << 20
        /// Fewer rows are in their places in a few milliseconds.
        private static let journalRowsMin = 512
        /// Rows that take no more than this, with the log beside them, share their pages: fewer of them are worth a journal.
        private static let smallRowBytes = 2 << 10
        private static let smallRowsMin = 128

        /// What isn't durable.
        private var fresh: [FamilyID: RowOverlay] = [:]
        /// About the memory that it takes.
        private var bytes = 0
        private var journal: Journal
        var compactor: OverlayCompactor?

        /// Of a file without a journal.
        package init(_ shape: JournalShape) { journal = Journal(shape) }

        /// Of a file which has just been opened, and has the family of a journal.
        init(_ shape: JournalShape, in view: any ReadView) throws(EngineError) {
            journal = try Journal(shape, in: view)
        }

        var isDurable: Bool { fresh.isEmpty }
        var hasJournal: Bool { !journal.isEmpty }
        var isEmpty: Bool { isDurable && !hasJournal }

        /// Rows can't be written into the family without a look at the overlay.
        func concerns(_ family: FamilyID) -> Bool { fresh[family] != nil || journal.mentions(family) }

        package var view: OverlayView {
            isEmpty ? .empty : OverlayView(fresh: fresh, journaled: journal.rows, compactor: compactor)
        }

        // MARK: - Deciding

        func course(of batch: WriteBatch, _ durability: Durability) -> Course {
            // What a range deletes in the file isn't known here.
            guard batch.isPointwise else { return .write }
            let more = batch.waitingBytes(durability)
            switch durability {
            case .synced: return .write
            case .buffered:
                if more > Self.bytesMax { return .write }
                return bytes + more > Self.bytesMax && bytes > 0 ? .flushAndWait : .wait
            case .logged: return bytes + more > Self.laggingBytesMax || coversLogged(batch) ? .write : .logAndWait
            }
        }

        /// What is logged must not lie in the file under an older row, here or in the journal.
        private func coversLogged(_ batch: WriteBatch) -> Bool {
            var (covers, clear) = (false, FamilyID?.none)
            batch.forEachOperation { (operation, key, _) throws(Never) in
                guard !covers, !operation.mayLag, operation.family != clear else { return }
                if !concerns(operation.family) { clear = operation.family }
                covers = journal.mentions(operation.family) || fresh[operation.family]?.holds(key: key) == true
            }
            return covers
        }

        /// For the course `logAndWait`.
        ///
        /// - Parameter sweeps: with a slice of the journal, if one is due. It needs free pages that the batch doesn't.
        func logging(_ batch: WriteBatch, sweeps: Bool) -> Step {
            var step = Step(batch: batch)
            if sweeps, journal.isSliceDue {
                step.journal = journal
                step.journal?.placeDue(by: &step.ofJournal)
            }
            return step
        }

        /// For the course `write`.
        func writing(_ batch: WriteBatch, sweeps: Bool) -> Step { settling(batch, releasing: nil, sweeps: sweeps) }

        /// Runs a transaction with a slice of the journal and, if there is no room for that, without.
        static func sweepingIfThereIsRoom(_ commit: (_ sweeps: Bool) throws(EngineError) -> Void) throws(EngineError) {
            do throws(EngineError) { try commit(true) } catch {
                guard case .noSpace = error else { throw error }
                try commit(false)
            }
        }

        /// Places the journal, for the room that its deletions give back, and for other programs, which know nothing of it. Without
        /// room for that, or beside somebody who writes on, it stays; nothing is lost.
        ///
        /// - Parameter slice: commits `sweeping`; false: there was none.
        static func sweepToTheEnd(_ slice: () throws(EngineError) -> Bool) throws(EngineError) {
            do throws(EngineError) { for _ in 0..<10_000 where try !slice() { return } } catch {
                guard error.isForWantOfRoom else { throw error }
            }
        }

        /// Makes what is fresh durable, with as few pages as it can: there may be little room.
        func flushing() -> Step { writing(WriteBatch(), sweeps: false) }

        /// The same, and the family's rows are in their places: it is no concern of the overlay any more.
        func flushing(placing family: FamilyID) -> Step {
            var step = flushing(dropping: family)
            let (newer, older) = view.layers(of: family)
            step.placed += [(family, older), (family, newer)]
            return step
        }

        /// The same, without the rows of a family that goes in the same transaction.
        func flushing(dropping family: FamilyID) -> Step { settling(WriteBatch(), releasing: family, sweeps: false) }

        /// A slice of the journal, after some of which there is none; `nil`: then, or for want of room.
        func sweeping() -> Step? {
            guard journal.mayBePlacedAtOnce else { return nil }
            var step = Step(journal: journal)
            step.journal?.placeMore(by: &step.ofJournal)
            return step
        }

        private func settling(_ batch: WriteBatch, releasing released: FamilyID?, sweeps: Bool) -> Step {
            var (rows, segment, after) = (fresh, JournalSegment(), self)
            if let released {
                rows[released] = nil
                if journal.mentions(released) { segment.overrule(.deleteToEnd, released, .noValue, .noValue) }
            }
            let count = rows.values.reduce(batch.operations.count { $0.mayWait }) { $0 + $1.count }
            let mustSlice = journal.mustSlice(rows: count, bytes: bytes + batch.byteCount)
            // The rows of a large batch don't wait.
            let isSmall = mustSlice || bytes + batch.byteCount <= 2 * Self.laggingBytesMax
            let journals = mustSlice || isWorthJournal(rows, with: isSmall ? batch : WriteBatch()) && journal.takesRows
            var step = Step(batch: batch, isWhole: !(journals && isSmall))
            if journals {
                Self.add(batch, to: &rows) { !step.isWhole && $0.mayWait }
            } else {
                step.placed = rows.map { ($0.key, $0.value) }
            }
            if hasJournal {
                try? step.forEach { kind, family, key, value in
                    if journal.mentions(family) { segment.overrule(kind, family, key, value) }
                }
            }
            if journals {
                for family in rows.keys.sorted() { if let rows = rows[family] { segment.add(rows, of: family) } }
            }
            (after.fresh, after.bytes) = ([:], 0)
            if segment.byteCount > 0 { after.journal.append(segment, sweeps: sweeps, by: &step.ofJournal) }
            if sweeps, after.journal.isSliceDue { after.journal.placeDue(by: &step.ofJournal) }
            step.after = after
            return step
        }

        private func isWorthJournal(_ rows: [FamilyID: RowOverlay], with batch: WriteBatch) -> Bool {
            guard bytes <= 2 * Self.laggingBytesMax else { return false }
            let count = rows.values.reduce(batch.operations.count { $0.mayWait }) { $0 + $1.count }
            return count >= Self.journalRowsMin
                || count >= (journal.rows.isEmpty ? Self.smallRowsMin : 1)
                    && bytes + batch.byteCount <= count * Self.smallRowBytes
        }

        // MARK: - Changing

        /// The file has the step.
        mutating func took(_ step: Step) {
            if let after = step.after { return self = after }
            if let swept = step.journal { journal = swept }
            add(step.batch, .logged)
        }

        /// Takes in a batch, or of a logged one the operations that may lag.
        package mutating func add(_ batch: WriteBatch, _ durability: Durability) {
            precondition(batch.isPointwise, "range deletes don't wait in the overlay")
            let come = Self.add(batch, to: &fresh) { durability != .logged || $0.mayLag }
            journal.note(come: come)
            bytes += batch.waitingBytes(durability)
        }

        /// - Parameter waits: if not, it is written in the file, and newer than the rows that there are.
        /// - Returns: Bytes of those that wait.
        @discardableResult @inline(__always)
        private static func add(
            _ batch: WriteBatch, to families: inout [FamilyID: RowOverlay],
            waits: (WriteBatch.Operation) -> Bool
        ) -> Int {
            guard !families.isEmpty || batch.operations.contains(where: waits) else { return 0 }
            var (bytes, absent) = (0, FamilyID?.none)
            batch.forEachOperation { (operation, key, value) throws(Never) in
                if waits(operation) {
                    families[operation.family, default: RowOverlay()].set(key, operation.kind == .put ? value : nil)
                    (bytes, absent) = (bytes + key.count + value.count, nil)
                } else if operation.family != absent {
                    guard let index = families.index(forKey: operation.family) else { return absent = operation.family }
                    let upper: [UInt8]? =
                        switch operation.kind {
                        case .put, .delete: key + [0]
                        case .deleteRange: Array(value)
                        case .deleteToEnd: nil
                        }
                    families.values[index].forget(from: Array(key), to: upper)
                    if families.values[index].isEmpty { families.remove(at: index) }
                }
            }
            return bytes
        }
    }
#endif
