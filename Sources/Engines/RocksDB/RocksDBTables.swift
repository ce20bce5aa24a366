#if RocksDB
    internal import FlotillaCRocksDB

    /// Writes sorted records into RocksDB table files: RocksDB's own form of a family in motion, and its fastest way
    /// to take one in.
    final class RocksTables: FamilyLoader {
        /// Larger than a level-0 file would be, small enough to be sent again.
        private static let fileBytesMax: UInt64 = 64 << 20
        /// How often the size of the file is asked for, in bytes added.
        private static let measureBytes = 256 << 10

        private let directory: String
        private let writer: OpaquePointer
        private let environment: OpaquePointer
        private let options: OpaquePointer
        private let take: ([String]) throws(EngineError) -> Void
        private var isOpen = false
        private var sinceMeasured = 0
        private var sizeSynced: UInt64 = 0
        private(set) var names: [String] = []

        /// `take` gets the finished files.
        init(
            directory: String, options: OpaquePointer, take: @escaping ([String]) throws(EngineError) -> Void
        ) {
            self.directory = directory
            self.take = take
            environment = rocksMade(rocksdb_envoptions_create())
            self.options = RocksOptions.forTablesInMotion(options)
            writer = rocksMade(rocksdb_sstfilewriter_create(environment, self.options))
        }

        deinit {
            rocksdb_sstfilewriter_destroy(writer)
            rocksdb_options_destroy(options)
            rocksdb_envoptions_destroy(environment)
        }

        func add(key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer) throws(EngineError) {
            if !isOpen {
                let name = "\(names.count).sst"
                try rocksCall("\(directory)/\(name)") { rocksdb_sstfilewriter_open(writer, "\(directory)/\(name)", $0) }
                names.append(name)
                isOpen = true
            }
            try rocksCall(directory) {
                rocksdb_sstfilewriter_put(writer, key.chars, key.count, value.chars, value.count, $0)
            }
            sinceMeasured += key.count + value.count
            if sinceMeasured >= Self.measureBytes {
                sinceMeasured = 0
                var size: UInt64 = 0
                rocksdb_sstfilewriter_file_size(writer, &size)
                if size >= Self.fileBytesMax { return try finishFile() }
                guard size >= sizeSynced + UInt64(syncedBytesMax), let name = names.last else { return }
                sizeSynced = size
                try syncFile("\(directory)/\(name)")
            }
        }

        func finishFile() throws(EngineError) {
            guard isOpen else { return }
            isOpen = false
            sizeSynced = 0
            try rocksCall(directory) { rocksdb_sstfilewriter_finish(writer, $0) }
        }

        func finish() throws(EngineError) {
            try finishFile()
            try take(names.map { "\(directory)/\($0)" })
        }

        /// Nothing has reached the engine before `finish`.
        func abandon() {}

        static func export(
            _ family: FamilyID, from snapshot: any ReadSnapshot, options: OpaquePointer, to directory: String
        ) throws(EngineError) -> FamilyManifest {
            let tables = RocksTables(directory: directory, options: options) { (_) throws(EngineError) in }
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
            var files: [FamilyManifest.File] = []
            for name in tables.names { files.append(try ExportFile.describe(name, in: directory)) }
            return tally.manifest(ChunkFormat.rocksdb, files)
        }
    }
#endif
