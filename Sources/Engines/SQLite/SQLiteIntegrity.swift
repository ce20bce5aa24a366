#if SQLite
    internal import FlotillaCSQLite

    /// Runs SQLite's integrity check. Row checksums cannot reveal a row that a damaged page or index hides.
    enum SQLiteIntegrity {
        /// Checking the whole file also covers the free list, but cannot stop at a deadline.
        private static let wholeFileBytesMax: UInt64 = 128 << 20
        /// About the size of a cell header and an index entry.
        private static let rowOverheadBytes: UInt64 = 48

        /// A larger file is checked table by table, in ascending order. No table is started after the deadline,
        /// or if it would exceed `bytesMax`.
        static func check(_ file: String, until deadline: ContinuousClock.Instant, bytesMax: UInt64) throws(EngineError)
        {
            let connection: SQLiteConnection = try SQLiteConnection(path: file, readOnly: true)
            // The check visits each table twice. Its cache is freed before the engine's caches fill.
            try connection.execute("PRAGMA cell_size_check = ON; PRAGMA cache_size = -24576")
            let families: [UInt64] = try SQLiteEngine.listTables(connection).compactMap { UInt64($0.dropFirst()) }
            // Preparing a statement reveals damaged column names and constraints.
            for family in families { _ = try connection.statement(.put, FamilyID(family)) }
            guard fileBytes(file) ?? 0 > min(wholeFileBytesMax, bytesMax) else {
                return try run("integrity_check(1)", connection, file)
            }
            for family in families.sorted() where ContinuousClock.now < deadline {
                let table: String = SQLiteEngine.table(FamilyID(family))
                if bytesMax != .max {
                    guard let size = try SQLiteTableSize.estimate(table, connection) else { continue }
                    let bytes: UInt64 = size.bytes + size.keys * rowOverheadBytes
                    guard try bytesRead(by: connection) + bytes <= bytesMax else { return }
                }
                try run("integrity_check(\(table))", connection, file)
            }
        }

        private static func bytesRead(by connection: SQLiteConnection) throws(EngineError) -> UInt64 {
            var (pages, peak) = (Int32(0), Int32(0))
            sqlite3_db_status(connection.raw, SQLITE_DBSTATUS_CACHE_MISS, &pages, &peak, 0)
            return try UInt64(clamping: Int64(pages) * connection.integer("PRAGMA page_size"))
        }

        private static func run(_ pragma: String, _ connection: SQLiteConnection, _ file: String) throws(EngineError) {
            let statement: OpaquePointer = try connection.prepare("PRAGMA \(pragma)")
            defer { sqlite3_finalize(statement) }
            try connection.check(sqlite3_step(statement), "integrity check")
            let result: String = String(decoding: SQLiteConnection.column(statement, 0), as: UTF8.self)
            guard result == "ok" else {
                throw .corruption(place: "\(file): \(result.split(separator: "\n").last ?? "")")
            }
        }
    }
#endif
