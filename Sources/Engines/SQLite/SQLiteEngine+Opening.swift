#if SQLite
    internal import FlotillaCSQLite

    /// What is done to a file before the engine works on it.
    extension SQLiteEngine {
        /// What a process left that was killed may be in the system's cache alone, and SQLite shows it as if it were on the
        /// disk: nothing would sync it before the next commit. If it was killed because a sync had failed, another one would
        /// succeed and write nothing, since the system tells of such pages once. So all of the log is written into the file,
        /// as new pages.
        ///
        /// The file itself must never be opened beside SQLite: whoever closes it takes away the locks of the whole process
        /// (POSIX), and the next program that looks into the file would delete the log of a running node.
        static func syncFound(_ writer: SQLiteConnection, _ file: String, _ log: SQLiteLog) throws(EngineError) {
            if fileExists("\(file)-wal") { try syncFile("\(file)-wal") }
            do throws(EngineError) {
                let (frames, moved) = try writer.moveLog()
                // Who reads in it now keeps some of it there: that has been synced.
                if frames == moved { log.willReset() }
            } catch {
                // On a full disk the log stays as it is.
                guard case .noSpace = error else { throw error }
            }
        }

        static func configure(_ writer: SQLiteConnection, isNew: Bool) throws(EngineError) {
            // Before the first table: the page size is fixed with it.
            if isNew { try writer.execute("PRAGMA page_size = \(pageBytes)") }
            try writer.execute("PRAGMA journal_mode = WAL")
            try writer.execute("PRAGMA synchronous = FULL")
            // They would run inside a commit; `SQLiteCheckpointer` makes them beside the commits.
            try writer.execute("PRAGMA wal_autocheckpoint = 0")
            try writer.execute("PRAGMA journal_size_limit = 67108864")
            // Debian turns this on: every deleted byte would be overwritten with zeros.
            try writer.execute("PRAGMA secure_delete = OFF")
            try writer.execute("CREATE TABLE IF NOT EXISTS meta (k TEXT PRIMARY KEY, v INTEGER) WITHOUT ROWID")
        }

        /// The file and its log under other names, so that SQLite makes its -shm file there. A connection that only
        /// reads writes to neither.
        static func linkIntoScratch(_ original: String, at path: String?) throws(EngineError) -> String {
            let scratch: String
            if let path {
                removeTree(path, itself: true)
                try makeDirectories(path, isPassing: true)
                scratch = path
            } else {
                scratch = try makeScratchDirectory()
            }
            do throws(EngineError) {
                for suffix in ["", "-wal"] where fileExists(original + suffix) {
                    try linkOrCopy(original + suffix, to: "\(scratch)/engine.db\(suffix)")
                }
            } catch {
                removeTree(scratch, itself: true)
                throw error
            }
            return scratch
        }

        static func listTables(_ connection: SQLiteConnection) throws(EngineError) -> [String] {
            let statement = try connection.prepare("SELECT name FROM sqlite_schema WHERE type = 'table' ORDER BY name")
            defer { sqlite3_finalize(statement) }
            var names: [String] = []
            while true {
                let code = sqlite3_step(statement)
                try connection.check(code, "listing tables")
                guard code == SQLITE_ROW else { return names }
                names.append(String(cString: sqlite3_column_text(statement, 0)))
            }
        }
    }
#endif
