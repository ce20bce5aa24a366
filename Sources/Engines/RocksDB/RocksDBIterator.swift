#if RocksDB
    internal import FlotillaCRocksDB

    /// A RocksDB iterator with its options and bounds. Creating one costs about as much as a short scan.
    final class RocksIterator {
        let raw: OpaquePointer
        /// Set if it may be reused, and so outlive its `RocksSnapshot`.
        let origin: RocksDBIdleIterators.Origin?
        private let options: OpaquePointer
        private let database: RocksDatabase
        private let family: RocksFamily
        /// RocksDB keeps pointers to both bounds.
        private var bounds: UnsafeMutableRawBufferPointer

        init(
            _ family: RocksFamily, in database: RocksDatabase, snapshot: OpaquePointer,
            origin: RocksDBIdleIterators.Origin? = nil, lower: [UInt8], upper: [UInt8]?
        ) {
            (self.family, self.database, self.origin) = (family, database, origin)
            options = rocksdb_readoptions_create()
            rocksdb_readoptions_set_snapshot(options, snapshot)
            rocksdb_readoptions_set_total_order_seek(options, 1)
            // A family that is read to its end is not read again soon, so it should not displace cached blocks.
            if upper == nil { rocksdb_readoptions_set_fill_cache(options, 0) }
            if upper == nil, lower.isEmpty { rocksdb_readoptions_set_readahead_size(options, 1 << 20) }
            rocksdb_readoptions_set_ignore_range_deletions(options, 1)
            bounds = Self.setBounds(lower, upper, in: options)
            raw = rocksdb_create_iterator_cf(database.raw, options, family.raw)
        }

        deinit {
            rocksdb_iter_destroy(raw)
            rocksdb_readoptions_destroy(options)
            bounds.deallocate()
        }

        /// Takes effect with the next seek. The iterator must have had both bounds, and `lower` must not be empty.
        func move(to lower: [UInt8], _ upper: [UInt8]) {
            let old = bounds
            bounds = Self.setBounds(lower, upper, in: options)
            old.deallocate()
        }

        /// Without bounds, RocksDB would skip any number of tombstones beyond them in search of a live row.
        private static func setBounds(_ lower: [UInt8], _ upper: [UInt8]?, in options: OpaquePointer)
            -> UnsafeMutableRawBufferPointer
        {
            let bounds = UnsafeMutableRawBufferPointer.allocate(
                byteCount: lower.count + (upper?.count ?? 0), alignment: 1)
            lower.withUnsafeBytes { bounds.copyMemory(from: $0) }
            upper?.withUnsafeBytes {
                UnsafeMutableRawBufferPointer(rebasing: bounds[lower.count...]).copyMemory(from: $0)
            }
            guard let start = UnsafeRawBufferPointer(bounds).chars else { return bounds }
            if !lower.isEmpty { rocksdb_readoptions_set_iterate_lower_bound(options, start, lower.count) }
            if let upper { rocksdb_readoptions_set_iterate_upper_bound(options, start + lower.count, upper.count) }
            return bounds
        }
    }
#endif
