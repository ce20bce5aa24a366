public import Engines
internal import FlotillaListeners
internal import FlotillaSharding
package import FlotillaTLS
public import Keyspace
internal import RaftLog

/// What a node is told when it starts.
public struct ServeOptions: Sendable {
    /// The node's number: its place in `cluster`.
    public var id: UInt64
    /// The group; 0 for the controller.
    public var gid: GroupID
    /// Addresses of the group's nodes, by number.
    public var cluster: [String]
    /// Addresses of the controller's nodes (groups only).
    public var controllers: [String]
    public var directory: String
    public var engine: EngineName
    /// Where to listen; `nil`: the node's own address in `cluster`.
    public var listen: String?
    /// The address of a managed replica that must not bootstrap. `cluster` then has no positions.
    package var joiningAddress: String?
    /// With `joiningAddress`: the IDs of the first nodes in `cluster`.
    package var memberIDs: [UInt64] = []
    /// Of a managed replica: its group's, from the registry.
    package var forkPoints: [ForkPoint] = []
    /// A managed replica's part of its host's budget, in MiB. It may be below `memoryBudgetRange`.
    package var memoryShareMebibytes: Int?
    /// Applies to all of the node's ports; `nil`: plaintext.
    package var tls: ServerTLS?
    package var securityLog: SecurityLog?
    /// Whether TLS clients without an identity are served while authentication is off.
    package var allowsAnonymous: Bool = false
    /// Shards of a new cluster (controller only).
    public var shardCount: Int
    public var retainedEntries: UInt64
    /// Where to serve metrics and health over HTTP, on the address of `listen`; 0: the system chooses; `nil`: nowhere.
    public var httpPort: Int?
    /// Where to serve Redis' clients, on the address of `listen`; 0: the system chooses; `nil`: nowhere (groups only).
    public var respPort: Int?
    /// The address in redirects and `CLUSTER` replies; `nil`: the node's host and `respPort`.
    package var respAdvertised: Address?
    /// A host's port that identifies itself as a Redis Sentinel; `nil`: none.
    package var sentinelPort: Int?
    /// What Redis' clients must say; `nil`: nothing.
    public var respPassword: [UInt8]?
    /// Answer Redis' clients for the keys of all groups.
    public var respProxy = false
    /// Presents the cluster as one Redis server with 16 databases, each in one slot.
    public var respStandalone: Bool = false
    /// Let Redis' clients delete all keys at once.
    public var respFlush = false
    /// Forward the gRPC key requests of clients that do not route by themselves.
    public var forwardsRequests: Bool = false
    /// Reads the files that these options came from again, and returns why a start would now fail.
    package var restartProblem: (@Sendable () -> String?)?
    /// Let the controller spread leaders over hosts.
    public var balancesLeaders: Bool = true
    /// What may be held for clients and peers at once, in MiB; `nil`: a share of the machine's memory.
    public var memoryBudgetMebibytes: Int?
    /// What one transfer of a shard or a snapshot to this node may take, in MiB a second; `nil`: what it can.
    public var moveRateMebibytes: Int?
    /// For so long a move may come no further before it is ended; 0: for ever (groups only).
    public var moveTimeoutSeconds: Int
    /// The pause between background consistency checks; 0 turns them off (groups only).
    public var checkIntervalSeconds: Int = Self.checkIntervalDefault
    /// The average rate at which a background check reads, in MiB per second (groups only).
    public var checkRateMebibytes: Int = Self.checkRateDefault
    /// In milliseconds.
    package var heartbeatInterval: Int = Self.heartbeatIntervalDefault
    package var electionTimeout: Int = Self.electionTimeoutDefault
    package var tuning: EngineTuning = EngineTuning()
    /// This node's share of the machine's cores.
    var cores: Int = 1
    /// The shard group replicas of a managed host, which share its disk.
    package var diskShares: Int = 1
    /// Of a managed replica's host, and otherwise empty.
    package var (hostID, zone): (String, String) = ("", "")
    /// While this file exists in a host's directory, its replicas keep their unarchived log.
    package static let keepLogName: String = "KEEP-LOG"

    package static let heartbeatIntervalDefault: Int = Int(RaftCore.Configuration().heartbeatInterval)
    package static let electionTimeoutDefault: Int = Int(RaftCore.Configuration().electionTimeout)
    public static let checkIntervalDefault: Int = 60
    public static let checkRateDefault: Int = 4

    public init(
        id: UInt64, gid: GroupID, cluster: [String], controllers: [String], directory: String, engine: EngineName,
        listen: String? = nil, shardCount: Int = 64, retainedEntries: UInt64 = 10_000, httpPort: Int? = nil,
        memoryBudgetMebibytes: Int? = nil, moveRateMebibytes: Int? = nil,
        moveTimeoutSeconds: Int = Self.moveTimeoutDefault
    ) {
        self.id = id
        self.gid = gid
        self.cluster = cluster
        self.controllers = controllers
        self.directory = directory
        self.engine = engine
        self.listen = listen
        self.shardCount = shardCount
        self.retainedEntries = retainedEntries
        self.httpPort = httpPort
        self.memoryBudgetMebibytes = memoryBudgetMebibytes
        self.moveRateMebibytes = moveRateMebibytes
        self.moveTimeoutSeconds = moveTimeoutSeconds
    }

