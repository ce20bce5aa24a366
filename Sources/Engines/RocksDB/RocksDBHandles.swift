#if RocksDB
    internal import FlotillaCRocksDB
    internal import FlotillaCRocksDBExtensions
    internal import Synchronization

    /// Calls a RocksDB function with its error slot and turns what it left there into an `EngineError`.
    func rocksCall<Result>(
        _ place: @autoclosure () -> String, _ body: (UnsafeMutablePointer<UnsafeMutablePointer<CChar>?>) -> Result
    ) throws(EngineError) -> Result {
        var message: UnsafeMutablePointer<CChar>?
        let result = body(&message)
        guard let message else { return result }
        let text = String(cString: message)
        rocksdb_free(message)
        throw rocksError(text, place())
    }

    func rocksError(_ text: String, _ place: String) -> EngineError {
        if text.hasPrefix("Corruption") { return .corruption(place: "\(place): \(text)") }
        if text.contains("No space left") || text.contains("Disk quota") || text.contains("NoSpace") {
            return .noSpace(place: place)
        }
        if text.contains("lock") && text.contains("LOCK") { return .locked(path: place, holder: "another process") }
        return .io(place: "\(place): \(text)", errno: 0)
    }

    /// What a constructor of RocksDB's returns: `nil` only where there is no memory left, and nothing works then.
    func rocksMade(_ object: OpaquePointer?, _ caller: StaticString = #function) -> OpaquePointer {
        guard let object else { preconditionFailure("RocksDB made nothing in \(caller): out of memory") }
        return object
    }

    /// The open database. Handles and snapshots hold on to it, so it closes after the last of them: closing with
    /// live handles aborts the process in Debian's build.
    final class RocksDatabase: @unchecked Sendable {
        let raw: OpaquePointer
        let options: OpaquePointer
        let space: RocksDBCompactionSpace
        private let cache: OpaquePointer

        init(raw: OpaquePointer, options: OpaquePointer, cache: OpaquePointer, space: RocksDBCompactionSpace) {
            self.raw = raw
            self.options = options
            self.cache = cache
            self.space = space
        }

        /// Only blocks that iterators hold can take the cache beyond its capacity.
        var isCacheOverfull: Bool { rocksdb_cache_get_usage(cache) > rocksdb_cache_get_capacity(cache) }

        /// An integer property of a family, or 0.
        func property(_ name: String, of family: RocksFamily) -> UInt64 {
            var value: UInt64 = 0
            return rocksdb_property_int_cf(raw, family.raw, "rocksdb.\(name)", &value) == 0 ? value : 0
        }

        deinit {
            rocksdb_close(raw)
            rocksdb_options_destroy(options)
            rocksdb_cache_destroy(cache)
        }
    }

    /// One column family. A dropped one stays readable for whoever still holds it.
    final class RocksFamily: @unchecked Sendable {
        let raw: OpaquePointer
        /// RocksDB's own number for it, as in its log.
        let number: UInt32
        private let database: RocksDatabase
        /// Whether the handle is from `flotilla_create_family`, and not from opening the database.
        private let isCreated: Bool
        private let rangeDeletions: Atomic<Bool>
        private let firstDamage: Mutex<EngineError?> = Mutex(nil)
        let tombstones: Mutex<RocksDBTombstones>
        /// The number of the latest write to it, which may not have finished. See `RocksDBIdleIterators`.
        let lastWrite: Atomic<UInt64> = Atomic(0)

        init(raw: OpaquePointer, database: RocksDatabase, isCreated: Bool = false) {
            self.raw = raw
            self.isCreated = isCreated
            number = rocksdb_column_family_handle_get_id(raw)
            self.database = database
            let properties: UnsafeMutablePointer<CChar>? = rocksdb_property_value_cf(
                database.raw, raw, "rocksdb.aggregated-table-properties")
            defer { rocksdb_free(properties) }
            let fields: [Substring] = properties.map { String(cString: $0).split(separator: ";") } ?? []
            func count(_ name: String) -> UInt64? {
                fields.first { $0.hasPrefix(" \(name)=") }?.split(separator: "=").last.flatMap { UInt64($0) }
            }
            rangeDeletions = Atomic(count("# range deletions") != 0)
            let (deletes, entries) = (count("# deletions") ?? 0, count("# entries") ?? 0)
            // The sizes of rows that were deleted before this start are unknown, so the average stands in.
            let rowBytes =
                ((count("raw key size") ?? 0) + (count("raw value size") ?? 0))
                / max(1, entries - min(entries, deletes))
            tombstones = Mutex(RocksDBTombstones(deletes: deletes, deletedBytes: deletes * rowBytes))
        }

        /// Must be called before the delete is written.
        func noteDelete(of key: UnsafeRawBufferPointer) {
            guard let weight = tombstones.withLock({ $0.countDelete() }) else { return }
            let options = rocksMade(rocksdb_readoptions_create())
            defer { rocksdb_readoptions_destroy(options) }
            var valueBytes = 0
            if let value = try? rocksCall(
                "get", { rocksdb_get_pinned_cf(database.raw, options, raw, key.chars, key.count, $0) })
            {
                rocksdb_pinnableslice_value(value, &valueBytes)
                rocksdb_pinnableslice_destroy(value)
            }
            tombstones.withLock { $0.noteSample(keyBytes: key.count, valueBytes: valueBytes, weight: weight) }
        }

        /// False only if no table and no memtable of this family holds a range deletion.
        var mayHaveRangeDeletions: Bool { rangeDeletions.load(ordering: .acquiring) }

        /// Must be called before the deletion becomes visible to snapshots.
        func noteRangeDeletion() { rangeDeletions.store(true, ordering: .releasing) }

        var damage: EngineError? { firstDamage.withLock { $0 } }

        /// Returns the error, and remembers it if it shows damage.
        func noting(_ error: EngineError) -> EngineError {
            if case .corruption = error { firstDamage.withLock { $0 = $0 ?? error } }
            return error
        }

        deinit { if isCreated { flotilla_destroy_family(raw) } else { rocksdb_column_family_handle_destroy(raw) } }
    }

    /// Each choice has its reason, and the figure that it changed, in docs/internals/storage.md.
    package enum RocksOptions {

        /// What a family takes with its first row. RocksDB would take 1 MiB, and most shards are idle most of the
        /// time.
        package static let arenaBlockBytes = 64 << 10
        /// How often a flush or compaction lists the directory when it ends, and removes what belongs to nothing. It does
        /// so under a lock of the database.
        package static let leftoverScanMicroseconds: UInt64 = 1_000_000

        private static let filterBits = 10.0
        /// Tables in motion are written and read from end to end, which costs by the block. They keep their blocks until they are
        /// compacted.
        private static let movingBlockBytes = 16 << 10

        /// The newest table format that RocksDB 7.8 reads. Later releases default to newer ones.
        private static let tableFormat: Int32 = 5
        private static let xxh3Checksum: CChar = 4

        /// Shards have at least 16 MiB, so that the unpartitioned filters of older tables fit into them.
        static func makeCache(bytes: Int) -> OpaquePointer {
            let options: OpaquePointer = rocksMade(rocksdb_lru_cache_options_create())
            defer { rocksdb_lru_cache_options_destroy(options) }
            rocksdb_lru_cache_options_set_capacity(options, bytes)
            rocksdb_lru_cache_options_set_num_shard_bits(options, Int32((1...6).last { bytes >> $0 >= 16 << 20 } ?? 0))
            return rocksMade(rocksdb_cache_create_lru_opts(options))
        }

        static let compressions: [(key: String, value: Int)] = [
            ("none", rocksdb_no_compression), ("lz4", rocksdb_lz4_compression), ("zstd", rocksdb_zstd_compression),
        ]

        /// Filters and indexes are partitioned: a cache miss reads 4 KiB of them, whatever the size of the table.
        private static func makeTableOptions() -> OpaquePointer {
            let table: OpaquePointer = rocksMade(rocksdb_block_based_options_create())
            rocksdb_block_based_options_set_format_version(table, tableFormat)
            rocksdb_block_based_options_set_checksum(table, xxh3Checksum)
            rocksdb_block_based_options_set_filter_policy(table, rocksdb_filterpolicy_create_bloom_full(filterBits))
            rocksdb_block_based_options_set_index_type(
                table, Int32(rocksdb_block_based_table_index_type_two_level_index_search))
            rocksdb_block_based_options_set_partition_filters(table, 1)
            return table
        }

        private static func apply(_ tuning: EngineTuning, to options: OpaquePointer) {
            let (buffers, overrides): (Int, [EngineOption: Int]) = (tuning.writeBufferBytes, tuning.overrides)
            rocksdb_options_set_db_write_buffer_size(options, buffers)
            rocksdb_options_set_write_buffer_size(options, max(min(16 << 20, buffers * 2 / 5), buffers / 4))
            rocksdb_options_set_arena_block_size(options, min(arenaBlockBytes, buffers / 512))
            rocksdb_options_set_max_total_wal_size(options, UInt64(overrides[.walBytes] ?? max(128 << 20, 2 * buffers)))
            // Families share their write buffers, so each flush is small compared with the level below.
            rocksdb_options_set_level0_file_num_compaction_trigger(options, Int32(overrides[.level0Files] ?? 8))
            rocksdb_options_set_max_bytes_for_level_base(
                options, UInt64(overrides[.levelBytes] ?? max(256 << 20, 2 * buffers)))
            // The default is true from 8.4 on. The size above and `RocksDBStepwiseCompaction` assume that level 1 follows level 0.
            rocksdb_options_set_level_compaction_dynamic_level_bytes(options, 0)
            // RocksDB still throttles writes from 20 tables on. A stopped write would wait for a compaction that may be
            // refused, and would block the option change that ends the stop.
            rocksdb_options_set_level0_stop_writes_trigger(options, 1 << 20)
            // Rewriting a table must fit into the disk space that is reserved for the write buffers.
            let tableBytes = min(max(buffers / 4, 16 << 20), 64 << 20)
            rocksdb_options_set_target_file_size_base(options, UInt64(overrides[.tableBytes] ?? tableBytes))
            rocksdb_options_set_max_open_files(options, Int32(tuning.openFiles))
            rocksdb_options_set_max_background_jobs(options, Int32(tuning.backgroundJobs))
            rocksdb_options_set_max_subcompactions(options, UInt32(overrides[.subcompactions] ?? 1))
        }

        /// Those of a database, for tables that are written beside it. The caller destroys them.
        static func forTablesInMotion(_ base: OpaquePointer) -> OpaquePointer {
            let options = rocksMade(rocksdb_options_create_copy(base))
            // Another replica's library may lack Zstandard.
            if rocksdb_options_get_compression(options) == rocksdb_zstd_compression {
                rocksdb_options_set_compression(options, Int32(rocksdb_lz4_compression))
            }
            let table: OpaquePointer = makeTableOptions()
            defer { rocksdb_block_based_options_destroy(table) }
            rocksdb_block_based_options_set_no_block_cache(table, 1)
            rocksdb_block_based_options_set_block_size(table, movingBlockBytes)
            rocksdb_options_set_block_based_table_factory(options, table)
            return options
        }

        /// How a log that ends in damage is read.
        enum Recovery {
            /// A torn tail is what a crash leaves and is cut; damage before the tail is an error.
            case tolerateTail
            /// Everything from the damage on is cut. Only once it is proved that nothing of it was synced.
            case pointInTime
        }

        package static func make(cache: OpaquePointer, tuning: EngineTuning) -> OpaquePointer {
            make(cache: cache, .tolerateTail, tuning: tuning)
        }

        static func make(
            cache: OpaquePointer, _ recovery: Recovery, readOnly: Bool = false, compress: Bool = true,
            tuning: EngineTuning = EngineTuning()
        ) -> OpaquePointer {
            let options = rocksMade(rocksdb_options_create())
            rocksdb_options_set_create_if_missing(options, readOnly ? 0 : 1)
            apply(tuning, to: options)
            // Compacts a table with a long run of tombstones, even if they are a small part of its family.
            rocksdb_options_add_compact_on_deletion_collector_factory(options, 32_768, 30_000)
            flotilla_use_tree_memtable(options)
            flotilla_use_file_system(options) { $0.map { GradualRemoval.remove(String(cString: $0)) } ?? false }
            rocksdb_options_set_keep_log_file_num(options, 2)
            rocksdb_options_set_info_log_level(options, 2)
            // What flushes and compactions write goes out evenly: a log that is synced meanwhile would wait for all of it.
            rocksdb_options_set_bytes_per_sync(options, 1 << 20)
            if readOnly {
                flotilla_discard_info_log(options)
                flotilla_observe_wal_replay(options)
            }
            flotilla_track_wal_files(options)
            flotilla_record_compaction_damage(options)
            // The output of a flush or compaction that a drop cuts off is only found by looking for it.
            rocksdb_options_set_delete_obsolete_files_period_micros(options, leftoverScanMicroseconds)
            // Nobody reads them, and they wake the disk every ten minutes.
            rocksdb_options_set_stats_dump_period_sec(options, 0)
            rocksdb_options_set_stats_persist_period_sec(options, 0)
            let mode =
                switch recovery {
                case .tolerateTail: rocksdb_tolerate_corrupted_tail_records_recovery
                case .pointInTime: rocksdb_point_in_time_recovery
                }
            rocksdb_options_set_wal_recovery_mode(options, Int32(mode))
            let chosen = tuning.overrides[.compression].map { compressions[$0].value }
            rocksdb_options_set_compression(
                options, Int32(chosen ?? (compress ? rocksdb_lz4_compression : rocksdb_no_compression)))
            rocksdb_options_compaction_readahead_size(options, 1 << 20)
            let table: OpaquePointer = makeTableOptions()
            rocksdb_block_based_options_set_block_cache(table, cache)
            rocksdb_block_based_options_set_block_size(table, tuning.overrides[.blockBytes] ?? 4_096)
            rocksdb_block_based_options_set_cache_index_and_filter_blocks(table, 1)
            rocksdb_block_based_options_set_pin_l0_filter_and_index_blocks_in_cache(table, 1)
            rocksdb_options_set_block_based_table_factory(options, table)
            rocksdb_block_based_options_destroy(table)
            return options
        }
    }
#endif
