#if RocksDB
    internal import FlotillaCRocksDBExtensions

    /// Lists and compacts the table files of one family.
    struct RocksDBLevels {
        struct Table {
            let number: UInt64
            let bytes: UInt64
            let level: Int32
            let hasTombstones: Bool
            let isBeingCompacted: Bool
            private let first: [UInt8]
            private let last: [UInt8]

            fileprivate init(_ table: flotilla_table) {
                (number, bytes, level) = (table.number, table.bytes, table.level)
                (hasTombstones, isBeingCompacted) = (table.has_tombstones, table.is_being_compacted)
                first = Array(UnsafeRawBufferPointer(start: table.first.bytes, count: table.first.count))
                last = Array(UnsafeRawBufferPointer(start: table.last.bytes, count: table.last.count))
            }

            func overlaps(from lower: Table, through upper: Table) -> Bool {
                compareKeys(first, upper.last) <= 0 && compareKeys(lower.first, last) <= 0
            }
        }

        private struct Supervisor {
            let check: (UInt64) throws(EngineError) -> Void
            var failure: EngineError?

            mutating func mayContinue(after bytes: UInt64) -> Bool {
                do { try check(bytes) } catch { failure = error }
                return failure == nil
            }
        }

        let database: RocksDatabase
        let family: RocksFamily

        /// Ordered by level. Level 0 starts with its newest table, and the others are in key order.
        var tables: [Table] {
            var tables = [Table]()
            withUnsafeMutablePointer(to: &tables) { tables in
                flotilla_list_tables(database.raw, family.raw, tables) { tables, table in
                    tables?.assumingMemoryBound(to: [Table].self).pointee.append(Table(table))
                }
            }
            return tables
        }

        /// - Parameter rewritesLastLevel: without it, a table can reach the last level with its tombstones.
        func compact(_ range: RocksDBTombstones.KeyRange, rewritesLastLevel: Bool) throws(EngineError) {
            try rocksCall("\(database.space.path): compaction") { error in
                range.lower.withUnsafeBytes { lower in
                    (range.upper ?? []).withUnsafeBytes { upper in
                        flotilla_compact_range(
                            database.raw, family.raw, flotilla_key(bytes: lower.chars, count: lower.count),
                            flotilla_key(bytes: upper.chars, count: upper.count), rewritesLastLevel, error)
                    }
                }
            }
        }

        /// See `flotilla_compact_tables`. Each new table must leave enough disk space to flush the memtables.
        ///
        /// - Parameter check: receives the bytes written so far before each new table. An error discards the output.
        func compact(
            _ tables: [Table], into level: Int32, tableBytes: UInt64,
            check: @escaping (UInt64) throws(EngineError) -> Void
        ) throws(EngineError) {
            var supervisor = Supervisor { (written) throws(EngineError) in
                try check(written)
                try database.space.require(tableBytes + flotilla_memtable_bytes(database.raw))
            }
            do throws(EngineError) {
                try rocksCall("\(database.space.path): compaction") { error in
                    withUnsafeMutablePointer(to: &supervisor) { supervisor in
                        let step = flotilla_compaction_step(level: level, table_bytes: tableBytes, context: supervisor)
                        {
                            $0?.assumingMemoryBound(to: Supervisor.self).pointee.mayContinue(after: $1) ?? false
                        }
                        flotilla_compact_tables(
                            database.raw, family.raw, tables.map(\.number), tables.count, step, error)
                    }
                }
            } catch {
                throw supervisor.failure ?? error
            }
        }

        /// Without background compactions, RocksDB does not throttle writes for this family either.
        func setBackgroundCompactions(enabled: Bool) {
            flotilla_set_background_compactions(database.raw, family.raw, enabled)
        }
    }

    extension Sequence<RocksDBLevels.Table> {
        var bytes: UInt64 { reduce(0) { $0 + $1.bytes } }
    }
#endif
