#if SQLite
    internal import FlotillaCSQLite

    /// SQLite's usual files, which give the disk their work bit by bit (decision 0047): every sync waits for what lies before it.
    ///
    /// A checkpoint syncs the database only if it has reached the end of the log, so under steady writing tens of MiB would wait in
    /// the system's cache, and go out at once. And a log that has grown beside a long reader would be cut back in one call.
    enum SQLiteFiles {
        /// Of the VFS, which is registered by then; `nil`: SQLite's default.
        static let name: String? = {
            guard let base else { return nil }
            let name: StaticString = "flotilla"
            let own = UnsafeMutablePointer<sqlite3_vfs>.allocate(capacity: 1)
            own.initialize(to: base.pointee)
            own.pointee.zName = UnsafeRawPointer(name.utf8Start).assumingMemoryBound(to: CChar.self)
            own.pointee.szOsFile = Int32(extraOffset + MemoryLayout<Extra>.stride)
            own.pointee.xOpen = { SQLiteFiles.open($1, $2, $3, $4) }
            return sqlite3_vfs_register(own, 0) == SQLITE_OK ? name.description : nil
        }()

        /// What a log loses at most each time that it begins anew.
        private static let cutBytesMax: Int64 = 16 << 20

        private typealias File = UnsafeMutablePointer<sqlite3_file>

        /// Behind what SQLite has of a file.
        private struct Extra {
            /// First, since the file points at them.
            var methods: sqlite3_io_methods
            let base: sqlite3_io_methods
            /// SQLite keeps it for as long as the file is open.
            let path: UnsafePointer<CChar>?
            var unsyncedBytes = 0
        }

        nonisolated(unsafe) private static let base = sqlite3_vfs_find(nil)
        private static let extraOffset = (Int(base?.pointee.szOsFile ?? 0) + 7) & ~7

        private static func extra(_ file: File) -> UnsafeMutablePointer<Extra> {
            (UnsafeMutableRawPointer(file) + extraOffset).assumingMemoryBound(to: Extra.self)
        }

        private static func open(
            _ path: UnsafePointer<CChar>?, _ file: File?, _ flags: Int32, _ granted: UnsafeMutablePointer<Int32>?
        ) -> Int32 {
            let path = path ?? SQLiteTemporaryFile.current?.name
            let code = base?.pointee.xOpen(base, path, file, flags, granted) ?? SQLITE_CANTOPEN
            guard code == SQLITE_OK, let file, let usual = file.pointee.pMethods?.pointee else { return code }
            var methods = usual
            if flags & SQLITE_OPEN_MAIN_DB != 0 { methods.xWrite = { SQLiteFiles.write($0, $1, $2, at: $3) } }
            if flags & SQLITE_OPEN_WAL != 0 { methods.xTruncate = { SQLiteFiles.cut($0, to: $1) } }
            extra(file).initialize(to: Extra(methods: methods, base: usual, path: path))
            file.pointee.pMethods = UnsafeRawPointer(extra(file)).assumingMemoryBound(to: sqlite3_io_methods.self)
            return code
        }

        /// A sync that fails here has the code of any failed sync.
        private static func write(_ file: File?, _ bytes: UnsafeRawPointer?, _ count: Int32, at offset: Int64) -> Int32
        {
            guard let extra = file.map(extra) else { return SQLITE_MISUSE }
            let code = extra.pointee.base.xWrite(file, bytes, count, offset)
            extra.pointee.unsyncedBytes += Int(count)
            guard code == SQLITE_OK, extra.pointee.unsyncedBytes >= syncedBytesMax else { return code }
            extra.pointee.unsyncedBytes = 0
            return extra.pointee.base.xSync(file, SQLITE_SYNC_NORMAL)
        }

        /// To cut a log to its `journal_size_limit` only saves room: what lies behind its end is of no account.
        private static func cut(_ file: File?, to length: Int64) -> Int32 {
            guard let extra = file.map(extra)?.pointee else { return SQLITE_MISUSE }
            let (usual, free) = (extra.base, extra.path.flatMap { diskFreeBytes(String(cString: $0)) })
            var present: Int64 = 0
            guard length > 0, usual.xFileSize(file, &present) == SQLITE_OK,
                GradualRemoval.mayHold(UInt64(clamping: present), beside: free ?? 0)
            else { return usual.xTruncate(file, length) }
            return usual.xTruncate(file, max(length, present - cutBytesMax))
        }
    }
#endif
