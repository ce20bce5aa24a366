/// What `INFO` answers, in Redis' sections and with the names that tools look for.
public struct NodeInfo: Sendable {
    public var version = ""
    public var port = 0
    public var uptimeSeconds: UInt64 = 0
    public var clients = 0
    public var memoryBytes: UInt64 = 0
    public var commands: UInt64 = 0
    public var replicas = 0
    public var keys: UInt64 = 0
    /// The node answers for the keys of all others too: its clients need not know of a cluster.
    public var isProxied = false

    public init() {}

    /// - Parameter sections: in small letters; none, `all`, `default` or `everything`: all of them.
    public func text(_ sections: [String]) -> String {
        let isAll = sections.isEmpty || !Set(sections).isDisjoint(with: ["all", "default", "everything"])
        var parts: [String] = []
        for (name, fields) in all where isAll || sections.contains(name.lowercased()) {
            parts.append("# \(name)\r\n" + fields.map { "\($0.0):\($0.1)\r\n" }.joined())
        }
        return parts.joined(separator: "\r\n")
    }

    private var all: [(String, [(String, String)])] {
        [
            (
                "Server",
                [
                    ("redis_version", Conversation.redisVersion), ("redis_mode", isProxied ? "standalone" : "cluster"),
                    ("flotilla_version", version), ("tcp_port", "\(port)"), ("uptime_in_seconds", "\(uptimeSeconds)"),
                    ("uptime_in_days", "\(uptimeSeconds / 86_400)"),
                ]
            ),
            ("Clients", [("connected_clients", "\(clients)")]),
            ("Memory", [("used_memory", "\(memoryBytes)"), ("maxmemory", "0"), ("maxmemory_policy", "noeviction")]),
            ("Persistence", [("loading", "0"), ("aof_enabled", "1"), ("aof_last_write_status", "ok")]),
            ("Stats", [("total_commands_processed", "\(commands)")]),
            ("Replication", [("role", "master"), ("connected_slaves", "\(replicas)")]),
            ("Cluster", [("cluster_enabled", isProxied ? "0" : "1")]),
            ("Keyspace", keys == 0 ? [] : [("db0", "keys=\(keys),expires=0,avg_ttl=0")]),
        ]
    }
}
