import ArgumentParser
import FlotillaCommandSupport
import FlotillaServer

/// The flags of `flotilla start` that it passes on to its replicas.
struct HostTuningOptions: ParsableArguments {
    @Option(help: "Total size of the host's caches and write buffers in MiB (default: a quarter of memory).")
    var cacheSize: Int?
    @Option(help: "The host's memory limit for requests and responses in MiB (default: a quarter of memory).")
    var memoryBudget: Int?
    @Option(help: ArgumentHelp("Override an engine setting; repeatable. Needs --engine.", valueName: "name=value"))
    var engineOption: [String] = []
    @Option(help: "Threads that serve connections in each of the host's processes, 1 to 16 (default: by core count).")
    var eventLoops: Int?
    @Option(help: "Rate limit for each replica's shard and snapshot transfers in MiB/s (default: unlimited).")
    var moveRate: Int?
    @Option(help: "Seconds between background consistency checks; 0 turns them off.")
    var checkInterval: Int = ServeOptions.checkIntervalDefault
    @Option(help: "MiB per second that a background consistency check reads.")
    var checkRate: Int = ServeOptions.checkRateDefault
    @Option(help: "Milliseconds between a leader's heartbeats, 10 to 10000.")
    var heartbeatInterval: Int = ServeOptions.heartbeatIntervalDefault
    @Option(help: "Milliseconds without a leader before an election, from 5 heartbeats to 60000.")
    var electionTimeout: Int = ServeOptions.electionTimeoutDefault
    @Option(help: "The HOST:PORT at which Redis clients reach this host.") var respAdvertise: String?
    @Option(help: "Require the password on this file's first line from Redis clients.", transform: ArgumentText.path)
    var respPasswordFile: String?
    @Flag(help: "Allow FLUSHALL and FLUSHDB.") var respFlush: Bool = false
    @Option(help: "trace, debug, info, notice, warning, error or critical.") var logLevel: String = "info"
    @Option(help: "The format of log lines.") var logFormat: ServerLog.Format = .text

    static func flags(_ values: [String: (any CustomStringConvertible)?]) -> [String] {
        values.compactMap { name, value in value.map { "--\(name)=\($0)" } }.sorted()
    }

    var nodeFlags: [String] {
        Self.flags([
            "move-rate": moveRate, "event-loops": eventLoops,
            "log-level": logLevel, "log-format": logFormat.rawValue,
        ])
    }

    var groupFlags: [String] { Self.flags(["check-interval": checkInterval, "check-rate": checkRate]) }
    var engineFlags: [String] { engineOption.map { "--engine-option=\($0)" } }
    var redisFlags: [String] {
        Self.flags(["resp-password-file": respPasswordFile]) + (respFlush ? ["--resp-flush"] : [])
    }

    /// Each replica gets its own value of these.
    var hostFlags: [String] {
        Self.flags([
            "heartbeat-interval": heartbeatInterval, "election-timeout": electionTimeout,
            "cache-size": cacheSize, "memory-budget": memoryBudget, "resp-advertise": respAdvertise,
        ])
    }
}
