internal import FlotillaDataModel
public import Keyspace

/// One of Redis' commands: how it is called, and what it asks for.
public struct Command: Sendable {
    /// Turns the answers to a command's steps into one to its client.
    public typealias Reading = @Sendable (_ answers: ArraySlice<KeyAnswer>, _ time: UInt64) -> RESPValue

    enum Request: Sendable {
        case say(RESPValue)
        /// Steps on keys of one slot.
        case take([any KeyCommand], isAllOrNothing: Bool = false, Reading)
        case ask(NodeQuestion)
        /// Something that concerns the connection alone.
        case turn(ConnectionTurn)
    }

    /// Which arguments are keys, as `COMMAND` says it: the first one, the last one (from the end, if negative) and how far they
    /// are apart; 0: none.
    struct Keys: Sendable {
        var first = 0
        var last = 0
        var step = 0
        /// Returns the key positions of a command in which they depend on other arguments.
        var find: (@Sendable ([[UInt8]]) -> [Int])?

        static let none = Keys()
        static let one = Keys(first: 1, last: 1, step: 1)
        static let two = Keys(first: 1, last: 2, step: 1)
        static let all = Keys(first: 1, last: -1, step: 1)
        static let pairs = Keys(first: 1, last: -1, step: 2)

        var isEmpty: Bool { first == 0 && find == nil }

        func positions(in arguments: [[UInt8]]) -> [Int] {
            if let find { return find(arguments).filter(arguments.indices.contains) }
            guard first > 0 else { return [] }
            let end = last < 0 ? arguments.count + last : last
            return Array(stride(from: first, through: min(end, arguments.count - 1), by: step))
        }

        func keys(of arguments: [[UInt8]]) -> [[UInt8]] { positions(in: arguments).map { arguments[$0] } }
    }

    let name: String
    /// Words with the name; negative: at least so many.
    let arity: Int
    let keys: Keys
    let flags: [String]
    let group: String
    let summary: String
    let make: @Sendable (inout Arguments) throws(CommandError) -> Request
    /// Its steps don't concern each other: they may be taken slot by slot where a node answers for all of them.
    var mayScatter = false
    /// Those below it, as CLIENT has some, by their names in capitals. Each counts its words with this command's name.
    private(set) var subcommands: [String: Command] = [:]

    init(
        _ name: String, _ arity: Int, _ flags: [String], group: String, _ summary: String,
        make: @escaping @Sendable (inout Arguments) throws(CommandError) -> Request
    ) {
        self.init(name, arity, .none, flags, group: group, summary, make: make)
    }

    init(
        _ name: String, _ arity: Int, _ keys: Keys, _ flags: [String], group: String = "string",
        _ summary: String, make: @escaping @Sendable (inout Arguments) throws(CommandError) -> Request
    ) {
        self.name = name
        self.arity = arity
        self.keys = keys
        self.flags = flags
        self.group = group
        self.summary = summary
        self.make = make
    }

    /// Parses a client's words, which must satisfy the arity. `make` sees stored keys.
    func parse(_ words: [[UInt8]], in database: RedisDatabase, scripts: (any ScriptStore)? = nil, seed: UInt64 = 0)
        throws(CommandError)
        -> Request
    {
        var stored: [[UInt8]] = words
        if database.isStandalone {
            for position in keys.positions(in: words) { stored[position] = database.storedKey(words[position]) }
        }
        var arguments: Arguments = Arguments(stored, from: name.utf8.contains(UInt8(ascii: "|")) ? 2 : 1, in: database)
        (arguments.scripts, arguments.seed) = (scripts, seed)
        return try make(&arguments)
    }

    var scattering: Command {
        var scattering = self
        scattering.mayScatter = true
        return scattering
    }

    /// One that has others below it, and says which with `HELP`.
    func with(_ others: [Command]) -> Command {
        var whole = self
        let own = name.uppercased()
        let lines =
            ["\(own) <subcommand> [<arg> [value] [opt] ...]. Subcommands are:"]
            + others.flatMap { [$0.verb, "    \($0.summary)"] } + ["HELP", "    Prints this help."]
        let help = Command("\(name)|help", 2, flags, group: group, "Prints this help.") { _ in
            .say(.array(lines.map { .text($0) }))
        }
        for command in others + [help] { whole.subcommands[command.verb] = command }
        return whole
    }

    /// What it is called below another one.
    private var verb: String { String(name.drop { $0 != "|" }.dropFirst()).uppercased() }

    /// As its client says it.
    var title: String { name.uppercased().replacing("|", with: " ") }

    func takes(_ count: Int) -> Bool { arity < 0 ? count >= -arity : count == arity }

    var wrongCount: RESPValue { .error("ERR wrong number of arguments for '\(name)' command") }

    static let all: [String: Command] = {
        var found: [String: Command] = [:]
        for command in [strings, numbers, lifetimes, keysAlone, connections, servers, pubSub, collections, scripts]
            .joined()
        {
            found[command.name] = command
        }
        return found
    }()
}

/// What a command's words are refused with.
struct CommandError: Error, Equatable {
    var text: String

    /// Some of them repeat what the client said, which may be anything.
    init(_ text: String) { self.text = text.utf8.count > 1_024 ? String(text.prefix(256)) + "…" : text }

