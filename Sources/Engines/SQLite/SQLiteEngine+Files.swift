#if SQLite
    internal import Synchronization

    extension SQLiteEngine: InspectableEngine {
        static let pageBytes: Int64 = 4_096
        /// 1 MiB. Reading the page count at every commit would slow small writes.
        private static let framesPerCount: Int32 = 256
        private static let pageHeaderBytes: Int = 8
        /// Typical bytes of a cell's pointer, length, row ID and record header.
        private static let cellBytes: Int = 10

        public var pendingGrowthBytes: UInt64 {
            guard let length = fileBytes(file) else { return 0 }
            return UInt64(clamping: pageCount.load(ordering: .relaxed) * Self.pageBytes - Int64(length))
        }

        /// Renews `pageCount` if the WAL has grown or restarted. A failure leaves that to the next commit.
        func countPages(_ writer: SQLiteConnection, lastAt frames: inout Int32) {
            guard !(1..<Self.framesPerCount).contains(writer.logFrames - frames),
                let count = try? writer.integer("PRAGMA page_count")
            else { return }
            frames = writer.logFrames
            pageCount.store(count, ordering: .relaxed)
        }

        func pages() throws(EngineError) -> EngineFiles.Pages {
            guard !readers.isClosed else { throw .closed }
            let connection = try readers.take()
            defer { readers.give(connection) }
            return try EngineFiles.Pages(
                pageBytes: Int(connection.integer("PRAGMA page_size")),
                total: Int(connection.integer("PRAGMA page_count")),
                free: Int(connection.integer("PRAGMA freelist_count")))
        }

        public func files() throws(EngineError) -> EngineFiles {
            EngineFiles(
                diskBytes: directoryBytes(path), walBytes: directoryBytes(path, suffix: "-wal"), pages: try pages())
        }

        /// A family is a table and an index of its keys.
        public func compactedSize(of family: FamilyID, in files: EngineFiles) throws(EngineError) -> CompactedSize {
            guard let pages = files.pages else { throw .closed }
            return CompactedSize(familyBytes: Double(2 * pages.pageBytes)) { key, value in
                let cell = Self.cellBytes + key + value + RecordCheck.bytes
                // Overflow pages are full, and the rest of the cell stays in the leaf.
                let local = cell < pages.pageBytes ? cell : max(pages.pageBytes / 8, cell % pages.pageBytes)
                return pages.share(ofCell: local, headerBytes: Self.pageHeaderBytes)
                    + Double(cell / pages.pageBytes * pages.pageBytes + Self.cellBytes + key)
            }
        }
    }
#endif
