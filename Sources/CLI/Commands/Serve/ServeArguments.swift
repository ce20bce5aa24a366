public import ArgumentParser
public import Engines
import FlotillaCommandSupport
import FlotillaHost
import FlotillaListeners
import FlotillaServer
internal import FlotillaSystem
package import FlotillaTLS
internal import Glibc
package import Keyspace
import Logging

extension EngineName: ExpressibleByArgument {
    public init?(argument: String) {
        guard let name = EngineName(rawValue: argument.lowercased()), name.descriptor != nil else { return nil }
        self = name
    }

    public var defaultValueDescription: String { rawValue }
    public static var defaultCompletionKind: CompletionKind { .list(allValueStrings) }
    public static var allValueStrings: [String] { durable.map(\.rawValue) }
}
extension ServerTLS.Mode: ExpressibleByArgument {}
extension ForkPoint: ExpressibleByArgument {}

/// What both kinds of nodes are told, and how they run: until a signal, or until they can't.
struct ServeArguments: ParsableArguments {
    @Option(help: "Node ID: its zero-based position in --cluster.") var id: UInt64
    @Option(help: "Addresses of the group's nodes, HOST:PORT,…") var cluster: String
    @Option(help: "This node's data directory.", transform: ArgumentText.path) var db: String
    @Option(help: "\(EngineName.choices).") var engine: EngineName = .default
    @Option(help: "Bind address, IP:PORT (default: the node's address in --cluster).") var listen: String?
    @Option(help: "Applied log entries to retain for lagging followers.")
    var retain: UInt64 = 10_000
    @Option(
        help:
            "Serve /metrics, /healthz and /readyz on this port, 0 to 65535; 0 picks a free port.")
    var httpPort: Int?
    @Option(
        help: "Memory limit for requests and responses, at least 256MiB (default: an eighth of memory, up to 4GiB).",
        transform: Units.mebibytes)
    var memoryBudget: Int?
    @OptionGroup var sizing: SizingOptions
    @Option(help: "Nodes that share this machine's memory and cores, 1 to 1024. Defaults are sized for one share.")
    var nodesPerHost: Int = 1
    @Option(
        help: "Limit per second for the node's shard and snapshot transfers, such as 50MiB (default: none).",
        transform: Units.mebibytes)
    var moveRate: Int?
    @Option(help: TuningHelp.heartbeatInterval, transform: Units.milliseconds)
    var heartbeatInterval: Int = ServeOptions.heartbeatIntervalDefault
    @Option(help: TuningHelp.electionTimeout, transform: Units.milliseconds)
    var electionTimeout: Int = ServeOptions.electionTimeoutDefault
    @OptionGroup(title: "Security") var tls: ServerTLSOptions
    @Option(help: "allow and prefer also accept plaintext, and prefer connects to peers with TLS (default: require).")
    var tlsMode: ServerTLS.Mode?
    @Flag(help: "Forward gRPC key requests to the right leader, for clients that do not route by the shard map.")
    var forward: Bool = false
    @Flag(
        inversion: .prefixedNo,
        help: "Spread leaders over hosts. Off on a controller: for all groups; on a group node: for its group.")
    var leaderBalancing: Bool = true

    @OptionGroup var doors: DoorArguments
    @Option(help: "trace, debug, info, notice, warning, error or critical.") var logLevel = "info"
    @Option(help: "The format of log lines.") var logFormat: ServerLog.Format = .text
    @OptionGroup var file: ConfigOptions
    @Flag(help: .hidden) var exitWithParent = false
    /// Set by `flotilla start`, which reads the reason for a failure from standard output.
    @Flag(help: .hidden) var managed: Bool = false
    @Option(help: .hidden) var joiningAddress: String?
    @Option(help: .hidden) var memberId: [UInt64] = []
    @Option(help: .hidden) var forkPoint: [ForkPoint] = []
    @Option(help: .hidden) var memoryShare: Int?
    @Option(help: .hidden) var onHost: String = ""
    @Option(help: .hidden) var inZone: String = ""

    var addresses: [String] { commaList(cluster) }

    var logger: Logger { ServerLog.logger(Logger.Level(rawValue: logLevel.lowercased()) ?? .info) }

    struct Running: Sendable {
        /// Returns once `failure` says something, or the task is cancelled.
        var untilFailure: @Sendable () async -> Void
        var failure: @Sendable () -> NodeFailure?
        var stop: @Sendable () async -> Void
    }

