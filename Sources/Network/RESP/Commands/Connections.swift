internal import FlotillaAuth
internal import FlotillaDataModel
internal import Keyspace

extension ReplyError {
    static let noCaching: ReplyError = ReplyError(
        "ERR client-side caching is not supported; disable it in the client, for example with DisableCache in valkey-go"
    )
}

extension Command {
    private static let flags = ["noscript", "loading", "stale", "fast"]
    private static let open = flags + ["no_auth"]

    static let connections = [
        Command("ping", -1, .authenticated, flags, "Returns PONG or the given message.") { words in
            guard words.remaining < 2 else { throw words.wrongArity }
            return .say(words.remaining == 0 ? .text("PONG") : .bytes(try words.next()))
        },
        Command("echo", 2, .authenticated, flags, "Returns the given message.") { words in
            .say(.bytes(try words.next()))
        },
        Command("hello", -1, .anyone, open, "Chooses the protocol's version.", make: hello),
        Command("auth", -2, .anyone, open, "Authenticates the connection.") { words in
            guard words.remaining < 3 else { throw ReplyError.syntax }
            let first = try words.next()
            guard words.remaining > 0 else { return .turn(.authenticate(user: nil, password: first)) }
            return .turn(.authenticate(user: first, password: try words.next()))
        },
        Command("acl", -2, .authenticated, flags, group: "server", "Inspects users. Change them with `flotilla user`.")
            .with([
                Command("acl|whoami", 2, .authenticated, flags, group: "server", "Returns the connection's user.") {
                    _ in .turn(.whoAmI)
                },
                Command("acl|users", 2, .admin, flags, group: "server", "Lists the user names.") { _ in
                    .turn(.listUsers(withRules: false))
                },
                Command("acl|list", 2, .admin, flags, group: "server", "Lists the users and their permissions.") { _ in
                    .turn(.listUsers(withRules: true))
                },
            ]),
        Command("quit", -1, .anyone, open, "Closes the connection.") { _ in .turn(.quit) },
        Command("reset", 1, .anyone, open, "Resets the connection state.") { _ in .turn(.reset) },
        Command("select", 2, .authenticated, flags, "Selects a database. Only standalone mode has more than one.") {
            words in
            let number: Int = try words.integer()
            if number == words.database.number { return .say(.ok) }
            guard words.database.isStandalone else { throw ReplyError("ERR SELECT is not allowed in cluster mode") }
            guard RedisDatabase.standalone.indices.contains(number) else {
                throw ReplyError("ERR DB index is out of range")
            }
            return .turn(.select(RedisDatabase.standalone[number]))
        },
        Command("readonly", 1, .authenticated, flags, group: "cluster", "Lets a follower serve linearizable reads.") {
            _ in
            .turn(.followerReads(true))
        },
        Command("readwrite", 1, .authenticated, flags, group: "cluster", "Ends READONLY mode.") { _ in
            .turn(.followerReads(false))
        },
        Command(
            "asking", 1, .authenticated, flags, group: "cluster", "Does nothing: a shard has one owner at any time."
        ) { _ in
            .say(.ok)
        },
        Command("client", -2, .authenticated, flags, "Manages client connections.").with(clients),
        Command("multi", 1, .authenticated, flags, group: "transactions", "Begins a transaction.") { _ in .turn(.multi)
        },
        Command("exec", 1, .authenticated, flags, group: "transactions", "Executes the transaction.") { _ in
            .turn(.exec)
        },
        Command("discard", 1, .authenticated, flags, group: "transactions", "Discards the transaction.") { _ in
            .turn(.discard)
        },
        Command("unwatch", 1, .authenticated, flags, group: "transactions", "Unwatches all keys.") { _ in
            .turn(.unwatch)
        },
        Command(
            "watch", -2, .authenticated, keys: .all, flags, group: "transactions",
            "Aborts the next transaction if these keys change."
        ) {
            .turn(.watch(try $0.rest()))
        },
    ]

