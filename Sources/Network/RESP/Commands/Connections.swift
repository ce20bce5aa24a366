internal import Keyspace

extension Command {
    private static let flags = ["noscript", "loading", "stale", "fast"]
    private static let open = flags + ["no_auth"]

    static let connections = [
        connection("ping", -1, flags, "Returns PONG or the given message.") { words throws(CommandError) in
            guard words.left < 2 else { throw CommandError("ERR wrong number of arguments for 'ping' command") }
            return .say(words.isAtEnd ? .text("PONG") : .bytes(try words.next()))
        },
        connection("echo", 2, flags, "Returns the given message.") { words throws(CommandError) in
            .say(.bytes(try words.next()))
        },
        connection("hello", -1, open, "Chooses the protocol's version.") { .turn(.hello($0.rest())) },
        connection("auth", -2, open, "Authenticates the connection.") { words throws(CommandError) in
            guard words.left < 3 else { throw .syntax }
            let first = try words.next()
            guard !words.isAtEnd else { return .turn(.authenticate(user: nil, password: first)) }
            return .turn(.authenticate(user: first, password: try words.next()))
        },
        connection("acl", -2, flags, group: "server", "Inspects users. Change them with `flotilla user`.") {
            _ throws(CommandError) in throw .syntax
        }.with([
            connection("acl|whoami", 2, flags, group: "server", "Returns the connection's user.") { _ in .turn(.whoAmI)
            },
            connection("acl|users", 2, flags, group: "server", "Lists the user names.") { _ in
                .turn(.listUsers(withRules: false))
            },
            connection("acl|list", 2, flags, group: "server", "Lists the users and their permissions.") { _ in
                .turn(.listUsers(withRules: true))
            },
        ]),
        connection("quit", -1, open, "Closes the connection.") { _ in .turn(.quit) },
        connection("reset", 1, open, "Resets the connection state.") { _ in .turn(.reset) },
        connection("select", 2, flags, "Selects a database. Only standalone mode has more than one.") {
            words throws(CommandError) in
            let number: Int = Int(try words.integer())
            if number == words.database.number { return .say(.ok) }
            guard words.database.isStandalone else { throw CommandError("ERR SELECT is not allowed in cluster mode") }
            guard RedisDatabase.standalone.indices.contains(number) else {
                throw CommandError("ERR DB index is out of range")
            }
            return .turn(.select(RedisDatabase.standalone[number]))
        },
        connection("readonly", 1, flags, group: "cluster", "Lets a follower serve linearizable reads.") { _ in
            .turn(.followerReads(true))
        },
        connection("readwrite", 1, flags, group: "cluster", "Ends READONLY mode.") { _ in .turn(.followerReads(false))
        },
        connection("asking", 1, flags, group: "cluster", "Does nothing: a shard has one owner at any time.") { _ in
            .say(.ok)
        },
        connection("client", -2, flags, "Manages client connections.") { _ throws(CommandError) in throw .syntax }
            .with(clients),
        connection("multi", 1, flags, group: "transactions", "Begins a transaction.") { _ in .turn(.multi) },
        connection("exec", 1, flags, group: "transactions", "Executes the transaction.") { _ in .turn(.exec) },
        connection("discard", 1, flags, group: "transactions", "Discards the transaction.") { _ in .turn(.discard) },
        connection("unwatch", 1, flags, group: "transactions", "Unwatches all keys.") { _ in .turn(.unwatch) },
        Command("watch", -2, .all, flags, group: "transactions", "Aborts the next transaction if these keys change.") {
            .turn(.watch($0.rest()))
        },
    ]

    private static func connection(
        _ name: String, _ arity: Int, _ flags: [String], group: String = "connection", _ summary: String,
        make: @escaping @Sendable (inout Arguments) throws(CommandError) -> Request
    ) -> Command {
        Command(name, arity, .none, flags, group: group, summary, make: make)
    }

