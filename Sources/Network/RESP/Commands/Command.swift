internal import FlotillaAuth
internal import FlotillaDataModel

/// A row of the command table with its permission and subcommands. Rows that the node executes have their handler here.
final class Command: Sendable {
    enum Request: Sendable {
        case say(RESPValue)
        case execute(CommandPlan)
        case ask(NodeQuestion)
        /// Changes only the connection.
        case turn(ConnectionTurn)
    }

    typealias Handler = @Sendable (ClientCommand) throws -> Request

    let spec: CommandSpec
    /// The request pipeline also checks each key and each scanned range. Channels are checked like keys.
    let permission: Permission
    /// As `COMMAND` reports them.
    let flags: [String]
    let group: String
    /// By their names in upper case.
    let subcommands: [String: Command]
    private let handler: Handler?

    var name: String { spec.name }
    var title: String { name.uppercased().replacing("|", with: " ") }

    /// The first key, the last key and the step, counted as `COMMAND` reports them.
    var keyRange: (first: Int, last: Int, step: Int) {
        switch spec.keys {
        case .range(let first, let last, let step):
            (first + spec.nameLength, last < 0 ? last : last + spec.nameLength, step)
        case .channels(let last): (1, last < 0 ? last : last + 1, 1)
        case .none, .counted, .custom: spec.effect == .store ? (1, 1, 1) : (0, 0, 0)
        }
    }

    private init(
        _ spec: CommandSpec, _ permission: Permission, _ flags: [String], _ group: String, _ handler: Handler?,
        subcommands: [String: Command] = [:]
    ) {
        (self.spec, self.permission, self.flags, self.group) = (spec, permission, flags, group)
        (self.handler, self.subcommands) = (handler, subcommands)
    }

    /// - Parameter make: may be `nil` if the command needs a subcommand.
    convenience init(
        _ name: String, _ arity: Int, _ permission: Permission, keys: CommandSpec.Keys = .none, _ flags: [String],
        group: String = "connection", _ summary: String, make: Handler? = nil
    ) {
        self.init(CommandSpec(unlogged: name, arity, keys: keys, summary), permission, flags, group, make)
    }

    private convenience init(_ spec: CommandSpec, group: String) {
        var flags = spec.effect == .none ? [] : [spec.traits.contains(.writes) ? "write" : "readonly"]
        if spec.traits.contains(.addsData) { flags.append("denyoom") }
        if spec.flags.contains(.fast) { flags.append("fast") }
        if spec.mayBlock { flags.append("blocking") }
        if group == "scripting" { flags.append("noscript") }
        if case .range = spec.keys {} else { flags.append("movablekeys") }
        self.init(spec, .authenticated, flags, group, nil)
    }

    /// Parses a client's words, which must satisfy the arity.
    func parse(_ words: [[UInt8]], in database: RedisDatabase, scripts: (any ScriptStore)?, seed: UInt64) -> Request {
        let call = ClientCommand(spec, words, in: database, scripts: scripts)
        do { return try handler?(call) ?? .execute(call.plan(seed: seed)) } catch { return .say(RESPValue(error)) }
    }

    /// Adds subcommands, and `HELP` to list them.
    func with(_ others: [Command]) -> Command {
        func key(_ command: Command) -> String { command.name.dropFirst(name.count + 1).uppercased() }
        let lines =
            ["\(title) <subcommand> [<arg> [value] [opt] ...]. Subcommands are:"]
            + others.flatMap { [key($0), "    \($0.spec.summary)"] } + ["HELP", "    Prints this help."]
        let help = Command("\(name)|help", 2, .authenticated, flags, group: group, "Prints this help.") { _ in
            .say(.array(lines.map { .text($0) }))
        }
        let all = Dictionary(uniqueKeysWithValues: (others + [help]).map { (key($0), $0) })
        return Command(spec, permission, flags, group, handler, subcommands: all)
    }

    static let all: [String: Command] = {
        let rows = CommandSpec.groups.flatMap { group in group.commands.map { Command($0, group: group.name) } }
        let parents = [
            Command("xgroup", -2, .authenticated, [], group: "stream", "Manages consumer groups."),
            Command("xinfo", -2, .authenticated, [], group: "stream", "Inspects a stream."),
            Command("object", -2, .authenticated, [], group: "generic", "Inspects a value."),
            Command("memory", -2, .authenticated, [], group: "server", "Reports the size of a key."),
        ].map { parent in parent.with(rows.filter { $0.name.hasPrefix(parent.name + "|") }) }
        let lists = [
            rows.filter { $0.spec.nameLength == 1 }, parents, keyspace, connections, servers, pubSub, scripts, sentinel,
        ]
        return Dictionary(uniqueKeysWithValues: lists.joined().map { ($0.name, $0) })
    }()
}