    private static let clients = [
        Command("client|id", 2, .authenticated, flags, "Returns the connection ID.") { _ in .turn(.clientID) },
        Command("client|getname", 2, .authenticated, flags, "Returns the connection name.") { _ in .turn(.name) },
        Command("client|info", 2, .authenticated, flags, "Describes this connection.") { _ in .ask(.clients(.own)) },
        Command("client|list", -2, .monitor, flags, "Lists connections.") { words in .ask(.clients(try choice(words)))
        },
        Command("client|setname", 3, .authenticated, flags, "Sets the connection name.") { words in
            .turn(.setName(try name(try words.next())))
        },
        Command("client|setinfo", 4, .authenticated, flags, "Sets the client's LIB-NAME or LIB-VER.") { words in
            let (field, value) = (try words.keyword(), try words.next())
            guard ["LIB-NAME", "LIB-VER"].contains(field) else {
                throw ReplyError("ERR Unrecognized option '\(field.lowercased())'")
            }
            return .turn(.setInfo(field, try name(value, of: field.lowercased())))
        },
        Command("client|reply", 3, .authenticated, flags, "ON, OFF, or SKIP for the next command.") { words in
            switch try words.keyword() {
            case "ON": return .turn(.replies(.on))
            case "OFF": return .turn(.replies(.off))
            case "SKIP": return .turn(.replies(.skip))
            default: throw ReplyError.syntax
            }
        },
        Command("client|no-evict", 3, .authenticated, flags, "Has no effect.", make: nothing),
        Command("client|no-touch", 3, .authenticated, flags, "Does nothing: nothing is evicted.", make: nothing),
        Command("client|tracking", -3, .authenticated, flags, "Accepts OFF, and ON OPTIN, which tracks nothing.") {
            words in
            var options: [String] = []
            while words.remaining > 0 { options.append(try words.keyword()) }
            guard [["OFF"], ["ON", "OPTIN"]].contains(options.filter { $0 != "NOLOOP" }) else {
                throw ReplyError.noCaching
            }
            return .say(.ok)
        },
        Command("client|caching", 3, .authenticated, flags, "Fails, and so does the read that would be cached.") {
            words in
            guard try words.keyword() == "YES" else { throw ReplyError.noCaching }
            return .turn(.cacheNext)
        },
        Command("client|kill", -3, .admin, flags, "Closes connections.") { words in
            .turn(.kill(try filter(words)))
        },
    ]

    private static func hello(_ words: ClientCommand) throws -> Request {
        var hello: ConnectionTurn.Hello = (nil, nil, nil)
        if words.remaining > 0 {
            hello.version = try words.integer(or: ReplyError("ERR Protocol version is not an integer or out of range"))
            guard [2, 3].contains(hello.version) else { throw ReplyError("NOPROTO unsupported protocol version") }
        }
        while words.remaining > 0 {
            let option = try words.text()
            switch (option.uppercased(), words.remaining) {
            case ("AUTH", 2...): hello.login = (try words.next(), try words.next())
            case ("SETNAME", 1...): hello.name = try name(try words.next())
            default: throw ReplyError("ERR Syntax error in HELLO option '\(option)'")
            }
        }
        return .turn(.hello(hello))
    }

    private static func nothing(_ words: ClientCommand) throws -> Request {
        guard ["ON", "OFF"].contains(try words.keyword()) else { throw ReplyError.syntax }
        return .say(.ok)
    }

    /// Of a name: it is kept as long as its connection, and told to whoever lists them.
    private static let nameBytesMax = 256

    /// What a connection, or the library behind it, calls itself.
    static func name(_ text: [UInt8], of what: String? = nil) throws -> [UInt8] {
        guard text.allSatisfy({ (0x21...0x7E).contains($0) }) else {
            throw ReplyError(
                "ERR \(what ?? "Client names") cannot contain spaces, newlines or special characters.")
        }
        guard text.count <= nameBytesMax else {
            throw ReplyError("ERR \(what ?? "Client names") cannot have more than \(nameBytesMax) bytes.")
        }
        return text
    }

    private static let kinds = ["NORMAL", "MASTER", "REPLICA", "SLAVE", "PUBSUB"]

    /// Returns `nil` for the replication types, which no client has.
    private static func isSubscriber(_ words: ClientCommand) throws -> Bool? {
        let kind = try words.text()
        guard kinds.contains(kind.uppercased()) else { throw ReplyError("ERR Unknown client type '\(kind)'") }
        return ["NORMAL": false, "PUBSUB": true][kind.uppercased()]
    }

    private static func choice(_ words: ClientCommand) throws -> ClientChoice {
        guard words.remaining > 0 else { return .all }
        switch (try words.keyword(), words.remaining) {
        case ("TYPE", 1): return try isSubscriber(words).map { .kind(isSubscriber: $0) } ?? .some([])
        case ("ID", 1...):
            var ids: [Int64] = []
            while words.remaining > 0 { ids.append(Int64(try words.integer(or: ReplyError("ERR Invalid client ID")))) }
            return .some(ids)
        default: throw ReplyError.syntax
        }
    }

    private static func filter(_ words: ClientCommand) throws -> ClientFilter {
        var filter = ClientFilter()
        if words.remaining == 1 {
            filter.address = try words.text()
            filter.isOldStyle = true
            filter.skipsItself = false
            return filter
        }
        while words.remaining > 0 {
            let option = try words.keyword()
            guard words.remaining > 0 else { throw ReplyError.syntax }
            switch option {
            case "ID":
                let error = ReplyError("ERR client-id should be greater than 0")
                let id = try words.integer(or: error)
                guard id > 0 else { throw error }
                filter.id = Int64(id)
            case "ADDR": filter.address = try words.text()
            case "LADDR": filter.localAddress = try words.text()
            case "TYPE":
                filter.isSubscriber = try isSubscriber(words)
                if filter.isSubscriber == nil { filter.isEmpty = true }
            case "USER": filter.user = try words.text()
            case "SKIPME":
                switch try words.keyword() {
                case "YES": filter.skipsItself = true
                case "NO": filter.skipsItself = false
                default: throw ReplyError.syntax
                }
            default: throw ReplyError.syntax
            }
        }
        return filter
    }
}
