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
        private static let idleMax = 8

        init(file: String) { self.file = file }

        var isClosed: Bool { state.withLock { $0.isClosed } }

        func take() throws(EngineError) -> SQLiteConnection {
            if let idle = state.withLock({ $0.idle.popLast() }) { return idle }
            let connection = try SQLiteConnection(path: file, readOnly: true)
            try connection.execute("PRAGMA cell_size_check = ON")
            try connection.execute("PRAGMA cache_size = -8192")
            return connection
        }

        func give(_ connection: SQLiteConnection) {
            connection.endReading()
            state.withLock { state in
                if !state.isClosed, state.idle.count < Self.idleMax { state.idle.append(connection) }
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
