#if RocksDB
    /// Writes sorted records into RocksDB table files: RocksDB's own form of a family in motion, and its fastest way
    /// to take one in.
    final class RocksTables: FamilyLoader {
        /// Larger than a level-0 file would be, small enough to be sent again.
        private static let fileBytesMax: UInt64 = 64 << 20

        private let directory: String
        private let writer: RocksDBTableWriter
        private let needsSync: (_ bytesSoFar: UInt64) -> Bool
        private let take: ([String]) throws(EngineError) -> Void
        private var file: ChecksummedFile?
        private var files: [FamilyManifest.File] = []

        /// `take` gets the finished files.
        init(
            directory: String, options: OpaquePointer, needsSync: @escaping (UInt64) -> Bool = { _ in true },
            take: @escaping ([String]) throws(EngineError) -> Void
        ) {
            (self.directory, self.needsSync, self.take) = (directory, needsSync, take)
            writer = RocksDBTableWriter(options)
        }

        func add(key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer) throws(EngineError) {
            if file == nil {
                let table = try ChecksummedFile("\(files.count).sst", in: directory)
                let earlierBytes = files.reduce(0) { $0 + $1.bytes }
                try writer.beginTable { [needsSync] (bytes) throws(EngineError) in
                    try table.append(bytes, sync: needsSync(earlierBytes + table.entry.bytes + UInt64(bytes.count)))
                }
                file = table
            }
            try writer.add(key: key, value: value)
            if writer.writtenBytes >= Self.fileBytesMax { try finishFile() }
        }

        private func finishFile() throws(EngineError) {
            guard let table = file.take() else { return }
            try writer.finishTable()
            files.append(table.entry)
        }

        func finish() throws(EngineError) {
            try finishFile()
            let paths = files.map { "\(directory)/\($0.name)" }
            for path in paths { try syncFile(path) }
            try take(paths)
        }

        /// Nothing has reached the engine before `finish`.
        func abandon() {}

        static func export(
            _ family: FamilyID, from snapshot: any ReadSnapshot, options: OpaquePointer, to directory: String,
            beside pace: LoadPace
        ) throws(EngineError) -> FamilyManifest {
            let tables = RocksTables(
                directory: directory, options: options, needsSync: pace.exportSyncRule(), take: { _ in })
            var tally = FamilyTally()
            var failure: EngineError?
            try snapshot.scan(family) { key, value in
                do throws(EngineError) {
                    guard tally.add(key: key, value: value) else {
                        throw .corruption(place: "\(family): keys out of order")
                    }
                    try tables.add(key: key, value: value)
                } catch {
                    failure = error
                }
                return failure == nil
            }
            if let failure { throw failure }
            try tables.finishFile()
            return tally.manifest(ChunkFormat.rocksdb, tables.files)
        }
    }
#endif
