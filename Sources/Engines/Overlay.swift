#if LMDB || SQLite
    /// What has been written and is not in the engine's file yet, for engines whose file takes a sync, or many random
    /// pages, with each transaction. Every snapshot has a copy and sees it over what the file holds.
    ///
    /// It becomes durable as a whole, in one transaction, so that a crash leaves all of it or nothing: a prefix of what was
    /// written in either case. A few rows go to their places at once, many into a `Journal` first.
    package struct Overlay: Sendable {
        /// What becomes of a batch.
        enum Course {
            /// It waits here.
            case wait
            /// What waits is written first; then the batch waits here.
            case flushAndWait
            /// What may not lag is written, and the rest waits here.
            case logAndWait
            /// What waits is written, and then the batch, or both together.
            case write
            /// What waits and what may lag go into a journal, and the rest is written with it (`journaling`).
            case journal
        }

        /// A slice of the journal, to be written with a log.
        struct Slice {
            var rows = WriteBatch()
            fileprivate var journal: Journal?
        }

        /// With a buffered batch no more than this waits.
        static let bytesMax = 8 << 20
        /// With a logged one no more than this: whoever syncs the next waits until all of it is in the file.
        static let laggingBytesMax = 2 << 20
        /// Fewer rows are in their places in a few milliseconds.
        private static let journalRowsMin = 512

        /// All that the file may lack.
        private var families: [FamilyID: RowOverlay] = [:]
        /// About the memory that it takes, without what is in the journal.
        private var bytes = 0
        /// With the rows that have come since, and the memory that its own take.
        private var journaled: (journal: Journal, since: [FamilyID: RowOverlay], bytes: Int)?

        package init() {}

        /// That of a file which has just been opened, and has the family of a journal.
        init(journaledIn view: any ReadView) throws(EngineError) {
            guard let (rows, journal) = try Journal.read(in: view) else { return }
            add(rows, .buffered)
            (journaled, bytes) = ((journal(families), [:], bytes), 0)
        }

        var isEmpty: Bool { families.isEmpty && journaled == nil }
        /// A view of the file that has this key, in the journal's family, belongs to this overlay or a later one.
        var journalKey: [UInt8]? { journaled?.journal.firstKey }
        subscript(family: FamilyID) -> RowOverlay? { families[family] }

        package func find(_ family: FamilyID, _ key: [UInt8]) -> RowOverlay.Found {
            guard !families.isEmpty, let rows = families[family] else { return .absent }
            return rows.find(key)
        }

        func course(of batch: WriteBatch, _ durability: Durability) -> Course {
            let course = directCourse(of: batch, durability)
            return course == .write && durability != .synced && isWorthJournal(batch) ? .journal : course
        }

        private func directCourse(of batch: WriteBatch, _ durability: Durability) -> Course {
            // What a range deletes in the file isn't known here.
            guard durability != .synced, batch.isPointwise else { return .write }
            let more = batch.waitingBytes(durability)
            switch durability {
            case .synced: return .write
            case .buffered:
                if more > Self.bytesMax { return .write }
                return bytes + more > Self.bytesMax && bytes > 0 ? .flushAndWait : .wait
            case .logged:
                // What is logged must not lie in the file under an older row that waits.
                return bytes + more > Self.laggingBytesMax || holdsLogged(batch) ? .write : .logAndWait
            }
        }

        private func holdsLogged(_ batch: WriteBatch) -> Bool {
            guard !families.isEmpty else { return false }
            var holds = false
            batch.forEachOperation { (operation, key, _) throws(Never) in
                if !holds, !operation.mayLag, let rows = families[operation.family] { holds = rows.holds(key: key) }
            }
            return holds
        }

        /// Many rows wait, and nothing that would be written beside their journal touches one of them.
        private func isWorthJournal(_ batch: WriteBatch) -> Bool {
            let rows = (journaled?.since ?? families).values.reduce(0) { $0 + $1.count }
            guard rows >= Self.journalRowsMin, bytes + batch.byteCount <= 2 * Self.laggingBytesMax, !holdsLogged(batch)
            else { return false }
            let cut = Set(batch.operations.lazy.filter { !$0.isPointwise }.map(\.family))
            return cut.allSatisfy { families[$0] == nil }
                && !batch.operations.contains { $0.isPointwise && $0.mayLag && cut.contains($0.family) }
        }

        /// For the course `journal`: what is to be written, in one transaction, and the overlay from then on.
        func journaling(_ batch: WriteBatch) -> (rows: WriteBatch, after: Overlay) {
            var (rows, after) = (WriteBatch(), Overlay())
            var earlier = journaled?.journal
            earlier?.place(part: 1, by: &rows)
            batch.forEachOperation { (operation, key, value) throws(Never) in
                if !operation.mayLag || !operation.isPointwise {
                    rows.add(operation.kind, operation.family, key, value)
                }
            }
            after.families = journaled?.since ?? families
            Self.add(batch, .logged, kept: batch.keepableBytes, to: &after.families)
            let journal = Journal(after.families, serial: (earlier?.serial ?? 0) &+ 1, writtenBy: &rows)
            after.journaled = (journal, [:], bytes + batch.waitingBytes(.logged))
            return (rows, after)
        }

        /// For the course `logAndWait`. The journal is in its places before as much has come again, when the next one is due.
        func slice(beside batch: WriteBatch) -> Slice {
            guard let journaled else { return Slice() }
            var slice = Slice(journal: journaled.journal)
            let come = Double(bytes + batch.waitingBytes(.logged)) / Double(max(1, journaled.bytes))
            slice.journal?.place(part: come * 1.25, by: &slice.rows)
            return slice
        }

        /// The least of the journal that is worth a transaction; `nil`: there is none.
        var smallSlice: Slice? {
            guard let journaled else { return nil }
            var slice = Slice(journal: journaled.journal)
            slice.journal?.place(part: 0, by: &slice.rows)
            return slice
        }

        /// The file has the slice.
        mutating func placed(_ slice: Slice) {
            guard let journal = slice.journal, let since = journaled?.since else { return }
            if journal.isOver { (families, journaled) = (since, nil) } else { journaled?.journal = journal }
        }

        /// Takes in a batch, or of a logged one the operations that may lag.
        package mutating func add(_ batch: WriteBatch, _ durability: Durability) {
            precondition(batch.isPointwise, "range deletes don't wait in the overlay")
            let kept = batch.keepableBytes
            Self.add(batch, durability, kept: kept, to: &families)
            if var taken = journaled.take() {
                Self.add(batch, durability, kept: kept, to: &taken.since)
                journaled = taken
            }
            bytes += batch.waitingBytes(durability)
        }

        private static func add(
            _ batch: WriteBatch, _ durability: Durability, kept: [UInt8], to families: inout [FamilyID: RowOverlay]
        ) {
            // A family's rows are taken out while a run of its operations goes in, not looked up for each.
            var current: (family: FamilyID, rows: RowOverlay)?
            var held: Set<FamilyID> = []
            for operation in batch.operations where operation.isPointwise {
                if durability == .logged, !operation.mayLag {
                    // Written in the file, and newer than what the batch itself may have put before.
                    if current?.family == operation.family {
                        current?.rows.forget(kept, operation)
                    } else {
                        families[operation.family]?.forget(kept, operation)
                    }
                    continue
                }
                if current?.family != operation.family {
                    if let current { families[current.family] = current.rows }
                    var rows = families.removeValue(forKey: operation.family) ?? RowOverlay()
                    if held.insert(operation.family).inserted { rows.hold(kept) }
                    current = (operation.family, rows)
                }
                current?.rows.set(
                    offset: operation.offset, keyCount: operation.keyCount,
                    valueCount: operation.kind == .put ? operation.valueCount : nil)
            }
            if let current { families[current.family] = current.rows }
        }

        mutating func removeAll() { self = Overlay() }

        /// Shows what the file needs to do without this overlay, the end of a journal too; a deleted row has no value.
        package func forEach(
            _ body: (FamilyID, _ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer?) throws(EngineError) ->
                Void
        ) throws(EngineError) {
            var (journal, rest) = (journaled?.journal, WriteBatch())
            journal?.place(part: 1, by: &rest)
            try rest.forEachOperation { (operation, key, value) throws(EngineError) in
                try body(operation.family, key, operation.kind == .put ? value : nil)
            }
            for (family, rows) in journaled?.since ?? families {
                try rows.forEach { (key, value) throws(EngineError) in try body(family, key, value) }
            }
        }
    }
#endif
