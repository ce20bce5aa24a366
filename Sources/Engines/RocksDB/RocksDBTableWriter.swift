#if RocksDB
    internal import FlotillaCRocksDB
    internal import FlotillaCRocksDBExtensions

    /// Encodes sorted rows as tables, and passes their bytes to a closure. RocksDB itself would sync every table and
    /// evict it from the page cache, although a table in transit is read again at once.
    final class RocksDBTableWriter {
        private let environment: OpaquePointer = rocksMade(rocksdb_envoptions_create())
        private let options: OpaquePointer
        private var sink: OpaquePointer?
        @exclusivity(unchecked) private var writer: OpaquePointer?
        @exclusivity(unchecked) private var output: ((UnsafeRawBufferPointer) throws(EngineError) -> Void)?
        @exclusivity(unchecked) private var failure: EngineError?
        /// Of the current table.
        @exclusivity(unchecked) private(set) var writtenBytes: Int = 0

        init(_ base: OpaquePointer) {
            options = RocksOptions.forTablesInMotion(base)
            let append: flotilla_table_append = { context, bytes, count in
                guard let context else { return false }
                return Unmanaged<RocksDBTableWriter>.fromOpaque(context).takeUnretainedValue().append(
                    UnsafeRawBufferPointer(start: bytes, count: count))
            }
            sink = flotilla_table_sink_create(options, append, Unmanaged.passUnretained(self).toOpaque())
            writer = rocksMade(rocksdb_sstfilewriter_create(environment, options))
        }

        deinit {
            output = nil
            rocksdb_sstfilewriter_destroy(writer)
            rocksdb_options_destroy(options)
            rocksdb_envoptions_destroy(environment)
            flotilla_table_sink_destroy(sink)
        }

        func beginTable(_ output: @escaping (UnsafeRawBufferPointer) throws(EngineError) -> Void) throws(EngineError) {
            (self.output, writtenBytes) = (output, 0)
            // After an error, RocksDB deletes the named file. This name cannot exist.
            try call { rocksdb_sstfilewriter_open(writer, "/dev/null/table", $0) }
        }

        func add(key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer) throws(EngineError) {
            try call { rocksdb_sstfilewriter_put(writer, key.chars, key.count, value.chars, value.count, $0) }
        }

        func finishTable() throws(EngineError) {
            try call { rocksdb_sstfilewriter_finish(writer, $0) }
            output = nil
        }

        private func call(_ body: (UnsafeMutablePointer<UnsafeMutablePointer<CChar>?>) -> Void) throws(EngineError) {
            do throws(EngineError) { try rocksCall("building a table", body) } catch { throw failure ?? error }
            if let failure { throw failure }
        }

        private func append(_ bytes: UnsafeRawBufferPointer) -> Bool {
            writtenBytes += bytes.count
            do throws(EngineError) { try output?(bytes) } catch { failure = error }
            return failure == nil
        }
    }
#endif
