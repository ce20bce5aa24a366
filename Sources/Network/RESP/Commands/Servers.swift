internal import FlotillaAuth
internal import FlotillaDataModel
internal import Keyspace

extension Command {
    private static let flags = ["loading", "stale"]

    static let servers = [
        server("time", 1, .authenticated, "The node's clock.") { _ in .ask(.time) },
        server("role", 1, .authenticated, "Returns the node's replication role.") { _ in .ask(.role) },
        server("info", -1, .authenticated, "Returns server information.") { words in
            .ask(.info(try words.rest().map { $0.lowercasedText }))
        },
        Command(
            "wait", 3, .authenticated, flags, group: "generic", "Returns the number of followers in a write quorum."
        ) { words in
            _ = try words.integer()
            guard try words.integer(or: lateness) >= 0
            else { throw ReplyError("ERR timeout is negative") }
            return .ask(.replicas)
        },
        server("config", -2, .authenticated, "Reads and changes configuration settings.").with([
            server("config|get", -3, .authenticated, "The settings that match patterns.") { words in
                var patterns: [String] = []
                while words.remaining > 0 { patterns.append(try words.pattern().lowercasedText) }
                return .ask(.configuration(patterns))
            },
            server("config|set", -4, .admin, "Sets notify-keyspace-events for the whole cluster.", make: configure),
        ]),
        server("slowlog", -2, .authenticated, "Manages the slow log.").with([
            // The slow log holds other users' keys and values.
            server("slowlog|get", -2, .admin, "Returns the latest entries, 10 by default.", make: slowCommands),
            server("slowlog|len", 2, .monitor, "Returns the number of entries.") { _ in .ask(.slowLog(.length)) },
            server("slowlog|reset", 2, .admin, "Clears the slow log.") { _ in .ask(.slowLog(.reset)) },
        ]),
        Command("lolwut", -1, .authenticated, ["readonly", "fast"], group: "server", "Returns the server's name.") {
            _ in
            .say(.lines("Flotilla: a fleet of Raft groups.\n"))
        },
        server("cluster", -2, .authenticated, "Which node serves which slots.").with(cluster),
        server("command", -1, .authenticated, "Describes the supported commands.") { _ in
            .say(.array(sorted.map(\.description)))
        }
        .with(commands),
        Command(
            "flushall", -1, .admin, ["write"], group: "server",
            "Deletes the keys of all databases. Requires --resp-flush.",
            make: flush),
        Command(
            "flushdb", -1, .admin, ["write"], group: "server", "Deletes the database's keys. Requires --resp-flush.",
            make: flush),
        server(
            "flotilla.session", -2, .authenticated, "Numbers a write so that a retry is not executed twice.",
            make: session),
    ]

    private static let lateness = ReplyError("ERR timeout is not an integer or out of range")

    private static func server(
        _ name: String, _ arity: Int, _ permission: Permission, _ summary: String,
        make: Handler? = nil
    ) -> Command {
        Command(
            name, arity, permission, flags, group: name.hasPrefix("cluster") ? "cluster" : "server", summary, make: make
        )
    }

    private static func configure(_ words: ClientCommand) throws -> Request {
        let name = NotificationFlags.settingName
        guard words.remaining % 2 == 0 else { throw ReplyError.syntax }
        guard words.remaining == 2, try words.next().lowercasedText == name else {
            throw ReplyError("ERR CONFIG SET supports only \(name); use command-line flags for other settings")
        }
        guard let flags = NotificationFlags(letters: try words.next()) else {
            throw ReplyError(
                "ERR CONFIG SET failed (possibly related to argument '\(name)') - "
                    + "Invalid event class character. Use 'Ag$lshzxeKEtmdn'.")
        }
        return .ask(.setNotifications(flags))
    }

    private static func flush(_ words: ClientCommand) throws -> Request {
        let manner = words.remaining == 0 ? "SYNC" : try words.keyword()
        guard ["ASYNC", "SYNC"].contains(manner), words.remaining == 0 else { throw ReplyError.syntax }
        return .ask(.flush(allDatabases: words.spec.name == "flushall"))
    }

    private static func session(_ words: ClientCommand) throws -> Request {
        let token = try words.next()
        if words.remaining == 0, token.uppercasedText == "NEW" { return .ask(.newSession) }
        guard let (token, end) = SessionToken.read(token) else {
            throw ReplyError("ERR invalid session token; get one with FLOTILLA.SESSION NEW")
        }
        let sequence = try words.integer()
        let lowest = words.remaining == 0 ? sequence : try words.integer()
        guard sequence > 0, (1...sequence).contains(lowest), words.remaining == 0 else {
            throw ReplyError(
                "ERR give the write's sequence number, from 1, and optionally the lowest unacknowledged one")
        }
        return .turn(
            .number(
                SessionStamp(
                    token: token, end: end, sequence: UInt64(sequence), lowestUnanswered: UInt64(lowest))))
    }

    private static func slowCommands(_ words: ClientCommand) throws -> Request {
        guard words.remaining > 0 else { return .ask(.slowLog(.get(10))) }
        let error = ReplyError("ERR count should be greater than or equal to -1")
        let count = try words.integer(or: error)
        guard count >= -1 else { throw error }
        guard words.remaining == 0 else {
            throw ReplyError("ERR unknown subcommand or wrong number of arguments for 'GET'. Try SLOWLOG HELP.")
        }
        return .ask(.slowLog(.get(count < 0 ? nil : count)))
    }