    static let syntax = CommandError("ERR syntax error")
    static let notAnInteger = CommandError("ERR value is not an integer or out of range")
}

/// The words of a command, taken one after the other.
struct Arguments {
    let all: [[UInt8]]
    let database: RedisDatabase
    var scripts: (any ScriptStore)?
    /// For commands that draw random elements.
    var seed: UInt64 = 0
    private var place: Int

    /// - Parameter place: of the first word that isn't a name.
    init(_ all: [[UInt8]], from place: Int = 1, in database: RedisDatabase = .keyspace) {
        self.database = database
        self.all = all
        self.place = place
    }

    var isAtEnd: Bool { place >= all.count }
    var left: Int { all.count - place }

    mutating func next() throws(CommandError) -> [UInt8] {
        guard place < all.count else { throw .syntax }
        defer { place += 1 }
        return all[place]
    }

    mutating func rest() -> [[UInt8]] {
        defer { place = all.count }
        return Array(all[min(place, all.count)...])
    }

    /// In capitals: what an option or a subcommand is compared by.
    mutating func word() throws(CommandError) -> String { Self.word(try next()) }

    static func word(_ bytes: [UInt8]) -> String {
        String(decoding: bytes.map { (0x61...0x7A).contains($0) ? $0 - 0x20 : $0 }, as: UTF8.self)
    }

    /// For a `Glob`.
    mutating func pattern() throws(CommandError) -> [UInt8] {
        let pattern = try next()
        guard pattern.count <= Glob.bytesMax else {
            throw CommandError("ERR a pattern has at most \(Glob.bytesMax) bytes")
        }
        return pattern
    }

    mutating func text() throws(CommandError) -> String { String(decoding: try next(), as: UTF8.self) }

    mutating func integer(or error: CommandError = .notAnInteger) throws(CommandError) -> Int64 {
        guard let number = Self.integer(try next()) else { throw error }
        return number
    }

    /// As Redis reads one: no plus sign, no zeros in front.
    static func integer(_ text: [UInt8]) -> Int64? {
        guard let number = Int64(String(decoding: text, as: UTF8.self)), Array("\(number)".utf8) == text else {
            return nil
        }
        return number
    }
}

/// What only the node knows, or has to look through its shards for.
public enum NodeQuestion: Sendable, Equatable {
    case time, role
    case info([String])
    /// How many others have what was acknowledged.
    case replicas
    case configuration([String])
    case size
    case randomKey
    case keys(pattern: [UInt8])
    case scan(cursor: UInt64, pattern: [UInt8]?, count: Int, type: String?)
    case keysInSlot(Int, limit: Int?)
    case cluster(ClusterQuestion)
    case clients(ClientChoice)
    case slowLog(SlowLogQuestion)
    case flush(allDatabases: Bool)
    /// A token for `FLOTILLA.SESSION`.
    case newSession
    case publish(Publication)
    /// Compiles a script that `SCRIPT LOAD` has cached, and returns its name.
    case checkScript([UInt8])
    case subscribers(SubscriberQuery)

    /// A transaction couldn't show it what its steps so far have done.
    var goesThroughKeys: Bool {
        switch self {
        case .size, .randomKey, .keys, .scan, .keysInSlot, .flush: true
        case .time, .role, .info, .replicas, .configuration, .cluster, .clients, .slowLog, .newSession, .publish,
            .checkScript,
            .subscribers:
            false
        }
    }
}

/// Whom `CLIENT LIST` and `CLIENT INFO` are about.
public enum ClientChoice: Sendable, Equatable { case all, own, some([Int64]), kind(isSubscriber: Bool) }

public enum ClusterQuestion: Sendable, Equatable { case slots, shards, nodes, info, ownID }

public enum SlowLogQuestion: Sendable, Equatable {
    /// The newest; `nil`: all.
    case get(Int?)
    case length, reset
}

/// Which clients `CLIENT KILL` means; all that is given must hold.
public struct ClientFilter: Sendable, Equatable {
    public var id: Int64?
    public var address: String?
    public var user: String?
    public var isSubscriber: Bool?
    /// Of the node, as the client reached it.
    public var localAddress: String?
    /// There are no clients of the kind that is meant.
    public var isEmpty = false
    public var skipsItself = true
    /// As before Redis 2.8.12: one address, and an error if nobody is there.
    public var isOldStyle = false
}

/// What changes the connection itself.
enum ConnectionTurn: Sendable, Equatable {
    case hello([[UInt8]])
    case authenticate(user: [UInt8]?, password: [UInt8])
    case quit, reset
    case whoAmI
    case subscribe(Topic.Kind, [[UInt8]])
    case unsubscribe(Topic.Kind, [[UInt8]])
    case select(RedisDatabase)
    case followerReads(Bool)
    case listUsers(withRules: Bool)
    case multi, exec, discard, unwatch
    case watch([[UInt8]])
    case clientID, name
    case setName([UInt8])
    case setInfo(String, [UInt8])
    case replies(Replies)
    case kill(ClientFilter)
    /// The next write has this place in a session.
    case number(SessionStamp)

    enum Replies: Sendable { case on, off, skip }

    /// Everything else that a transaction is told it does later.
    var isTakenInTransaction: Bool {
        switch self {
        case .multi, .exec, .discard, .watch, .unwatch, .quit, .reset, .number: true
        default: false
        }
    }
}
