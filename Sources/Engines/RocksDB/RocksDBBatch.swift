#if RocksDB
    internal import FlotillaCRocksDB

    /// A RocksDB write batch that keeps its memory between writes, so that filling it copies each value once.
    struct RocksDBBatch: ~Copyable {
        /// Above every key.
        private static let end: [UInt8] = [UInt8](repeating: 0xff, count: EngineLimits.keyBytesMax + 1)

        private var raw: UnsafeSendable<OpaquePointer> = UnsafeSendable(rocksMade(rocksdb_writebatch_create()))

        deinit { rocksdb_writebatch_destroy(raw.value) }

        /// - Parameter log: goes only into the WAL.
        mutating func with(
            _ batch: WriteBatch, log: [UInt8], in families: FamilyMap<RocksFamily>,
            _ write: (OpaquePointer) throws(EngineError) -> Void
        ) throws(EngineError) {
            let raw = raw.value
            defer {
                rocksdb_writebatch_clear(raw)
                if batch.byteCount > WriteBatch.keptBytesMax {
                    rocksdb_writebatch_destroy(raw)
                    self.raw = UnsafeSendable(rocksMade(rocksdb_writebatch_create()))
                }
            }
            log.withUnsafeBytes { rocksdb_writebatch_put_log_data(raw, $0.chars, $0.count) }
            var current: (id: FamilyID, handle: OpaquePointer?)?
            batch.forEachOperation { operation, key, value in
                if operation.family != current?.id { current = (operation.family, families[operation.family]?.raw) }
                guard let family = current?.handle else { return }
                func deleteRange(to upper: UnsafeRawBufferPointer) {
                    guard compareKeys(key, upper) < 0 else { return }
                    rocksdb_writebatch_delete_range_cf(raw, family, key.chars, key.count, upper.chars, upper.count)
                }
                switch operation.kind {
                case .put: rocksdb_writebatch_put_cf(raw, family, key.chars, key.count, value.chars, value.count)
                case .delete: rocksdb_writebatch_delete_cf(raw, family, key.chars, key.count)
                case .deleteRange: deleteRange(to: value)
                case .deleteToEnd: Self.end.withUnsafeBytes(deleteRange)
                }
            }
            try write(raw)
        }
    }
#endif