    private static func isSlot(_ number: Int) -> Bool { (0..<Limits.slotCount).contains(number) }

    private static let cluster = [
        server("cluster|slots", 2, .authenticated, "Maps slots to nodes.") { _ in .ask(.cluster(.slots)) },
        server("cluster|shards", 2, .authenticated, "The groups, their slots and their nodes.") { _ in
            .ask(.cluster(.shards))
        },
        server("cluster|nodes", 2, .authenticated, "Lists the cluster's nodes.") { _ in .ask(.cluster(.nodes)) },
        server("cluster|info", 2, .authenticated, "Whether all slots are served.") { _ in .ask(.cluster(.info)) },
        server("cluster|myid", 2, .authenticated, "Returns this node's ID.") { _ in .ask(.cluster(.ownID)) },
        server("cluster|keyslot", 3, .authenticated, "The slot of a key.") { words in
            .say(.integer(Slot.of(try words.next())))
        },
        server("cluster|countkeysinslot", 3, .authenticated, "How many keys a slot has.") { words in
            let slot = try words.integer()
            guard isSlot(slot) else { throw ReplyError("ERR Invalid slot") }
            return .ask(.keysInSlot(slot, limit: nil))
        },
        server("cluster|getkeysinslot", 4, .authenticated, "Keys of a slot.") { words in
            let (slot, count) = (try words.integer(), try words.integer())
            guard isSlot(slot), count >= 0 else { throw ReplyError("ERR Invalid slot or number of keys") }
            return .ask(.keysInSlot(slot, limit: min(count, 100_000)))
        },
    ]

    // MARK: - What commands there are

    private static var sorted: [Command] { all.values.sorted { $0.name < $1.name } }

    private static func named(_ names: [[UInt8]]) -> [Command?] {
        names.map { name in
            let parts = name.lowercasedText.split(separator: "|", maxSplits: 1)
            guard let first = parts.first, let found = all[String(first)] else { return nil }
            return parts.count < 2 ? found : found.subcommands[parts[1].uppercased()]
        }
    }

    private static let commands = [
        server("command|count", 2, .authenticated, "Returns the number of entries.") { _ in .say(.integer(all.count)) },
        server("command|list", -2, .authenticated, "Lists command names.") { words in
            let names = sorted.flatMap { [$0.name] + $0.subcommands.values.map(\.name).sorted() }
            guard words.remaining > 0 else { return .say(.array(names.map { .string($0) })) }
            guard words.remaining == 3, try words.keyword() == "FILTERBY" else { throw ReplyError.syntax }
            let (filter, value) = (try words.keyword(), try words.pattern())
            guard ["PATTERN", "MODULE", "ACLCAT"].contains(filter) else { throw ReplyError.syntax }
            // There are neither modules nor categories.
            let pattern = Glob(Array(value.lowercasedText.utf8))
            let found = filter == "PATTERN" ? names.filter { pattern.matches(Array($0.utf8)) } : []
            return .say(.array(found.map { .string($0) }))
        },
        server("command|info", -2, .authenticated, "Returns command arity, flags and key positions.") { words in
            let names = try words.names()
            let meant = names.isEmpty ? sorted : named(names)
            return .say(.array(meant.map { $0?.description ?? .null }))
        },
        server("command|docs", -2, .authenticated, "Returns command summaries.") { words in
            let names = try words.names()
            let meant = names.isEmpty ? sorted : named(names).compactMap { $0 }
            return .say(.map(meant.flatMap { [.string($0.name), $0.documentation] }))
        },
        server("command|getkeys", -4, .authenticated, "Extracts the keys from a command.") { words in
            let words = try words.rest()
            guard let name = words.first, var meant = all[name.lowercasedText] else {
                throw ReplyError("ERR Invalid command specified")
            }
            if words.count > 1, let below = meant.subcommands[words[1].uppercasedText] { meant = below }
            if case .none = meant.spec.keys { throw ReplyError("ERR The command has no key arguments") }
            guard meant.spec.accepts(wordCount: words.count) else {
                throw ReplyError("ERR Invalid number of arguments specified for command")
            }
            let arguments = Array(words.dropFirst(meant.spec.nameLength))
            return .say(.array(meant.spec.keys.positions(in: arguments).sorted().map { .bytes(arguments[$0]) }))
        },
    ]

    /// As of Redis 7: name, arity, flags, places of keys, what nobody needs of categories, tips and key specifications, and
    /// the commands below it.
    private var description: RESPValue {
        let keys = keyRange
        return .array([
            .string(name), .integer(spec.arity), .set(flags.map { .text($0) }), .integer(keys.first),
            .integer(keys.last),
            .integer(keys.step), .set([]), .array([]), .array([]),
            .array(subcommands.values.sorted { $0.name < $1.name }.map(\.description)),
        ])
    }

    private var documentation: RESPValue {
        .map([.string("summary"), .string(spec.summary), .string("group"), .string(group)])
    }
}

extension ClientCommand {
    /// Commands' names.
    fileprivate func names() throws -> [[UInt8]] {
        guard remaining <= Self.namesMax else {
            throw ReplyError("ERR at most \(Self.namesMax) command names are allowed")
        }
        return try rest()
    }

    /// What each is answered is longer than its name by far.
    private static let namesMax = 512
}