    func validate() throws {
        if Logger.Level(rawValue: logLevel.lowercased()) == nil {
            throw ValidationError(
                "There is no log level \"\(logLevel)\"; use trace, debug, info, notice, warning, error or critical.")
        }
        if engine == .memory { throw ValidationError("A server's --engine must be \(EngineName.choices).") }
        if tlsMode != nil, tls.files == nil {
            throw ValidationError("--tls-mode needs certificates; give --certs-dir.")
        }
        let nodes = try addressList(cluster, "--cluster")
        guard id < UInt64(nodes.count) || joiningAddress != nil else {
            throw ValidationError("--id \(id) is not in --cluster, which names nodes 0 to \(nodes.count - 1).")
        }
        if let listen, Address(listen) == nil { throw ValidationError("--listen takes IP:PORT, not \"\(listen)\".") }
        try require("--heartbeat-interval", heartbeatInterval, in: 10...10_000, "milliseconds")
        guard (5 * heartbeatInterval...60_000).contains(electionTimeout) else {
            throw ValidationError(
                "--election-timeout takes \(5 * heartbeatInterval) (5 times --heartbeat-interval) to 60000 milliseconds."
            )
        }
        if let httpPort { try require("--http-port", httpPort, in: ArgumentLimits.port) }
        if let memoryBudget { try require("--memory-budget", memoryBudget, in: ServeOptions.memoryBudgetRange, "MiB") }
        if let memoryShare {
            try require("--memory-share", memoryShare, in: 1...ServeOptions.memoryBudgetRange.upperBound)
        }
        if let moveRate { try require("--move-rate", moveRate, in: ServeOptions.moveRateRange, "MiB") }
        try require("--nodes-per-host", nodesPerHost, in: 1...1_024)
        try sizing.check(for: engine, nodesPerHost: nodesPerHost)
    }

    /// Sets the log format and the Raft timeouts, and loads the node's certificates.
    func complete(_ options: inout ServeOptions) throws {
        ServerLog.use(logFormat)
        (options.joiningAddress, options.memberIDs, options.memoryShareMebibytes) = (
            joiningAddress, memberId, memoryShare
        )
        (options.forkPoints, options.hostID, options.zone) = (forkPoint, onHost, inZone)
        if managed, !options.isController { options.diskShares = nodesPerHost }
        try sizing.apply(to: &options, nodesPerHost: nodesPerHost)
        sizing.warnIfCacheExceedsMemory(nodesPerHost: managed ? 1 : nodesPerHost)
        (options.heartbeatInterval, options.electionTimeout) = (heartbeatInterval, electionTimeout)
        let log: SecurityLog = SecurityLog(level: logger.logLevel)
        options.securityLog = log
        options.tls = try tls.load(mode: tlsMode ?? .require, nodeAddress: Address(options.address), log: log)
        options.allowsAnonymous = doors.insecure || (try? options.validated())?.isLoopback == true
    }

    /// The node's listeners that accept plaintext. They share one address.
    static func doors(of options: ServeOptions) throws(ServeError) -> [Door] {
        let endpoint = try options.validated()
        if options.requiresTLS { return [] }
        var doors = [Door(endpoint, to: "read and change everything")]
        if let port = options.httpPort {
            doors.append(Door(Address(host: endpoint.host, port: port), to: "read the node's metrics"))
        }
        if let port = options.respPort {
            let address = Address(host: endpoint.host, port: port)
            doors.append(
                Door(
                    address, to: "run Redis commands", asksForPassword: options.respPassword != nil,
                    passwordOption: "--resp-password-file"))
        }
        return doors
    }

    private func report(failure: String) {
        ServerLog.report(failure)
        if managed { try? StandardOutput.writeLine(failure) }
    }

    /// Turns the errors of a server's start into a message and an exit code.
    func reportingStartFailure<Value>(_ body: () async throws -> Value) async throws -> Value {
        do { return try await body() } catch let error as ServeError {
            report(failure: error.description)
            throw ExitCode(error.exitCode)
        } catch let error as ListenError {
            report(failure: error.description)
            throw Exit.unavailable
        } catch let error as EngineError {
            report(failure: error.description)
            throw Exit.failed
        }
    }

    func run(_ options: ServeOptions, _ start: () async throws -> Running) async throws {
        try await reportingStartFailure { try doors.allow(Self.doors(of: options)) }
        if file.checkConfig {
            try await reportingStartFailure { _ = try await options.checkStart(isDryRun: true) }
            return try StandardOutput.writeLine("the configuration is valid")
        }
        let running = try await reportingStartFailure(start)
        let signals = StopSignals(exitWithParent: exitWithParent)
        logger.info("flotilla \(serverBuild) started", metadata: ["engine": "\(engine)", "pid": "\(getpid())"])
        await withTaskGroup { group in
            group.addTask { await signals.wait() }
            group.addTask { await running.untilFailure() }
            await group.next()
            group.cancelAll()
        }
        // Asked once more: a signal may come together with the end of the replica.
        if let failure = running.failure() {
            report(failure: failure.description)
            // Nothing can be saved any more; leaving at once can't make it worse.
            fflush(nil)
            if managed, case .stopped(let error) = failure {
                ProcessEnd.now(error == .divergedCopy ? SupervisedProcess.divergence : SupervisedProcess.storageFailure)
            }
            ProcessEnd.now(Exit.failed.rawValue)
        }
        logger.info("shutting down")
        await running.stop()
        logger.info("shutdown complete")
        // Connections are still open and end with the process, without the handlers of a normal end: other threads run.
        fflush(nil)
        ProcessEnd.now(0)
    }
}
