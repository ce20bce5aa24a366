#if SQLite
    internal import Synchronization

    /// Reading connections that nobody uses just now.
    final class SQLiteReaders: Sendable {
        private struct State {
            var idle: [SQLiteConnection] = []
            var isClosed = false
        }

        private let file: String
        private let state = Mutex(State())
        private let idleMax: Int
        private let cacheKibibytes: Int

        /// The connections share half of the cache. Four of them are for apply, status and exports.
        init(file: String, tuning: EngineTuning) {
            self.file = file
            idleMax = tuning.readThreads + 4
            cacheKibibytes = (tuning.blockCacheBytes / 2 / idleMax) >> 10
        }

        var isClosed: Bool { state.withLock { $0.isClosed } }

        func take() throws(EngineError) -> SQLiteConnection {
            if let idle = state.withLock({ $0.idle.popLast() }) { return idle }
            let connection = try SQLiteConnection(path: file, readOnly: true)
            try connection.execute("PRAGMA cell_size_check = ON")
            try connection.execute("PRAGMA cache_size = -\(cacheKibibytes)")
            return connection
        }

        func give(_ connection: SQLiteConnection) {
            connection.endReading()
            state.withLock { state in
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
