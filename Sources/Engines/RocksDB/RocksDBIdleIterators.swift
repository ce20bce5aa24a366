#if RocksDB
    internal import FlotillaCRocksDB
    internal import FlotillaSystem
    internal import Synchronization

    /// Passes the iterators of a closed snapshot to a later one, which uses those whose family has not changed.
    ///
    /// An iterator pins its snapshot, memtables and tables, so all are discarded twice a second.
    final class RocksDBIdleIterators: Sendable {
        /// Keeps a RocksDB snapshot until the last iterator that was created from it is gone.
        final class Origin: @unchecked Sendable {
            /// The snapshot contains at least this many of the engine's writes.
            let writes: UInt64
            private let snapshot: OpaquePointer
            private let database: RocksDatabase

            init(_ snapshot: OpaquePointer, of database: RocksDatabase, writes: UInt64) {
                (self.snapshot, self.database, self.writes) = (snapshot, database, writes)
            }

            deinit { rocksdb_release_snapshot(database.raw, snapshot) }
        }

        /// A snapshot takes all its iterators at once, because a lock per cursor would make the readers queue.
        struct Bundle: @unchecked Sendable {
            /// By family number.
            var iterators: [UInt32: RocksIterator] = [:]
            fileprivate let generation: UInt64
        }

        private struct State {
            var bundles: [Bundle] = []
            var generation: UInt64 = 0
            var isStopped: Bool = false
        }

        /// More readers than this run at once only while they wait for the disk, and then keep few iterators.
        private static let bundlesMax: Int = 8

        private let state: Mutex<State> = Mutex(State())
        private let writes: Atomic<UInt64> = Atomic(0)
        private let timer: MaintenanceThread = MaintenanceThread()

        init() { timer.start { [weak self] in self?.discardAll() } }

        /// A snapshot that is taken afterwards contains this many writes.
        var finishedWrites: UInt64 { writes.load(ordering: .sequentiallyConsistent) }

        /// Call it with the writer's turn, before the write can become visible.
        func willWrite(to family: RocksFamily) {
            family.lastWrite.store(finishedWrites + 1, ordering: .sequentiallyConsistent)
        }

        func finishWrite() { writes.add(1, ordering: .sequentiallyConsistent) }

        /// Whether both snapshots show the same rows of the family.
        static func isUnchanged(_ family: RocksFamily, between first: Origin, _ second: Origin) -> Bool {
            first === second
                || family.lastWrite.load(ordering: .sequentiallyConsistent) <= min(first.writes, second.writes)
        }

        func take() -> Bundle { state.withLock { $0.bundles.popLast() ?? Bundle(generation: $0.generation) } }

        func keep(_ bundle: Bundle) {
            state.withLock { state in
                guard !state.isStopped, bundle.generation == state.generation, state.bundles.count < Self.bundlesMax
                else { return }
                state.bundles.append(bundle)
            }
            timer.schedule()
        }

        /// Bundles that are in use are discarded when their snapshots close.
        func discardAll() {
            // The iterators are destroyed outside the lock.
            _ = state.withLock { state in
                state.generation += 1
                return exchange(&state.bundles, with: [])
            }
        }

        func stop() {
            state.withLock { $0.isStopped = true }
            timer.stop()
            discardAll()
        }
    }
#endif
