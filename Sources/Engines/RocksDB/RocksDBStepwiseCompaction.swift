#if RocksDB
    internal import Glibc

    /// Merges a family into its last level, one key range at a time. It needs free space for about one table.
    ///
    /// RocksDB's own range compaction cannot do that: a table in level 0 spans all keys, so it pulls in all of level 1.
    /// Here level 1 is emptied first. Tables from level 0 then enter it, cut at the table boundaries of the level below.
    /// The family's background compactions must be disabled.
    struct RocksDBStepwiseCompaction {
        private typealias Table = RocksDBLevels.Table

        private static let stepBytesRange: ClosedRange<UInt64> = (16 << 20)...(256 << 20)
        /// For a background compaction that is still running.
        private static let waitMax: Duration = .seconds(120)

        private let levels: RocksDBLevels
        private let checkCancellation: () throws(EngineError) -> Void
        private let stepBytes: UInt64
        private let tableBytes: UInt64
        /// The error of a step that did not fit. Later steps still run, because they may free space.
        private var shortage: EngineError?

        init(_ levels: RocksDBLevels, checkCancellation: @escaping () throws(EngineError) -> Void) {
            (self.levels, self.checkCancellation) = (levels, checkCancellation)
            let range = Self.stepBytesRange
            stepBytes = min(max(levels.database.space.budgetBytes / 2, range.lowerBound), range.upperBound)
            // A large family gets larger tables, to limit their number.
            tableBytes = max(stepBytes / 4, min(levels.tables.bytes / 256, range.lowerBound))
        }

        /// - Parameter rewritesAll: also rewrites the tables that have nothing to merge and no tombstones.
        mutating func run(rewritesAll: Bool) throws(EngineError) {
            let initial = try idleTables()
            guard let top = initial.first?.level, var bottom = initial.last?.level else { return }
            if top == 0 || top < bottom {
                bottom = max(bottom, 2)
                try merge(initial.filter { $0.level < bottom }, into: bottom)
            }
            let original = Set(initial.filter { rewritesAll || $0.hasTombstones }.map(\.number))
            for table in tables(in: bottom) where original.contains(table.number) { try compact([table], into: bottom) }
            if let shortage { throw shortage }
        }

        private mutating func merge(_ upper: [Table], into bottom: Int32) throws(EngineError) {
            // Steps gain nothing on range deletions, because tables are cut only between keys.
            if !levels.family.mayHaveRangeDeletions {
                // After a bulk delete, one pass writes little however much it reads.
                if try compact(upper, into: bottom, outputBytesMax: stepBytes) { return }
                shortage = nil
                try drain(into: bottom)
                for batch in batches(upper.filter { $0.level == 0 }.reversed()) {
                    guard try compact(batch, into: 1) else { break }
                    try drain(into: bottom)
                }
                // A table that is too large to move may fit once all tombstones apply to it.
                guard shortage.take() != nil else { return }
            }
            try compact(levels.tables.filter { $0.level < bottom }, into: bottom)
        }

        private func idleTables() throws(EngineError) -> [Table] {
            let deadline = ContinuousClock.now + Self.waitMax
            while .now < deadline {
                let tables = levels.tables
                guard tables.contains(where: \.isBeingCompacted) else { return tables }
                try checkCancellation()
                usleep(20_000)
            }
            throw .busy("\(levels.database.space.path): another compaction is still running")
        }

        private func tables(in level: Int32) -> [Table] { levels.tables.filter { $0.level == level } }

        /// Empties the levels between 0 and `bottom`.
        private mutating func drain(into bottom: Int32) throws(EngineError) {
            for level in 1..<bottom {
                let target = levels.tables.first { $0.level > level }?.level ?? bottom
                let below = tables(in: target)
                for table in tables(in: level) {
                    let overlap = below.filter { $0.overlaps(from: table, through: table) }
                    if overlap.count > 1, overlap.bytes > stepBytes { try compact([table], into: level) }
                }
                for batch in batches(tables(in: level), above: below) { try compact(batch, into: target) }
            }
        }

        /// Runs of tables that fit into one step together with the tables that they overlap.
        private func batches(_ tables: [Table], above below: [Table] = []) -> [[Table]] {
            var batches = [[Table]]()
            for table in tables {
                if let batch = batches.last,
                    (batch + [table] + below.filter { $0.overlaps(from: batch[0], through: table) }).bytes <= stepBytes
                {
                    batches[batches.count - 1].append(table)
                } else {
                    batches.append([table])
                }
            }
            return batches
        }

        /// Returns false, and changes nothing, if the output does not fit.
        @discardableResult
        private mutating func compact(_ tables: [Table], into level: Int32, outputBytesMax: UInt64 = .max)
            throws(EngineError) -> Bool
        {
            do throws(EngineError) {
                try levels.compact(tables, into: level, tableBytes: tableBytes) {
                    [checkCancellation] (written) throws(EngineError) in
                    try checkCancellation()
                    if written >= outputBytesMax { throw .noSpace(place: "one compaction step") }
                }
                return true
            } catch {
                guard case .noSpace = error else { throw error }
                shortage = error
                return false
            }
        }
    }
#endif
