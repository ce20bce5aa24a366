#if RocksDB
    internal import FlotillaCRocksDB

    /// Writes sorted records into RocksDB table files: RocksDB's own form of a family in motion, and its fastest way
    /// to take one in.
    final class RocksTables: FamilyLoader {
        /// Larger than a level-0 file would be, small enough to be sent again.
        private static let fileBytesMax: UInt64 = 64 << 20

        private let directory: String
        private let writer: OpaquePointer
        private let environment: OpaquePointer
        private let options: OpaquePointer
        private let take: ([String]) throws(EngineError) -> Void
        private let sink: RocksDBTableSink
        private var files: [FamilyManifest.File] = []

        /// `take` gets the finished files.
        init(
            directory: String, options: OpaquePointer, needsSync: @escaping RocksDBTableSink.SyncRule = { _ in true },
            take: @escaping ([String]) throws(EngineError) -> Void
        ) {
            self.directory = directory
            self.take = take
            environment = rocksMade(rocksdb_envoptions_create())
            self.options = RocksOptions.forTablesInMotion(options)
            sink = RocksDBTableSink(for: self.options, needsSync: needsSync)
            writer = rocksMade(rocksdb_sstfilewriter_create(environment, self.options))
        }

        deinit {
            sink.file = nil
            rocksdb_sstfilewriter_destroy(writer)
            rocksdb_options_destroy(options)
            rocksdb_envoptions_destroy(environment)
        }

        private func call(_ body: (UnsafeMutablePointer<UnsafeMutablePointer<CChar>?>) -> Void) throws(EngineError) {
            do throws(EngineError) { try rocksCall(directory, body) } catch { throw sink.failure ?? error }
            if let failure = sink.failure { throw failure }
        }

        func add(key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer) throws(EngineError) {
            if sink.file == nil {
                let name = "\(files.count).sst"
                try call { rocksdb_sstfilewriter_open(writer, "\(directory)/\(name)", $0) }
                sink.file = try ChecksummedFile(name, in: directory)
            }
            try call { rocksdb_sstfilewriter_put(writer, key.chars, key.count, value.chars, value.count, $0) }
            if sink.file?.entry.bytes ?? 0 >= Self.fileBytesMax { try finishFile() }
        }

        private func finishFile() throws(EngineError) {
            guard let file = sink.file else { return }
            try call { rocksdb_sstfilewriter_finish(writer, $0) }
            files.append(file.entry)
            sink.file = nil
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
