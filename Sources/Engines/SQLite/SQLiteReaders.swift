#if SQLite
    internal import Synchronization

    /// Reading connections that nobody uses just now.
    final class SQLiteReaders: Sendable {
        private struct State {
            var idle: [SQLiteConnection] = []
            /// When each connection in use was taken.
            var taken: [ObjectIdentifier: ContinuousClock.Instant] = [:]
            var isClosed = false
        }

        private let file: String
        private let state = Mutex(State())
        private let idleMax: Int
        private let cacheKibibytes: Int

        /// The connections share half of the cache. Four of them are for apply, status and exports.
        init(file: String, tuning: EngineTuning) {
            self.file = file
            idleMax = tuning.idleReadersMax
            cacheKibibytes = tuning.readerCacheKibibytes
        }

        var isClosed: Bool { state.withLock { $0.isClosed } }

        /// How long the oldest reader has been reading.
        var oldestAge: Duration { state.withLock { $0.taken.values.min() }?.duration(to: .now) ?? .zero }

        func take() throws(EngineError) -> SQLiteConnection {
            let connection = if let idle = state.withLock({ $0.idle.popLast() }) { idle } else { try open() }
            state.withLock { $0.taken[ObjectIdentifier(connection)] = .now }
            return connection
        }

        private func open() throws(EngineError) -> SQLiteConnection {
            let connection = try SQLiteConnection(path: file, readOnly: true)
            try connection.execute("PRAGMA cell_size_check = ON")
            try connection.execute("PRAGMA cache_size = -\(cacheKibibytes)")
            return connection
        }

        func give(_ connection: SQLiteConnection) {
            connection.endReading()
            state.withLock { state in
                state.taken[ObjectIdentifier(connection)] = nil
                if !state.isClosed, state.idle.count < idleMax { state.idle.append(connection) }
            }
        }

        func close() {
            state.withLock { state in
                state.isClosed = true
                state.idle = []
            }
        }
    }
#endif
