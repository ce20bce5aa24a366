#if RocksDB
    internal import FlotillaCRocksDBExtensions
    internal import FlotillaSystem
    internal import Synchronization

    /// Refuses compactions that could fill the disk. A compaction frees its input only after it has written all its output.
    final class RocksDBCompactionSpace: Sendable {
        private struct State {
            var refused: Set<UInt32> = []
            var compactor: MaintenanceThread?
        }

        /// For the MANIFEST and a new WAL file.
        private static let marginBytes: UInt64 = 6 << 20

        /// Free disk space that is reserved for flushes.
        let floorBytes: UInt64
        let path: String
        private let state: Mutex<State> = Mutex(State())

        init(path: String, tuning: EngineTuning) {
            self.path = path
            floorBytes = UInt64(max(tuning.memtableBytesMax, 40 << 20)) + 8 << 20
        }

        /// This object must outlive the database that is opened with `options`.
        func install(in options: OpaquePointer) {
            let admit: flotilla_compaction_admission = { context, family, bytes in
                guard let context else { return true }
                return Unmanaged<RocksDBCompactionSpace>.fromOpaque(context).takeUnretainedValue().admit(bytes, family)
            }
            flotilla_limit_compactions(options, admit, Unmanaged.passUnretained(self).toOpaque())
        }

        /// What all of RocksDB's own compactions may still write: half of the free space above the floor.
        var budgetBytes: UInt64 { diskFreeBytes(path).map { ($0 - min($0, floorBytes)) / 2 } ?? .max }

        /// For work that frees space, and may therefore go below the floor.
        func require(_ bytes: UInt64) throws(EngineError) {
            try requireCompactionSpace(bytes + Self.marginBytes, in: path)
        }

        /// Schedules `compactor` after each refusal.
        func notify(_ compactor: MaintenanceThread) { state.withLock { $0.compactor = compactor } }

        /// The numbers of the families with a refusal since the last call.
        func takeRefused() -> Set<UInt32> { state.withLock { exchange(&$0.refused, with: []) } }

        private func admit(_ bytes: UInt64, _ family: UInt32) -> Bool {
            if bytes < budgetBytes { return true }
            state.withLock { state in
                state.refused.insert(family)
                state.compactor?.schedule()
            }
            return false
        }
    }
#endif
