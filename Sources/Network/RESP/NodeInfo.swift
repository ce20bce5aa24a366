public import Keyspace

/// What `INFO` answers, in Redis' sections and with the names that tools look for.
public struct NodeInfo: Sendable {
    public var version = ""
    public var port = 0
    public var uptimeSeconds: UInt64 = 0
    public var clients = 0
    public var blockedClients: Int = 0
    public var memoryBytes: UInt64 = 0
    public var commands: UInt64 = 0
    public var replication: Replication = Replication()
    /// By database number.
    public var keys: [UInt64] = []
    /// The node answers for the keys of all others too: its clients need not know of a cluster.
    public var isProxied = false
    /// Set on a Sentinel port.
    package var sentinel: SentinelView?

    public init() {}

    /// - Parameter sections: in small letters; none, `all`, `default` or `everything`: all of them.
    public func text(_ sections: [String]) -> String {
        var parts: [String] = []
        let listed = sentinel.map { all.prefix(2) + [("Sentinel", $0.info)] } ?? all
        for (name, fields) in listed where Self.includes(name.lowercased(), in: sections) {
            parts.append("# \(name)\r\n" + fields.map { "\($0.0):\($0.1)\r\n" }.joined())
        }
        return parts.joined(separator: "\r\n")
    }

    public static func includes(_ section: String, in sections: [String]) -> Bool {
        sections.isEmpty || !Set(sections).isDisjoint(with: [section, "all", "default", "everything"])
    }

    private var mode: String { sentinel != nil ? "sentinel" : isProxied ? "standalone" : "cluster" }

    private var all: [(String, [(String, String)])] {
        [
            (
                "Server",
                [
                    ("redis_version", Conversation.redisVersion), ("redis_mode", mode),
                    ("flotilla_version", version), ("tcp_port", "\(port)"), ("uptime_in_seconds", "\(uptimeSeconds)"),
                    ("uptime_in_days", "\(uptimeSeconds / 86_400)"),
                ]
            ),
            ("Clients", [("connected_clients", "\(clients)"), ("blocked_clients", "\(blockedClients)")]),
            ("Memory", [("used_memory", "\(memoryBytes)"), ("maxmemory", "0"), ("maxmemory_policy", "noeviction")]),
            ("Persistence", [("loading", "0"), ("aof_enabled", "1"), ("aof_last_write_status", "ok")]),
            ("Stats", [("total_commands_processed", "\(commands)")]),
            ("Replication", replication.fields),
            ("Cluster", [("cluster_enabled", isProxied ? "0" : "1")]),
            (
                "Keyspace",
                keys.indices.filter { keys[$0] > 0 }.map { ("db\($0)", "keys=\(keys[$0]),expires=0,avg_ttl=0") }
            ),
        ]
    }
}

extension NodeInfo {
    /// A node's Raft role in the terms of Redis. Offsets are log indexes.
    public struct Replication: Sendable {
        public var isReplica: Bool = false
        /// The Redis address of a replica's leader, if it is known.
        public var leader: Address?
        public var offset: UInt64 = 0
        public var followerCount: Int = 0
        public var followers: [(address: Address, offset: UInt64)] = []

        public init() {}

        /// The reply to `ROLE`.
        public var role: RESPValue {
            let position: RESPValue = .integer(Int64(clamping: offset))
            if isReplica {
                let port: Int = leader?.port ?? 0
                return .array([
                    .string("slave"), .string(leader?.host ?? "?"), .integer(port),
                    .string(leader == nil ? "connect" : "connected"), position,
                ])
            }
            let listed: [RESPValue] = followers.map {
                .array([.string($0.address.host), .string("\($0.address.port)"), .string("\($0.offset)")])
            }
            return .array([.string("master"), position, .array(listed)])
        }

        fileprivate var fields: [(String, String)] {
            guard isReplica else {
                return [
                    ("role", "master"), ("connected_slaves", "\(followerCount)"), ("master_repl_offset", "\(offset)"),
                ]
            }
            return [
                ("role", "slave"), ("master_host", leader?.host ?? "?"), ("master_port", "\(leader?.port ?? 0)"),
                ("master_link_status", leader == nil ? "down" : "up"), ("slave_repl_offset", "\(offset)"),
                ("connected_slaves", "0"),
            ]
        }
    }
}
