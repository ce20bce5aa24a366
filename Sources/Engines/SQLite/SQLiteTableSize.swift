#if SQLite
    internal import FlotillaCSQLite

    /// Estimates a table's rows and bytes from a fixed number of samples. SQLite can count only by reading the whole table.
    struct SQLiteTableSize {
        private static let samples: Int = 16
        private static let sampleRows: Int64 = 8
        private static let smallRangeRows: Int64 = 2_048

        private let connection: SQLiteConnection
        private let table: String
        private let ascending: OpaquePointer
        private let descending: OpaquePointer

        /// Returns `nil` for the `WITHOUT ROWID` tables of early directories, which cannot be sampled.
        static func estimate(_ table: String, _ connection: SQLiteConnection) throws(EngineError) -> FamilyStatistics? {
            guard try !SQLiteEngine.isWithoutRowID(table, connection) else { return nil }
            let query: String =
                "SELECT rowid, length(k) + length(v) FROM \(table) WHERE rowid BETWEEN ?1 AND ?2 ORDER BY rowid"
            let ascending: OpaquePointer = try connection.prepare(query)
            defer { sqlite3_finalize(ascending) }
            let descending: OpaquePointer = try connection.prepare(query + " DESC")
            defer { sqlite3_finalize(descending) }
            let size: (rows: Double, bytes: Double) = try SQLiteTableSize(
                connection: connection, table: table, ascending: ascending, descending: descending
            ).estimate(0...(1 << 62), samples: samples)
            let fileBytes: Double = Double(try connection.usedBytes())
            return FamilyStatistics(
                keys: UInt64(min(size.rows.rounded(), fileBytes)), bytes: UInt64(min(size.bytes, fileBytes)))
        }

        /// Bisects the row IDs. Trimming each half to its rows removes the gaps that bulk deletes leave.
        private func estimate(_ ids: ClosedRange<Int64>, samples: Int) throws(EngineError) -> (
            rows: Double, bytes: Double
        ) {
            guard let first = try read(ascending, ids, limit: 1).last,
                let last = try read(descending, first...ids.upperBound, limit: 1).last
            else { return (0, 0) }
            let isShort: Bool = last - first < Self.sampleRows
            let middle: Int64 = isShort ? first : first + (last - first) / 2
            // With all samples, a status would read a tenth of a small table.
            let isFineEnough = samples <= Self.samples / 4 && last - first < Self.smallRangeRows
            if samples > 1, !isShort, !isFineEnough {
                let low: (rows: Double, bytes: Double) = try estimate(first...middle, samples: samples / 2)
                let high: (rows: Double, bytes: Double) = try estimate((middle + 1)...last, samples: samples / 2)
                return (low.rows + high.rows, low.bytes + high.bytes)
            }
            let sample: (rows: Int64, bytes: Int64, last: Int64?) = try read(
                ascending, middle...last, limit: Self.sampleRows)
            let scale: Double = Double(last - first + 1) / Double((sample.last ?? last) - middle + 1)
            return (Double(sample.rows) * scale, Double(sample.bytes) * scale)
        }

        private func read(_ statement: OpaquePointer, _ ids: ClosedRange<Int64>, limit: Int64) throws(EngineError) -> (
            rows: Int64, bytes: Int64, last: Int64?
        ) {
            defer { sqlite3_reset(statement) }
            sqlite3_bind_int64(statement, 1, ids.lowerBound)
            sqlite3_bind_int64(statement, 2, ids.upperBound)
            var found: (rows: Int64, bytes: Int64, last: Int64?) = (0, 0, nil)
            while found.rows < limit {
                let code: Int32 = sqlite3_step(statement)
                try connection.check(code, "sampling \(table)")
                guard code == SQLITE_ROW else { break }
                let id: Int64 = sqlite3_column_int64(statement, 0)
                guard ids.contains(id) else { throw .corruption(place: "table \(table): row IDs are out of order") }
                found = (found.rows + 1, found.bytes + sqlite3_column_int64(statement, 1), id)
            }
            return found
        }
    }

    extension SQLiteConnection {
        /// The size of the database without its free pages.
        func usedBytes() throws(EngineError) -> UInt64 {
            try UInt64(
                clamping: (integer("PRAGMA page_count") - integer("PRAGMA freelist_count"))
                    * integer("PRAGMA page_size"))
        }
    }
#endif
