import ArgumentParser
import FlotillaClientCommands
import FlotillaCommandSupport
import FlotillaDashboard
import FlotillaHost
import FlotillaListeners
import FlotillaServer
internal import FlotillaSystem
import FlotillaTLS
internal import Glibc
internal import Keyspace
import Logging

struct DashboardVerb: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "dashboard",
        abstract: "Serve the web dashboard by itself. Hosts have it built in.",
        discussion: """
            Shows nodes, shards, migrations and latencies. Read-only unless --allow-actions is set. Without \
            TLS anyone who can reach it can read all keys, so a non-loopback --listen requires --insecure. See \
            docs/operations/monitoring.md.

            Example:
              flotilla dashboard --endpoints localhost:50051 --port 8080
            """)

    @Option(
        name: [.customLong("endpoints"), .customLong("controllers"), .customLong("config-addrs")],
        help: endpointsHelp)
    var controllers: String?
    @Option(help: "HTTP port, 0 to 65535; 0 picks a free port.") var port = 8080
    @Option(help: "The address to listen on.") var listen = "127.0.0.1"
    @OptionGroup(title: "Security") var tls: ServerTLSOptions
    @OptionGroup var doors: DoorArguments
    @Option(help: "Polling interval, 100ms to 1m, such as 500ms or 5s.") var updateInterval = GoDuration(
        .seconds(5))
    @OptionGroup var actions: DashboardActions
    @Option(help: "trace, debug, info, notice, warning, error or critical.") var logLevel = "info"
    @Option(help: "The format of log lines.") var logFormat: ServerLog.Format = .text
    @OptionGroup var file: ConfigOptions

    func validate() throws {
        if Logger.Level(rawValue: logLevel.lowercased()) == nil {
            throw ValidationError(
                "There is no log level \"\(logLevel)\"; use trace, debug, info, notice, warning, error or critical.")
        }
        try require("--port", port, in: ArgumentLimits.port)
        if !Address(host: listen, port: port).isIPAddress {
            throw ValidationError("--listen takes an IP address, not \"\(listen)\".")
        }
        _ = try clusterEndpoints(controllers)
        if !(Duration.milliseconds(100)...Duration.seconds(60)).contains(updateInterval.value) {
            throw ValidationError("--update-interval takes 100ms to 1m.")
        }
    }

    func run() async throws {
        ServerLog.use(logFormat)
        let address = Address(host: listen, port: port)
        try doors.allow([
            Door(
                address, to: actions.allowActions ? "read every key and move shards" : "read every key",
                asksForPassword: tls.files != nil)
        ])
        let signals = StopSignals()
        var options = DashboardOptions(
            listen: address,
            controllers: try clusterEndpoints(controllers),
            interval: updateInterval.value,
            allowActions: actions.allowActions, hosts: actions.allowHost)
        let level: Logger.Level = Logger.Level(rawValue: logLevel.lowercased()) ?? .info
        options.tls = try tls.load(log: SecurityLog(level: level))
        options.allowsAnonymous = options.tls == nil || doors.insecure || address.isLoopback
        if file.checkConfig { return try StandardOutput.writeLine("the configuration is valid") }
        let server = try await startDashboard(options, logLevel: level)
        try StandardOutput.writeLine("dashboard: \(options.tls == nil ? "http" : "https")://\(server.endpoint)")
        ServerLog.logger(level).info("flotilla \(serverBuild) started")
        await signals.wait()
        ServerLog.logger(level).info("shutting down")
        server.stop()
        fflush(nil)
        ProcessEnd.now(0)
    }
}

struct DashboardActions: ParsableArguments {
    @Flag(help: "Allow shard migrations from the dashboard.") var allowActions = false
    @Option(help: "An additional host name to accept in dashboard requests.")
    var allowHost: [String] = []
}

func startDashboard(_ options: DashboardOptions, logLevel: Logger.Level) async throws -> DashboardServer {
    let logger: Logger = ServerLog.logger(logLevel)
    var options = options
    options.listHosts = { try await $0.hosts() }
    do { return try await DashboardServer(options, version: ServerVersion.current, log: logger) } catch {
        ServerLog.report("\(error)")
        throw Exit.unavailable
    }
}
