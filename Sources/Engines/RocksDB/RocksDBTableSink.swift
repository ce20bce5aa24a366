#if RocksDB
    internal import FlotillaCMemtable

    /// Stores the output of an SST file writer. RocksDB itself would sync every table and evict it from the page cache,
    /// although a table in transit is read again at once.
    final class RocksDBTableSink {
        /// Takes the number of bytes written so far.
        typealias SyncRule = (UInt64) -> Bool

        private let needsSync: SyncRule
        private var raw: OpaquePointer?
        private var writtenBytes: UInt64 = 0
        /// Output is discarded while there is none.
        var file: ChecksummedFile?
        /// The cause of the writer's last error, if it was this file.
        private(set) var failure: EngineError?

        /// Changes `options`. It must outlive every writer that uses them.
        init(for options: OpaquePointer, needsSync: @escaping SyncRule) {
            self.needsSync = needsSync
            let append: flotilla_table_append = { context, bytes, count in
                guard let context else { return false }
                return Unmanaged<RocksDBTableSink>.fromOpaque(context).takeUnretainedValue().append(
                    UnsafeRawBufferPointer(start: bytes, count: count))
            }
            raw = flotilla_table_sink_create(options, append, Unmanaged.passUnretained(self).toOpaque())
        }

        deinit { flotilla_table_sink_destroy(raw) }

        private func append(_ bytes: UnsafeRawBufferPointer) -> Bool {
            writtenBytes += UInt64(bytes.count)
            do throws(EngineError) { try file?.append(bytes, sync: needsSync(writtenBytes)) } catch { failure = error }
            return failure == nil
        }
    }
#endif
