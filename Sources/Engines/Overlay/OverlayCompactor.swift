#if LMDB || SQLite
    internal import FlotillaSystem
    internal import Synchronization

    /// Applies an `Overlay` to its file when scans keep skipping the deletions in it, or when the engine becomes idle after
    /// many deletions. In a busy engine, later writes apply them.
    final class OverlayCompactor: Sendable {
        private struct State {
            var debt: ScanDebt = ScanDebt()
            var skipped: Int = 0
            var deletes: Int = 0
            var writesSinceCheck: Int = 0

            var hasManyDeletes: Bool { deletes >= OverlayCompactor.deletesMin }
        }

        private static let deletesMin: Int = 10_000
        private static let idleWritesMax: Int = 2

        private let thread: MaintenanceThread = MaintenanceThread()
        private let state: Mutex<State> = Mutex(State())

        var skipped: Int { state.withLock { $0.skipped } }

        /// - Parameter apply: if it fails, the engine's next write reports the cause.
        func start(_ apply: @escaping @Sendable () throws -> Void) {
            thread.start { [weak self] in
                guard let self, checkIsDue() else { return }
                let time: Duration = ContinuousClock().measure { try? apply() }
                state.withLock { $0.debt.reset(removalTime: time) }
            }
        }

        func stop() { thread.stop() }

        func noteSkipped(_ count: Int) {
            let isDue: Bool = state.withLock { state in
                state.skipped += count
                state.debt.skipped += count
                return state.debt.isDue
            }
            if isDue { thread.schedule() }
        }

        func noteWrite(_ batch: WriteBatch) {
            let deletes: Int = batch.operations.count { $0.kind == .delete }
            let needsCheck: Bool = state.withLock { state in
                state.deletes += deletes
                state.writesSinceCheck += 1
                return deletes > 0 && state.hasManyDeletes
            }
            if needsCheck { thread.schedule() }
        }

        private func checkIsDue() -> Bool {
            let (isDue, checksAgain): (Bool, Bool) = state.withLock { state in
                let isIdle: Bool = exchange(&state.writesSinceCheck, with: 0) <= Self.idleWritesMax
                let isDue: Bool = state.debt.isDue || (isIdle && state.hasManyDeletes)
                if isDue { state.deletes = 0 }
                return (isDue, state.hasManyDeletes)
            }
            if checksAgain { thread.schedule() }
            return isDue
        }
    }
#endif
