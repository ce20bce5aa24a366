#if LMDB || SQLite
    internal import Synchronization

    /// Applies an `Overlay` to its file when scans keep skipping the deletions in it.
    final class OverlayCompactor: Sendable {
        private let thread: MaintenanceThread = MaintenanceThread()
        private let state: Mutex<(debt: ScanDebt, total: Int)> = Mutex((ScanDebt(), 0))

        var skipped: Int { state.withLock { $0.total } }

        /// - Parameter apply: if it fails, the engine's next write reports the cause.
        func start(_ apply: @escaping @Sendable () throws -> Void) {
            thread.start { [weak self] in
                guard let self, state.withLock({ $0.debt.isDue }) else { return }
                let time: Duration = ContinuousClock().measure { try? apply() }
                state.withLock { $0.debt.reset(removalTime: time) }
            }
        }

        func stop() { thread.stop() }

        func noteSkipped(_ count: Int) {
            let isDue: Bool = state.withLock { state in
                state.total += count
                state.debt.skipped += count
                return state.debt.isDue
            }
            if isDue { thread.schedule() }
        }
    }
#endif
