package import FlotillaAuth

extension Command {
    /// What the command requires of its caller. A command without a permission is refused.
    ///
    /// The request pipeline also checks each key and each scanned range.
    var permission: Permission? { !keys.isEmpty || name.hasSuffix("|help") ? .authenticated : Self.keyless[name] }

    /// Every command and subcommand that can be executed, by name.
    package static var permissions: [String: Permission?] {
        let commands: [Command] = all.values.flatMap {
            ($0.subcommands.isEmpty || $0.takes(1) ? [$0] : []) + $0.subcommands.values
        }
        return Dictionary(uniqueKeysWithValues: commands.map { ($0.name, $0.permission) })
    }

    private static let keyless: [String: Permission] = {
        let names: [Permission: [String]] = [
            .anyone: ["auth", "hello", "quit", "reset"],
            .authenticated: [
                "ping", "echo", "select", "readonly", "readwrite", "asking", "time", "wait", "lolwut", "multi", "exec",
                "discard", "unwatch", "flotilla.session", "keys", "scan", "randomkey", "acl|whoami", "script|load",
                "script|exists",
                // Each channel is checked like a key.
                "publish", "subscribe", "unsubscribe", "psubscribe", "punsubscribe",
                // Client libraries send these when they connect.
                "info", "role", "config|get", "client|id", "client|getname", "client|setname", "client|setinfo",
                "client|info",
                "client|reply", "client|no-evict", "client|no-touch", "cluster|slots", "cluster|shards",
                "cluster|nodes",
                "cluster|info", "cluster|myid", "cluster|keyslot", "cluster|countkeysinslot", "cluster|getkeysinslot",
                "command", "command|count", "command|list", "command|info", "command|docs", "command|getkeys",
            ],
            .monitor: [
                "dbsize", "client|list", "slowlog|len", "pubsub|channels", "pubsub|shardchannels", "pubsub|numsub",
                "pubsub|shardnumsub", "pubsub|numpat",
            ],
            // The slow log holds other users' keys and values.
            .admin: [
                "slowlog|get", "slowlog|reset", "flushall", "flushdb", "client|kill", "config|set", "acl|users",
                "acl|list", "script|flush", "script|kill",
            ],
        ]
        return Dictionary(uniqueKeysWithValues: names.flatMap { permission, names in names.map { ($0, permission) } })
    }()
}
