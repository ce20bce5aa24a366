internal import FlotillaDataModel
internal import Keyspace

extension Command {
    private static let flags = ["loading", "stale"]

    static let servers = [
        server("time", 1, "The node's clock.") { _ in .ask(.time) },
        server("role", 1, "Returns the node's replication role.") { _ in .ask(.role) },
        server("info", -1, "Returns server information.") { words in
            .ask(.info(words.rest().map { Arguments.word($0).lowercased() }))
        },
        Command("wait", 3, flags, group: "generic", "Returns the number of followers in a write quorum.") {
            words throws(CommandError) in
            _ = try words.integer()
            guard try words.integer(or: lateness) >= 0
            else { throw CommandError("ERR timeout is negative") }
            return .ask(.replicas)
        },
        server("config", -2, "Reads configuration settings.", make: none).with([
            server("config|get", -3, "The settings that match patterns.") { words throws(CommandError) in
                var patterns: [String] = []
                while !words.isAtEnd { patterns.append(Arguments.word(try words.pattern()).lowercased()) }
                return .ask(.configuration(patterns))
            },
            server("config|set", -4, "Nodes are configured on their command line.") { _ throws(CommandError) in
                throw CommandError("ERR CONFIG SET is not known here; nodes are configured on their command line")
            },
        ]),
        server("slowlog", -2, "Manages the slow log.", make: none).with([
            server("slowlog|get", -2, "Returns the latest entries, 10 by default.", make: slowCommands),
            server("slowlog|len", 2, "Returns the number of entries.") { _ in .ask(.slowLog(.length)) },
            server("slowlog|reset", 2, "Clears the slow log.") { _ in .ask(.slowLog(.reset)) },
        ]),
        Command("lolwut", -1, ["readonly", "fast"], group: "server", "Returns the server's name.") { _ in
            .say(.lines("Flotilla: a fleet of Raft groups.\n"))
        },
        server("cluster", -2, "Which node serves which slots.", make: none).with(cluster),
        server("command", -1, "Describes the supported commands.") { _ in .say(.array(sorted.map(\.description))) }
            .with(commands),
        Command(
            "flushall", -1, ["write"], group: "server", "Deletes the keys of all databases. Requires --resp-flush.",
            make: flush),
        Command(
            "flushdb", -1, ["write"], group: "server", "Deletes the database's keys. Requires --resp-flush.",
            make: flush),
        server("flotilla.session", -2, "Numbers a write so that a retry is not executed twice.", make: session),
    ]

    private static let lateness = CommandError("ERR timeout is not an integer or out of range")

    /// Of one that does nothing without another word.
    private static func none(_ words: inout Arguments) throws(CommandError) -> Request { throw .syntax }

    private static func server(
        _ name: String, _ arity: Int, _ summary: String,
        make: @escaping @Sendable (inout Arguments) throws(CommandError) -> Request
    ) -> Command {
        Command(name, arity, .none, flags, group: name.hasPrefix("cluster") ? "cluster" : "server", summary, make: make)
    }

    private static func flush(_ words: inout Arguments) throws(CommandError) -> Request {
        let manner = words.isAtEnd ? "SYNC" : try words.word()
        guard ["ASYNC", "SYNC"].contains(manner), words.isAtEnd else { throw .syntax }
        return .ask(.flush(allDatabases: Arguments.word(words.all[0]) == "FLUSHALL"))
    }

    private static func session(_ words: inout Arguments) throws(CommandError) -> Request {
        let token = try words.next()
        if words.isAtEnd, Arguments.word(token) == "NEW" { return .ask(.newSession) }
        guard let (token, end) = SessionToken.read(token) else {
            throw CommandError("ERR invalid session token; get one with FLOTILLA.SESSION NEW")
        }
        let sequence = try words.integer()
        let lowest = words.isAtEnd ? sequence : try words.integer()
        guard sequence > 0, (1...sequence).contains(lowest), words.isAtEnd else {
            throw CommandError(
                "ERR give the write's sequence number, from 1, and optionally the lowest unacknowledged one")
        }
        return .turn(
            .number(
                SessionStamp(
                    token: token, end: end, sequence: UInt64(sequence), lowestUnanswered: UInt64(lowest))))
    }

    private static func slowCommands(_ words: inout Arguments) throws(CommandError) -> Request {
        guard !words.isAtEnd else { return .ask(.slowLog(.get(10))) }
        let error = CommandError("ERR count should be greater than or equal to -1")
        let count = try words.integer(or: error)
        guard count >= -1 else { throw error }
        guard words.isAtEnd else {
            throw CommandError("ERR unknown subcommand or wrong number of arguments for 'GET'. Try SLOWLOG HELP.")
        }
        return .ask(.slowLog(.get(count < 0 ? nil : Int(clamping: count))))
    }

    private static func isSlot(_ number: Int64) -> Bool { (0..<Int64(Limits.slotCount)).contains(number) }

