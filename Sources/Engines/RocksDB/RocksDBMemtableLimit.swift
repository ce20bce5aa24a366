#if RocksDB
    internal import FlotillaCRocksDB
    internal import FlotillaCRocksDBExtensions
    internal import Glibc

    /// Keeps the memtables of all families within their budget.
    ///
    /// RocksDB's `db_write_buffer_size` starts only one flush per write and never waits for it. Batches that span many
    /// families therefore add more than those flushes release.
    struct RocksDBMemtableLimit {
        private static let checksPerBudget: UInt64 = 16
        private static let pollMicroseconds: UInt32 = 10_000
        /// The budget grows to this per family, because smaller flushes cost much time and release little.
        private static let familyBytesMin: Int = 128 << 10

        private let tuning: EngineTuning
        private var uncheckedBytes: UInt64 = 0

        init(_ tuning: EngineTuning) { self.tuning = tuning }

        /// Active memtables and those that wait for a flush.
        static func bytes(_ database: RocksDatabase, _ families: [RocksFamily]) -> UInt64 {
            families.reduce(0) { $0 + database.property("cur-size-all-mem-tables", of: $1) }
        }

        /// Call it before each write, with the writer's lock. After the timeout the write is passed to RocksDB, and
        /// the next one waits again.
        mutating func admit(_ batchBytes: Int, _ database: RocksDatabase, _ map: FamilyMap<RocksFamily>) {
            defer { uncheckedBytes += UInt64(batchBytes) }
            let extraBytes: Int = max(0, map.count * Self.familyBytesMin - tuning.writeBufferBytes)
            let activeBytesMax: UInt64 = UInt64(tuning.writeBufferBytes + extraBytes)
            let totalBytesMax: UInt64 = UInt64(tuning.memtableBytesMax + extraBytes)
            guard uncheckedBytes >= activeBytesMax / Self.checksPerBudget else { return }
            uncheckedBytes = 0
            let families: [RocksFamily] = map.families.compactMap { map[$0] }
            guard Self.bytes(database, families) > activeBytesMax else { return }
            let deadline: ContinuousClock.Instant = .now + tuning.flushTimeout
            while flushLargest(database, families, downTo: activeBytesMax),
                Self.bytes(database, families) > totalBytesMax
            {
                guard .now < deadline else {
                    uncheckedBytes = activeBytesMax
                    return
                }
                usleep(Self.pollMicroseconds)
            }
        }

        /// Starts flushes until the active memtables fit. Returns whether any flush is pending.
        private func flushLargest(_ database: RocksDatabase, _ families: [RocksFamily], downTo activeBytesMax: UInt64)
            -> Bool
        {
            // An empty memtable has a size too, but no flush releases it.
            let sizes: [(family: RocksFamily, bytes: UInt64)] =
                families
                .filter { database.property("num-entries-active-mem-table", of: $0) > 0 }
                .map { ($0, database.property("cur-size-active-mem-table", of: $0)) }
            var activeBytes: UInt64 = sizes.reduce(0) { $0 + $1.bytes }
            func isFlushing(_ family: RocksFamily) -> Bool {
                database.property("num-immutable-mem-table", of: family) > 0
            }
            let options: OpaquePointer = rocksMade(rocksdb_flushoptions_create())
            defer { rocksdb_flushoptions_destroy(options) }
            flotilla_flush_without_waiting(options)
            // A second pending flush in one family would make RocksDB stop all writes.
            for (family, bytes) in sizes.sorted(by: { $0.bytes > $1.bytes })
            where activeBytes > activeBytesMax && !isFlushing(family) {
                // The next check repeats a refused request. An I/O error fails the next write.
                try? rocksCall("flush") { rocksdb_flush_cf(database.raw, options, family.raw, $0) }
                activeBytes -= bytes
            }
            return families.contains(where: isFlushing)
        }
    }
#endif
