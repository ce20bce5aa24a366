import ArgumentParser
import Client
import Engines
import FlotillaClientCommands
import FlotillaCommandSupport
import FlotillaHost
import FlotillaListeners
import FlotillaPlacement
import FlotillaServer
internal import FlotillaSystem
import FlotillaTLS
import Glibc
import Keyspace
import Logging

struct StartCommand: AsyncParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "start", abstract: "Run a host, with all the replicas that the cluster assigns to it.",
        discussion: """
            A host on loopback without --join is a cluster by itself. Otherwise, start every host and run `flotilla \
            init` once. Replicas use the 99 ports above --listen.

            Example:
              flotilla start --data-dir data --listen 10.0.0.1:5000 --certs-dir certs \\
                --join 10.0.0.1:5000,10.0.0.2:5000,10.0.0.3:5000
            """)

    @Option(help: "The host's data directory.", transform: ArgumentText.path) var dataDir: String = "flotilla-host"
    @Option(help: "The gRPC address, HOST:PORT. A host name binds to all interfaces (default: 127.0.0.1:50051).")
    var listen: String?
    @Option(help: "The name or IP address at which others reach this host (default: the one in --listen).")
    var advertise: String?
    @Option(help: "The addresses of some hosts of the cluster, HOST:PORT,… It may include this host.") var join: String?
    @Option(help: "The hosts that have kept their directories at new addresses, OLD=NEW,… Give it to every host.")
    var moved: String?
    @Option(help: "The host's failure domain. A group's replicas are spread over zones.") var zone: String?
    @Option(help: "\(EngineName.choices) (default: the directory's engine, or \(EngineName.default)).") var engine:
        EngineName?
    @Flag(help: "Convert existing replicas to --engine, one at a time.") var convert: Bool = false
    @Option(help: "The port for Redis clients (default: 1 above --listen, or 6379 without it).") var respPort: Int?
    @Option(help: "The port for the dashboard, health and metrics (default: 2 above --listen, or 8080 without it).")
    var httpPort: Int?
    @Option(help: "A port that identifies itself as a Redis Sentinel, such as 26379, for clients that check this.")
    var sentinelPort: Int?
    @OptionGroup var tuning: HostTuningOptions
    @OptionGroup(title: "Security") var tls: ServerTLSOptions
    @Option(help: "allow and prefer also accept plaintext, and prefer connects to peers with TLS (default: require).")
    var tlsMode: ServerTLS.Mode?
    @OptionGroup var dashboard: DashboardActions
    @OptionGroup var doors: DoorArguments
    @OptionGroup var file: ConfigOptions
    @Flag(help: .hidden) var exitWithParent: Bool = false

    private var endpoint: Address { listen.flatMap { Address($0) } ?? Address(host: "127.0.0.1", port: 50_051) }
    private var bound: Address { endpoint.isIPAddress ? endpoint : Address(host: "0.0.0.0", port: endpoint.port) }
    private var address: Address { advertise.map { Address($0) ?? Address(host: $0, port: endpoint.port) } ?? endpoint }

    private var ports: (redis: Int, http: Int) {
        (
            respPort ?? (listen == nil ? 6_379 : endpoint.port + 1),
            httpPort ?? (listen == nil ? 8_080 : endpoint.port + 2)
        )
    }

    func validate() throws {
        if let listen, Address(listen) == nil { throw ValidationError("--listen takes HOST:PORT, not \"\(listen)\".") }
        if address.isNobodys { throw ValidationError("Others cannot reach \(address); add --advertise HOST.") }
        if address.port != endpoint.port { throw ValidationError("--advertise must have the port of --listen.") }
        if let problem = ManagedHost.problem(address: "\(address)", zone: zone ?? "") { throw ValidationError(problem) }
        if let join { _ = try addressList(join, "--join") }
        _ = try addressChanges()
        if dataDir.isEmpty { throw ValidationError("--data-dir names no directory.") }
        if engine == nil, convert || !tuning.engineOption.isEmpty {
            throw ValidationError("\(convert ? "--convert" : "--engine-option") needs --engine.")
        }
        let flags = [("--resp-port", ports.redis), ("--http-port", ports.http), ("--sentinel-port", sentinelPort)]
        for case (let flag, let port?) in flags {
            try require(flag, port, in: 1...65_535)
            if port == endpoint.port || (4..<ManagedHost.portSpan).contains(port - endpoint.port) {
                throw ValidationError("\(flag) \(port) is reserved for gRPC and the replicas; choose another port.")
            }
        }
        if ports.redis == ports.http { throw ValidationError("--resp-port and --http-port must differ.") }
        if [ports.redis, ports.http].contains(sentinelPort) {
            throw ValidationError("--sentinel-port must differ from the Redis and HTTP ports.")
        }
        _ = try asGroupNode()
    }

    private func addressChanges() throws -> AddressChanges {
        do { return try AddressChanges(commaList(moved ?? "")) } catch { throw ValidationError(error.message + ".") }
    }

    private var nodeFlags: [String] {
        let values = [
            "certs-dir": tls.certsDir, "tls-ca": tls.tlsCa, "tls-cert": tls.tlsCert, "tls-key": tls.tlsKey,
            "tls-mode": tlsMode?.rawValue,
        ]
        return HostTuningOptions.flags(values) + (doors.insecure ? ["--insecure"] : []) + tuning.nodeFlags
    }

    /// The host's flags as those of one node, so that they are validated and loaded in the same way.
    private func asGroupNode() throws -> GroupVerb.Serve {
        let own = [
            "--gid=1", "--id=0", "--cluster=\(address)", "--db=.", "--engine=\(engine ?? .default)",
            "--resp-port=\(ports.redis)",
        ]
        do {
            return try GroupVerb.Serve.parse(
                own + nodeFlags + tuning.groupFlags + tuning.engineFlags + tuning.redisFlags + tuning.hostFlags)
        } catch { throw ValidationError(GroupVerb.Serve.message(for: error)) }
    }

    private func hostOptions(_ node: GroupVerb.Serve) throws -> HostOptions {
        let defaults = ServeOptions.defaultMemory
        let memory = HostMemory(
            cache: tuning.cacheSize ?? defaults.cache, budget: tuning.memoryBudget ?? 2 * defaults.budget)
        var gateway = ServeOptions(
            id: 0, gid: .controller, cluster: ["\(address)"], controllers: [], directory: dataDir,
            engine: engine ?? .default, listen: "\(bound)", httpPort: ports.http,
            memoryBudgetMebibytes: memory.gatewayBudget)
        try node.resp.complete(&gateway)
        gateway.sentinelPort = sentinelPort
        gateway.restartProblem = RestartCheck.make(file, passwordFile: tuning.respPasswordFile)
        try node.serve.complete(&gateway)
        var options = HostOptions(gateway: gateway, memory: memory)
        (options.join, options.zone) = (commaList(join ?? ""), zone ?? "")
        (options.engine, options.converts) = (engine, convert)
        options.initializesItself = join == nil && address.isLoopback
        options.moved = try addressChanges()
        if options.gateway.clientSecurity.usesTLS, let files = tls.files, let own = files.own {
            options.clientFlags = ["--tls-ca=\(files.ca)", "--tls-cert=\(own.certificate)", "--tls-key=\(own.key)"]
        }
        (options.nodeFlags, options.groupFlags) = (nodeFlags, tuning.groupFlags)
        (options.engineOptions, options.redisFlags) = (tuning.engineOption, tuning.redisFlags)
        return options
    }

    func run() async throws {
        let node = try asGroupNode()
        let options = try hostOptions(node)
        try await node.serve.reportingStartFailure {
            try doors.allow(ServeArguments.doors(of: options.gateway))
            let (isDryRun, log) = (file.checkConfig, node.serve.logger)
            // A start must not create the directory if its ports are taken. Beside a running host, a wrong directory
            // would look like a port conflict.
            if !isDryRun { try options.gateway.checkPortsAndDirectory(isDryRun: false) }
            let agent = try HostAgent(options, isDryRun: isDryRun, log: log)
            guard isDryRun else { return try await serve(agent, options, log: log) }
            try options.gateway.checkPortsAndDirectory(isDryRun: true)
            try await agent.checkCluster()
            try StandardOutput.writeLine("the configuration is valid")
        }
    }

    private func serve(_ agent: HostAgent, _ options: HostOptions, log: Logger) async throws {
        let signals = StopSignals(exitWithParent: exitWithParent)
        try await agent.start()
        try await HostHTTP(options: options.gateway, actions: dashboard, agent: agent).serve(log: log)
        log.notice(
            "flotilla \(serverBuild) started: gRPC on \(address), Redis on port \(ports.redis), HTTP on port \(ports.http)",
            metadata: ["data": "\(dataDir)", "pid": "\(getpid())"])
        let running = Task { try await agent.run() }
        Task {
            await signals.wait()
            running.cancel()
        }
        let result = await running.result
        log.notice("shutting down")
        await agent.stop()
        try result.get()
        log.notice("shutdown complete")
        ProcessEnd.now(0)
    }
}
