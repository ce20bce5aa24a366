package import Engines
package import FlotillaDataModel
package import FlotillaInspect

/// What a restore into a live cluster is asked to do.
package struct IntoRequest: Sendable {
    package var archive: String
    /// Put before every key.
    package var prefix: [UInt8] = []
    /// Only the archive's keys that begin so.
    package var onlyPrefix: [UInt8] = []
    /// The restore fails if `onlyPrefix` selects no key.
    package var requiresMatch: Bool = true
    package var selection: ShardSelection = .all
    package var existing = ExistingKeys.overwrite
    /// The prefix goes after the prefix of a key's Redis database. Such a restore has no progress file.
    package var keepsDatabases: Bool = false
    /// The one Redis database that is restored. `onlyPrefix` begins with its prefix, and `prefix` goes after it.
    package var database: RedisDatabase = .keyspace
    /// Only looks up which keys exist.
    package var isDryRun: Bool = false
    /// Keys a second.
    package var rate: Double?
    /// How long to go on while nothing is answered.
    package var patience: Duration = .seconds(120)
    /// The file with which an interrupted restore goes on. Without one, it starts again.
    package var progressPath: String?

    /// Between attempts of one put.
    package var pause: Duration = .milliseconds(500)
    /// How often the clock is looked at: a pace is kept, the bar drawn, the progress saved.
    var tick: Duration = .milliseconds(50)
    package var saveInterval: Duration = .seconds(1)

    package init(
        archive: String, prefix: [UInt8] = [], onlyPrefix: [UInt8] = [], rate: Double? = nil,
        patience: Duration = .seconds(120), progressPath: String?, pause: Duration = .milliseconds(500),
        tick: Duration = .milliseconds(50), saveInterval: Duration = .seconds(1)
    ) {
        self.archive = archive
        self.prefix = prefix
        self.onlyPrefix = onlyPrefix
        self.rate = rate
        self.patience = patience
        self.progressPath = progressPath
        self.pause = pause
        self.tick = tick
        self.saveInterval = saveInterval
    }

    /// What all renamed keys begin with. Empty for a restore in place.
    var storedPrefix: [UInt8] { prefix.isEmpty ? [] : database.storedKey(prefix) }

    func restoredKey(_ key: [UInt8]) -> [UInt8] {
        guard keepsDatabases || database.isStandalone, let database = key.withUnsafeBytes(RedisDatabase.holding) else {
            return prefix + key
        }
        return database.storedKey(prefix + database.clientKey(key))
    }
}

/// Why a restore has ended before its end.
package struct IntoError: Error, Equatable {
    package enum Cause: Equatable, Sendable {
        case failed
        case unavailable
        /// In the archive or the progress file.
        case file(EngineError)
        case interrupted(signal: Int32)
    }

    package var cause: Cause
    package var sentence: String

    init(_ cause: Cause, _ sentence: String) {
        self.cause = cause
        self.sentence = sentence
    }

    init(_ error: EngineError, outcome: String? = nil) {
        self.init(.file(error), error.sentence + (outcome.map { "; \($0)" } ?? ""))
    }
}

/// What a restore has done.
package struct IntoSummary: Codable, Equatable {
    package var clusterId: String
    /// In all runs together.
    package var keys: UInt64
    package var bytes: UInt64
    /// Of `keys`: left as they were. In a dry run, all that exist.
    package var kept: UInt64
    /// Of `keys`, in this run: those whose TTL has passed by this machine's clock.
    package var expired: UInt64
    package var wasResumed: Bool
}
