#if SQLite
    internal import FlotillaCSQLite
    internal import Glibc

    /// The name that `SQLiteFiles` gives to the calling thread's temporary files. SQLite unlinks each as soon as it is
    /// open, so they can share it. SQLite's own setting is global and not thread-safe.
    final class SQLiteTemporaryFile: @unchecked Sendable {
        @TaskLocal static var current: SQLiteTemporaryFile?

        /// Must outlive the files.
        let name: UnsafePointer<CChar>?

        init(in directory: String) {
            let path = "\(directory)/engine.db-temporary"
            // A crash can leave an empty file, and SQLite opens it exclusively.
            unlink(path)
            name = UnsafePointer(sqlite3_create_filename(path, "", "", 0, nil))
        }

        deinit { sqlite3_free_filename(UnsafeMutablePointer(mutating: name)) }
    }
#endif