    private static let clients = [
        connection("client|id", 2, flags, "Returns the connection ID.") { _ in .turn(.clientID) },
        connection("client|getname", 2, flags, "Returns the connection name.") { _ in .turn(.name) },
        connection("client|info", 2, flags, "Describes this connection.") { _ in .ask(.clients(.own)) },
        connection("client|list", -2, flags, "Lists connections.") {
            words throws(CommandError) in .ask(.clients(try choice(&words)))
        },
        connection("client|setname", 3, flags, "Sets the connection name.") { words throws(CommandError) in
            .turn(.setName(try name(try words.next())))
        },
        connection("client|setinfo", 4, flags, "Sets the client's LIB-NAME or LIB-VER.") {
            words throws(CommandError) in
            let (field, value) = (try words.word(), try words.next())
            guard ["LIB-NAME", "LIB-VER"].contains(field) else {
                throw CommandError("ERR Unrecognized option '\(field.lowercased())'")
            }
            return .turn(.setInfo(field, try name(value, of: field.lowercased())))
        },
        connection("client|reply", 3, flags, "ON, OFF, or SKIP for the next command.") { words throws(CommandError) in
            switch try words.word() {
            case "ON": return .turn(.replies(.on))
            case "OFF": return .turn(.replies(.off))
            case "SKIP": return .turn(.replies(.skip))
            default: throw .syntax
            }
        },
        connection("client|no-evict", 3, flags, "Has no effect.", make: nothing),
        connection("client|no-touch", 3, flags, "Does nothing: nothing is evicted.", make: nothing),
        connection("client|kill", -3, flags, "Closes connections.") { words throws(CommandError) in
            .turn(.kill(try filter(&words)))
        },
    ]

    private static func nothing(_ words: inout Arguments) throws(CommandError) -> Request {
        guard ["ON", "OFF"].contains(try words.word()) else { throw .syntax }
        return .say(.ok)
    }

    /// Of a name: it is kept as long as its connection, and told to whoever lists them.
    private static let nameBytesMax = 256

    /// What a connection, or the library behind it, calls itself.
    static func name(_ text: [UInt8], of what: String? = nil) throws(CommandError) -> [UInt8] {
        guard text.allSatisfy({ (0x21...0x7E).contains($0) }) else {
            throw CommandError(
                "ERR \(what ?? "Client names") cannot contain spaces, newlines or special characters.")
        }
        guard text.count <= nameBytesMax else {
            throw CommandError("ERR \(what ?? "Client names") cannot have more than \(nameBytesMax) bytes.")
        }
        return text
    }

    private static let kinds = ["NORMAL", "MASTER", "REPLICA", "SLAVE", "PUBSUB"]

    /// Returns `nil` for the replication types, which no client has.
    private static func isSubscriber(_ words: inout Arguments) throws(CommandError) -> Bool? {
        let kind = try words.text()
        guard kinds.contains(kind.uppercased()) else { throw CommandError("ERR Unknown client type '\(kind)'") }
        return ["NORMAL": false, "PUBSUB": true][kind.uppercased()]
    }

    private static func choice(_ words: inout Arguments) throws(CommandError) -> ClientChoice {
        guard !words.isAtEnd else { return .all }
        switch (try words.word(), words.left) {
        case ("TYPE", 1): return try isSubscriber(&words).map { .kind(isSubscriber: $0) } ?? .some([])
        case ("ID", 1...):
            var ids: [Int64] = []
            while !words.isAtEnd { ids.append(try words.integer(or: CommandError("ERR Invalid client ID"))) }
            return .some(ids)
        default: throw .syntax
        }
    }

    private static func filter(_ words: inout Arguments) throws(CommandError) -> ClientFilter {
        var filter = ClientFilter()
        if words.left == 1 {
            filter.address = try words.text()
            filter.isOldStyle = true
            filter.skipsItself = false
            return filter
        }
        while !words.isAtEnd {
            let option = try words.word()
            guard !words.isAtEnd else { throw .syntax }
            switch option {
            case "ID":
                let error = CommandError("ERR client-id should be greater than 0")
                let id = try words.integer(or: error)
                guard id > 0 else { throw error }
                filter.id = id
            case "ADDR": filter.address = try words.text()
            case "LADDR": filter.localAddress = try words.text()
            case "TYPE":
                filter.isSubscriber = try isSubscriber(&words)
                if filter.isSubscriber == nil { filter.isEmpty = true }
            case "USER": filter.user = try words.text()
            case "SKIPME":
                switch try words.word() {
                case "YES": filter.skipsItself = true
                case "NO": filter.skipsItself = false
                default: throw .syntax
                }
            default: throw .syntax
            }
        }
        return filter
    }
}
