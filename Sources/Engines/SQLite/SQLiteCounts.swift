#if SQLite
    internal import Synchronization

    /// Caches each family's size estimate until a twentieth of its rows may have changed.
    package final class SQLiteCounts: Sendable {
        package init() {}

        private struct Entry {
            /// Operations so far.
            var written: UInt64 = 0
            /// The last count, and how many operations it had seen; `nil`: nothing that could serve.
            var counted: (statistics: FamilyStatistics, written: UInt64)?
        }

        private static let tolerance: UInt64 = 20
        private let entries = Mutex<[FamilyID: Entry]>([:])

        /// What a transaction does to the file, by runs of operations on one family.
        package struct Changes {
            fileprivate var runs: [(family: FamilyID, count: UInt64, isCleared: Bool)] = []

            package init() {}

            package mutating func add(_ family: FamilyID, count: Int = 1, isRange: Bool = false) {
                if runs.last?.family != family { runs.append((family, 0, false)) }
                runs[runs.count - 1].count += UInt64(count)
                if isRange { runs[runs.count - 1].isCleared = true }
            }
        }

        package func note(_ changes: Changes) {
            entries.withLock { entries in
                for (family, count, isCleared) in changes.runs {
                    entries[family, default: Entry()].written += count
                    if isCleared { entries[family]?.counted = nil }
                }
            }
        }

        package func forget(_ family: FamilyID) { entries.withLock { _ = $0.removeValue(forKey: family) } }

        /// The last count if it will do, or what `count` says.
        package func statistics(
            of family: FamilyID, _ count: () throws(EngineError) -> FamilyStatistics
        ) throws(EngineError) -> FamilyStatistics {
            let entry = entries.withLock { $0[family] ?? Entry() }
            if let (statistics, seen) = entry.counted, entry.written - seen <= statistics.keys / Self.tolerance {
                return statistics
            }
            let counted = try count()
            // What is written meanwhile may be in the count or not, and counts as written since. Of a family that was dropped
            // meanwhile nothing is kept.
            entries.withLock { entries in
                let now = entries[family] ?? Entry()
                if now.written >= entry.written {
                    entries[family] = Entry(written: now.written, counted: (counted, entry.written))
                }
            }
            return counted
        }
    }
#endif