    private static let cluster = [
        server("cluster|slots", 2, "Maps slots to nodes.") { _ in .ask(.cluster(.slots)) },
        server("cluster|shards", 2, "The groups, their slots and their nodes.") { _ in .ask(.cluster(.shards)) },
        server("cluster|nodes", 2, "Lists the cluster's nodes.") { _ in .ask(.cluster(.nodes)) },
        server("cluster|info", 2, "Whether all slots are served.") { _ in .ask(.cluster(.info)) },
        server("cluster|myid", 2, "Returns this node's ID.") { _ in .ask(.cluster(.ownID)) },
        server("cluster|keyslot", 3, "The slot of a key.") { words throws(CommandError) in
            .say(.integer(Slot.of(try words.next())))
        },
        server("cluster|countkeysinslot", 3, "How many keys a slot has.") { words throws(CommandError) in
            let slot = try words.integer()
            guard isSlot(slot) else { throw CommandError("ERR Invalid slot") }
            return .ask(.keysInSlot(Int(slot), limit: nil))
        },
        server("cluster|getkeysinslot", 4, "Keys of a slot.") { words throws(CommandError) in
            let (slot, count) = (try words.integer(), try words.integer())
            guard isSlot(slot), count >= 0 else { throw CommandError("ERR Invalid slot or number of keys") }
            return .ask(.keysInSlot(Int(slot), limit: Int(min(count, 100_000))))
        },
    ]

    // MARK: - What commands there are

    private static var sorted: [Command] { all.values.sorted { $0.name < $1.name } }

    private static func named(_ names: [[UInt8]]) -> [Command?] {
        names.map { name in
            let parts = Arguments.word(name).lowercased().split(separator: "|", maxSplits: 1)
            guard let first = parts.first, let found = all[String(first)] else { return nil }
            return parts.count < 2 ? found : found.subcommands[parts[1].uppercased()]
        }
    }

    private static let commands = [
        server("command|count", 2, "Returns the number of entries.") { _ in .say(.integer(all.count)) },
        server("command|list", -2, "Lists command names.") { words throws(CommandError) in
            let names = sorted.flatMap { [$0.name] + $0.subcommands.values.map(\.name).sorted() }
            guard !words.isAtEnd else { return .say(.array(names.map { .string($0) })) }
            guard words.left == 3, try words.word() == "FILTERBY" else { throw .syntax }
            let (filter, value) = (try words.word(), try words.pattern())
            guard ["PATTERN", "MODULE", "ACLCAT"].contains(filter) else { throw .syntax }
            // There are neither modules nor categories.
            let pattern = Glob(Array(Arguments.word(value).lowercased().utf8))
            let found = filter == "PATTERN" ? names.filter { pattern.matches(Array($0.utf8)) } : []
            return .say(.array(found.map { .string($0) }))
        },
        server("command|info", -2, "Returns command arity, flags and key positions.") { words throws(CommandError) in
            let names = try words.names()
            let meant = names.isEmpty ? sorted : named(names)
            return .say(.array(meant.map { $0?.description ?? .null }))
        },
        server("command|docs", -2, "Returns command summaries.") { words throws(CommandError) in
            let names = try words.names()
            let meant = names.isEmpty ? sorted : named(names).compactMap { $0 }
            return .say(.map(meant.flatMap { [.string($0.name), $0.documentation] }))
        },
        server("command|getkeys", -4, "Extracts the keys from a command.") { words throws(CommandError) in
            let words = words.rest()
            guard let name = words.first, var meant = all[Arguments.word(name).lowercased()] else {
                throw CommandError("ERR Invalid command specified")
            }
            if words.count > 1, let below = meant.subcommands[Arguments.word(words[1])] { meant = below }
            guard !meant.keys.isEmpty else { throw CommandError("ERR The command has no key arguments") }
            guard meant.takes(words.count) else {
                throw CommandError("ERR Invalid number of arguments specified for command")
            }
            return .say(.array(meant.keys.keys(of: words).map { .bytes($0) }))
        },
    ]

    /// As of Redis 7: name, arity, flags, places of keys, what nobody needs of categories, tips and key specifications, and
    /// the commands below it.
    private var description: RESPValue {
        .array([
            .string(name), .integer(arity), .set(flags.map { .text($0) }), .integer(keys.first), .integer(keys.last),
            .integer(keys.step), .set([]), .array([]), .array([]),
            .array(subcommands.values.sorted { $0.name < $1.name }.map(\.description)),
        ])
    }

    private var documentation: RESPValue {
        .map([.string("summary"), .string(summary), .string("group"), .string(group)])
    }
}

extension Arguments {
    /// Commands' names.
    fileprivate mutating func names() throws(CommandError) -> [[UInt8]] {
        guard left <= Self.namesMax else {
            throw CommandError("ERR at most \(Self.namesMax) command names are allowed")
        }
        return rest()
    }

    /// What each is answered is longer than its name by far.
    private static let namesMax = 512
}
