import ArgumentParser
import FlotillaCommandSupport
import FlotillaServer
internal import FlotillaSystem

/// The flags of `flotilla start` that it passes on to its replicas.
struct HostTuningOptions: ParsableArguments {
    @Option(
        help: "Total size of the host's caches and write buffers, such as 4GiB (default: a quarter of memory).",
        transform: Units.mebibytes)
    var cacheSize: Int?
    @Option(
        help: "Memory limit for requests and responses, such as 1GiB (default: a quarter of memory).",
        transform: Units.mebibytes)
    var memoryBudget: Int?
    @Option(help: ArgumentHelp("Override an engine setting; repeatable. Needs --engine.", valueName: "name=value"))
    var engineOption: [String] = []
    @OptionGroup var loops: EventLoopOptions
    @Option(
        help: "Limit per second for each replica's shard and snapshot transfers, such as 50MiB (default: none).",
        transform: Units.mebibytes)
    var moveRate: Int?
    @Option(help: TuningHelp.moveTimeout, transform: Units.wholeSeconds)
    var moveTimeout: Int = ServeOptions.moveTimeoutDefault
    @Option(help: TuningHelp.checkInterval, transform: Units.wholeSeconds)
    var checkInterval: Int = ServeOptions.checkIntervalDefault
    @Option(help: TuningHelp.checkRate, transform: Units.mebibytes)
    var checkRate: Int = ServeOptions.checkRateDefault
    @Option(help: TuningHelp.heartbeatInterval, transform: Units.milliseconds)
    var heartbeatInterval: Int = ServeOptions.heartbeatIntervalDefault
    @Option(help: TuningHelp.electionTimeout, transform: Units.milliseconds)
    var electionTimeout: Int = ServeOptions.electionTimeoutDefault
    @Option(help: "The HOST:PORT at which Redis clients reach this host.") var respAdvertise: String?
    @Option(help: "Require the password on this file's first line from Redis clients.", transform: ArgumentText.path)
    var respPasswordFile: String?
    @Flag(help: "Allow FLUSHALL and FLUSHDB.") var respFlush: Bool = false
    @Option(help: "trace, debug, info, notice, warning, error or critical. info adds elections and migrations.")
    var logLevel: String = "notice"
    @Option(help: "The format of log lines.") var logFormat: ServerLog.Format = .text

    static func flags(_ values: [String: (any CustomStringConvertible)?]) -> [String] {
        values.compactMap { name, value in value.map { "--\(name)=\($0)" } }.sorted()
    }

    var nodeFlags: [String] {
        Self.flags(["move-rate": moveRate, "log-level": logLevel, "log-format": logFormat.rawValue]) + loops.arguments
    }

    var groupFlags: [String] {
        Self.flags(["check-interval": checkInterval, "check-rate": checkRate, "move-timeout": moveTimeout])
    }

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
