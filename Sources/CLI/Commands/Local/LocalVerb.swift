import ArgumentParser
import Client
import Engines
import FlotillaClientCommands
import FlotillaCommandSupport
import FlotillaDashboard
import FlotillaListeners
import FlotillaServer
internal import FlotillaSystem
import FlotillaTLS
import FoundationEssentials
internal import Glibc
internal import Keyspace
import Logging

struct LocalVerb: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "local",
        abstract: "Run a cluster of hand-run nodes on this machine until Ctrl-C.",
        discussion: """
            Starts each node as a process on loopback and joins the groups. Restarting with the same --data-dir \
            keeps the data, even on other ports. A node that exits is restarted after 3 s.

            Example:
              flotilla local --engine mixed --resp --dashboard-port 8080
            """)

    struct EngineChoice: ExpressibleByArgument, Equatable {
        static let mixed: EngineChoice = EngineChoice("mixed")
        static var allValueStrings: [String] { EngineName.allValueStrings + [mixed.rawValue] }
        static var defaultCompletionKind: CompletionKind { .list(allValueStrings) }

        let rawValue: String
        var defaultValueDescription: String { rawValue }

        init(_ name: String) { rawValue = name }

        init?(argument: String) {
            rawValue = argument.lowercased()
            guard Self.allValueStrings.contains(rawValue) else { return nil }
        }
    }

    @Option(help: "Shard groups, 1 to 32.") var groups = 2
    @Option(help: "Replicas per group, 1 to 9.") var replicas = 3
    @Option(help: "Controller nodes, 1 to 9.") var controllers = 3
    @Option(help: "Shards of a new cluster, 1 to 1024.") var shards = 64
    @Option(help: "\(EngineName.choices); with mixed, the nodes of a group use different engines.") var engine:
        EngineChoice =
            EngineChoice(EngineName.default.rawValue)
    @Option(help: "Directory for data and logs (default: data/local).", transform: ArgumentText.path)
    var dataDir = "data/local"
    @Option(help: "First controller port. Groups use +100, +200, and so on, up to 65535.") var basePort =
        50_051
    @Option(help: "Applied log entries to retain for lagging followers.") var retain: UInt64 =
        10_000
    @Option(help: "Also serve the dashboard on this port, 0 to 65535; 0 picks a free port.") var dashboardPort: Int?
    @Option(
        help: "Memory limit per node for requests and responses (default: see `group serve --help`).",
        transform: Units.mebibytes)
    var memoryBudget: Int?
    @OptionGroup var sizing: SizingOptions
    @Option(
        help: "Limit per second for each node's transfers, such as 50MiB (default: none).", transform: Units.mebibytes)
    var moveRate: Int?
    @Option(help: TuningHelp.moveTimeout, transform: Units.wholeSeconds)
    var moveTimeout: Int = ServeOptions.moveTimeoutDefault
    @Flag(help: "Also serve Redis clients, on each group node's port plus 50 (see docs/guides/redis.md).") var resp =
        false
    @Flag(help: "With --resp: forward commands to the owning group, for clients without cluster support.")
    var respProxy = false
    @Flag(help: "Like --resp, but act as one ordinary Redis server with 16 databases.")
    var respStandalone: Bool = false
    @Flag(help: "With --resp: allow FLUSHALL and FLUSHDB.") var respFlush = false
    @Flag(help: "Use TLS and authentication on every port, with certificates in certs/ under --data-dir.") var secure:
        Bool = false
    @OptionGroup var actions: DashboardActions

    mutating func validate() throws {
        if respStandalone { resp = true }
        if respProxy, respStandalone {
            throw ValidationError("--resp-proxy and --resp-standalone map keys differently; give one.")
        }
        if !resp, respProxy || respFlush { throw ValidationError("--resp-proxy and --resp-flush are for --resp.") }
        if dataDir.isEmpty { throw ValidationError("--data-dir names no directory.") }
        if !secure, CertificateWriter.exists(LocalSecurity.directory(in: dataDir).node) {
            throw ValidationError("\(dataDir) holds a secure cluster; give --secure, or another --data-dir.")
        }
        try require("--groups", groups, in: 1...32)
        try require("--replicas", replicas, in: 1...9)
        try require("--controllers", controllers, in: 1...9)
        try require("--shards", shards, in: ArgumentLimits.shards)
        if let dashboardPort { try require("--dashboard-port", dashboardPort, in: ArgumentLimits.port) }
        if let memoryBudget { try require("--memory-budget", memoryBudget, in: ServeOptions.memoryBudgetRange) }
        if let moveRate { try require("--move-rate", moveRate, in: ServeOptions.moveRateRange) }
        try require("--move-timeout", moveTimeout, in: ServeOptions.moveTimeoutRange, "seconds")
        for kind in (0..<replicas).compactMap({ EngineName(rawValue: engine($0)) }) {
            try sizing.check(for: kind, nodesPerHost: nodeCount)
        }
        if dashboardPort == nil, actions.allowActions || !actions.allowHost.isEmpty {
            throw ValidationError("--allow-actions and --allow-host are for the dashboard; give --dashboard-port.")
        }
        // So that the last node of the last group has a port, too.
        let above = max(controllers, 100 * groups + replicas + (resp ? Self.respDistance : 0)) - 1
        try require("--base-port", basePort, in: 1...(65_535 - above))
    }

    private static let respDistance = 50

    private var nodeCount: Int { controllers + groups * replicas }

    private func respPort(_ group: Int, _ node: Int) -> Int { basePort + 100 * group + Self.respDistance + node }

    private func redisArguments(_ group: Int, _ node: Int) -> [String] {
        guard resp else { return [] }
        return ["--resp-port", "\(respPort(group, node))"] + (respProxy ? ["--resp-proxy"] : [])
            + (respStandalone ? ["--resp-standalone"] : []) + (respFlush ? ["--resp-flush"] : [])
    }

    private func addresses(_ group: Int, _ count: Int) -> [String] {
        (0..<count).map { "localhost:\(basePort + 100 * group + $0)" }
    }

    private func engine(_ node: Int) -> String {
        engine == .mixed ? EngineName.durable[node % EngineName.durable.count].rawValue : engine.rawValue
    }

    func run() async throws {
        let signals = StopSignals()
        let controllerAddresses = addresses(0, controllers)
        var supervisor: LocalSupervisor = LocalSupervisor()
        // Children read to the end of this pipe, which comes when this process ends, however it ends.
        let lifeline = try makePipe().reading
        func launch(_ name: String, _ arguments: [String]) throws {
            try supervisor.start(name) { try self.launch(name, arguments, lifeline: lifeline) }
        }
        defer { Self.stop(supervisor.processes) }
        let respAddresses =
            resp ? (1...groups).flatMap { group in (0..<replicas).map { "localhost:\(respPort(group, $0))" } } : []
        for address in controllerAddresses + (1...groups).flatMap({ addresses($0, replicas) }) + respAddresses {
            guard let endpoint = Address(address) else { continue }
            do throws(ListenError) { try endpoint.checkIsFree() } catch {
                note("flotilla: \(error.description), for example with --base-port")
                throw Exit.unavailable
            }
        }
        let security: LocalSecurity? = secure ? try LocalSecurity(dataDirectory: dataDir) : nil
        // Before anything else: a port that is taken is known at once, and the page shows how the cluster comes up.
        var dashboard: DashboardServer?
        if let dashboardPort {
            var options: DashboardOptions = DashboardOptions(
                listen: Address(host: "127.0.0.1", port: dashboardPort), controllers: controllerAddresses,
                interval: .seconds(1), allowActions: actions.allowActions, hosts: actions.allowHost)
            options.tls = try security?.dashboardTLS()
            dashboard = try await startDashboard(options, logLevel: .warning)
        }
        try makeDirectories(dataDir)
        guard directoryEntries(dataDir) != nil else {
            note("flotilla: \(dataDir) is not a readable directory; give another --data-dir")
            throw Exit.failed
        }
        for node in 0..<controllers {
            try launch(
                "controller-\(node)",
                [
                    "controller", "serve", "--id", "\(node)", "--cluster",
                    controllerAddresses.joined(separator: ","),
                    "--db", "\(dataDir)/controller-\(node)", "--engine", engine(node), "--shards", "\(shards)",
                    "--retain", "\(retain)",
                ])
        }
        for group in 1...groups {
            let cluster = addresses(group, replicas)
            for node in 0..<replicas {
                try launch(
                    "group-\(99 + group)-\(node)",
                    [
                        "group", "serve", "--id", "\(node)", "--gid", "\(99 + group)", "--cluster",
                        cluster.joined(separator: ","), "--controllers", controllerAddresses.joined(separator: ","),
                        "--db", "\(dataDir)/group-\(99 + group)-\(node)", "--engine", engine(node),
                        "--retain", "\(retain)", "--move-timeout", "\(moveTimeout)",
                    ] + redisArguments(group, node) + sizing.arguments)
            }
        }
        let children: [ChildProcess] = supervisor.processes
        note("starting \(children.count) nodes; data and logs in \(dataDir)")
        try await join(controllerAddresses, security?.client ?? .plaintext, children, signals)
        if !signals.isRaised {
            try await security?.enableAuthentication(at: controllerAddresses)
            var lines = [
                "ready: groups \(groups), nodes of each \(replicas), controllers \(controllers), engine \(engine.rawValue)",
                "use it: export FLOTILLA_ENDPOINTS=\(controllerAddresses.joined(separator: ","))"
                    + (security?.exports ?? ""),
                "        flotilla kv put hello world; flotilla kv get hello; flotilla group status",
            ]
            if let security {
                lines.append("login: user \(LocalSecurity.admin), initial password in \(security.passwordFile)")
            }
            if resp {
                lines.append(
                    "redis: redis-cli \(respProxy || respStandalone ? "" : "-c ")-p \(respPort(1, 0))"
                        + (security?.redisFlags ?? ""))
            }
            if let dashboard { lines.append("dashboard: \(secure ? "https" : "http")://\(dashboard.endpoint)") }
            try StandardOutput.writeLine(lines.joined(separator: "\n"))
        }
        while !signals.isRaised {
            supervisor.restartExitedNodes(logDirectory: dataDir)
            try await Task.sleep(for: .milliseconds(100))
        }
        ServerLog.write("stopping")
        dashboard?.stop()
    }

    private func launch(
        _ name: String, _ arguments: [String], lifeline: Int32
    ) throws -> ChildProcess {
        let budget = memoryBudget.map { ["--memory-budget", "\($0)"] } ?? []
        let rate = moveRate.map { ["--move-rate", "\($0)"] } ?? []
        let tls: [String] = secure ? ["--certs-dir", LocalSecurity.directory(in: dataDir).path] : []
        let path = "\(dataDir)/\(name).log"
        let log = open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0o644)
        guard log >= 0 else {
            note("flotilla: can't write \(path); make \(dataDir) writable, or give another --data-dir")
            throw Exit.failed
        }
        defer { close(log) }
        do throws(ChildFailure) {
            return try ChildProcess(
                arguments + budget + rate + tls + ["--nodes-per-host=\(nodeCount)", "--exit-with-parent"],
                input: lifeline, output: log, errors: log)
        } catch {
            note("flotilla: \(error)")
            throw Exit.failed
        }
    }

    /// Joins the groups that have not joined yet.
    private func join(
        _ controllers: [String], _ security: ClientSecurity, _ children: [ChildProcess], _ signals: StopSignals
    ) async throws {
        let client = ControllerClient(endpoints: controllers, deadline: .seconds(1), security: security)
        let end = Date().addingTimeInterval(60)
        var moved = [controllers] + (1...groups).map { addresses($0, replicas) }
        while !signals.isRaised {
            while let group = moved.last,
                try await Self.unlessStopped(signals, { await Self.isWhereItsLogSays(group, security) }) == true
            {
                moved.removeLast()
            }
            if let dead = children.first(where: { !$0.isRunning }) {
                note(
                    "flotilla: a node could not start: \(dead.arguments.prefix(6).joined(separator: " ")); see its log in \(dataDir)"
                )
                throw Exit.failed
            }
            if moved.isEmpty, let config = try? await client.query() {
                var missing: [GroupID: [String]] = [:]
                for group in 1...groups where config.map.groups[GroupID(UInt64(99 + group))] == nil {
                    missing[GroupID(UInt64(99 + group))] = addresses(group, replicas)
                }
                if missing.isEmpty { break }
                if let refusal = await refusal(of: missing, at: controllers, security) {
                    note("flotilla: \(refusal.message)")
                    throw refusal.exitCode
                }
            }
            if Date() > end {
                note("flotilla: the cluster has not come up after 60 s; see the logs in \(dataDir)")
                for obstacle in await obstacles(security) { note("flotilla: \(obstacle)") }
                throw Exit.unavailable
            }
            try await Task.sleep(for: .milliseconds(100))
        }
        // Ready means that every shard answers.
        var options = FlotillaClient.Options()
        options.deadline = .seconds(30)
        options.security = security
        let probe = FlotillaClient(endpoints: controllers, options: options)
        if !signals.isRaised {
            _ = try await Self.unlessStopped(signals) {
                try await report { () throws(ClientError) in try await probe.scan(limit: 1, keysOnly: true) }
            }
        }
        probe.close()
    }

    /// `nil`: it was cancelled, since this command is to end.
    @discardableResult
    private static func unlessStopped<Result: Sendable>(
        _ signals: StopSignals, _ body: @escaping @Sendable () async throws -> Result
    ) async throws -> Result? {
        let work = Task { try await body() }
        let watch = Task {
            await signals.wait()
            work.cancel()
        }
        defer { watch.cancel() }
        do { return try await work.value } catch {
            guard signals.isRaised else { throw error }
            return nil
        }
    }

    /// Whether the nodes of a group are at the addresses that its log has. After a start with other ports they are told
    /// where they are, one after the other: all of them are this command's.
    private static func isWhereItsLogSays(_ addresses: [String], _ security: ClientSecurity) async -> Bool {
        let client = StatusClient(timeout: .seconds(1), security: security)
        for address in addresses {
            guard let members = try? await client.members(address).members else { continue }
            for (number, address) in addresses.enumerated() {
                guard let member = members.first(where: { $0.id == UInt64(number) }), member.address != address
                else { continue }
                _ = try? await client.change(.update(id: member.id, address: address), at: address)
                return false
            }
            return true
        }
        return false
    }

    /// Why nodes don't take part, as far as they say so.
    private func obstacles(_ security: ClientSecurity) async -> [String] {
        let client = StatusClient(timeout: .seconds(1), security: security)
        var found: [String] = []
        for address in (0...groups).flatMap({ addresses($0, $0 == 0 ? controllers : replicas) }) {
            guard let obstacle = try? await client.node(address).obstacle else { continue }
            found.append("\(address): \(obstacle.sentence)")
        }
        return found
    }

    /// Joins the groups; `nil`: they have joined, or the next look at the map tells. A slow machine takes its time to elect
    /// leaders, and that is no reason to give up.
    private func refusal(of groups: [GroupID: [String]], at controllers: [String], _ security: ClientSecurity) async
        -> ClientError?
    {
        do throws(ClientError) {
            _ = try await ControllerClient(endpoints: controllers, deadline: .seconds(10), security: security).join(
                groups)
            return nil
        } catch {
            switch error.code {
            case .unavailable, .outcomeUnknown: return nil
            default: return error
            }
        }
    }

    private static func stop(_ children: [ChildProcess]) {
        for child in children where child.isRunning { child.terminate() }
        let end = Date().addingTimeInterval(10)
        for child in children {
            while child.isRunning, Date() < end { usleep(20_000) }
            if child.isRunning { child.kill() }
        }
    }
}
