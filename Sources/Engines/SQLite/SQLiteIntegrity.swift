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
            // The check reads pages in sequence, and its cache is not part of --cache-size.
            try connection.execute("PRAGMA cell_size_check = ON; PRAGMA cache_size = -2048")
            let families: [UInt64] = try SQLiteEngine.listTables(connection).compactMap { UInt64($0.dropFirst()) }
            // Preparing a statement reveals damaged column names and constraints.
            for family in families { _ = try connection.statement(.put, FamilyID(family)) }
            guard fileBytes(file) ?? 0 > min(wholeFileBytesMax, bytesMax) else {
                return try run("integrity_check(1)", connection, file)
            }
            var bytesLeft: UInt64 = bytesMax
            for family in families.sorted() where ContinuousClock.now < deadline {
                let table: String = SQLiteEngine.table(FamilyID(family))
                if bytesMax != .max {
                    guard let size = try SQLiteTableSize.estimate(table, connection) else { continue }
                    let bytes: UInt64 = size.bytes + size.keys * rowOverheadBytes
                    guard bytes <= bytesLeft else { return }
                    bytesLeft -= bytes
                }
                try run("integrity_check(\(table))", connection, file)
            }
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