    /// In MiB: below, the largest messages don't fit; above, it is a mistake.
    public static let memoryBudgetRange = (MemoryBudget.bytesMin >> 20)...(1 << 20)

    /// In MiB a second.
    public static let moveRateRange = 1...(1 << 20)

    /// In seconds.
    public static let moveTimeoutRange = 0...31_536_000
    public static let moveTimeoutDefault = Int(GroupDriver.moveTimeoutDefault / 1000)

    /// In milliseconds; `nil`: without end.
    var movePatience: Milliseconds? { moveTimeoutSeconds == 0 ? nil : Milliseconds(moveTimeoutSeconds) * 1000 }

    /// In bytes a second.
    var moveRate: UInt64? { moveRateMebibytes.map { UInt64($0) << 20 } }

    var memoryBudget: MemoryBudget {
        memoryShareMebibytes.map { MemoryBudget(exactly: $0 << 20) }
            ?? MemoryBudget(bytes: memoryBudgetMebibytes.map { $0 << 20 })
    }

    public var isController: Bool { gid == .controller }
    public var role: String { isController ? "controller" : "group" }
    public var address: String { joiningAddress ?? (cluster.indices.contains(Int(id)) ? cluster[Int(id)] : "") }
}

/// Why a node can't start, with the exit code of the program.
public struct ServeError: Error, CustomStringConvertible, Sendable {
    public var description: String
    public var exitCode: Int32

    public init(_ description: String, exitCode: Int32 = 1) {
        self.description = description
        self.exitCode = exitCode
    }
}

extension ServeOptions {
    /// For clients and members, and for HTTP and Redis' clients if they are served.
    func addressesToListenOn() throws(ServeError) -> [Address] {
        let endpoint = try validated()
        return [endpoint]
            + [httpPort, respPort, sentinelPort].compactMap { $0 }.map { Address(host: endpoint.host, port: $0) }
    }

    /// Checks what can be checked without touching anything.
    public func validated() throws(ServeError) -> Address {
        guard !cluster.isEmpty else {
            throw ServeError("-cluster names no node; give HOST:PORT,HOST:PORT,…", exitCode: 64)
        }
        for address in cluster + controllers where Address(toCall: address) == nil {
            throw ServeError("\"\(address)\" is not an address; give HOST:PORT", exitCode: 64)
        }
        guard Set(cluster).count == cluster.count else {
            throw ServeError("-cluster names an address twice: \(cluster.joined(separator: ","))", exitCode: 64)
        }
        guard id < UInt64(cluster.count) || joiningAddress != nil else {
            throw ServeError(
                "-id \(id) is not in -cluster, which names nodes 0 to \(cluster.count - 1)", exitCode: 64)
        }
        if !isController, controllers.isEmpty {
            throw ServeError("-ctrlers names no controller; give HOST:PORT,HOST:PORT,…", exitCode: 64)
        }
        if directory.isEmpty { throw ServeError("-db names no directory", exitCode: 64) }
        if !(1...1024).contains(shardCount) {
            throw ServeError("--shards \(shardCount) is out of range; give 1 to 1024", exitCode: 64)
        }
        if let httpPort, !(0...65_535).contains(httpPort) {
            throw ServeError("--http-port \(httpPort) is out of range; give 0 to 65535", exitCode: 64)
        }
        if let respPort, !(0...65_535).contains(respPort) {
            throw ServeError("--resp-port \(respPort) is out of range; give 0 to 65535", exitCode: 64)
        }
        if let given = memoryBudgetMebibytes, !Self.memoryBudgetRange.contains(given) {
            let range = Self.memoryBudgetRange
            throw ServeError(
                "--memory-budget \(given) is out of range; give \(range.lowerBound) to \(range.upperBound) MiB",
                exitCode: 64)
        }
        if let given = moveRateMebibytes, !Self.moveRateRange.contains(given) {
            let range = Self.moveRateRange
            throw ServeError(
                "--move-rate \(given): give MiB per second, \(range.lowerBound) to \(range.upperBound)", exitCode: 64)
        }
        if !Self.moveTimeoutRange.contains(moveTimeoutSeconds) {
            throw ServeError(
                "--move-timeout \(moveTimeoutSeconds): give seconds, 0 to \(Self.moveTimeoutRange.upperBound)",
                exitCode: 64)
        }
        let text = listen ?? address
        guard let endpoint = Address(text) else {
            throw ServeError("\"\(text)\" is not an address to listen on; give HOST:PORT", exitCode: 64)
        }
        guard endpoint.isIPAddress else {
            throw ServeError(
                "\"\(endpoint.host)\" is a name, not an IP address to bind to; give --listen IP:PORT",
                exitCode: 64)
        }
        return endpoint
    }
}
