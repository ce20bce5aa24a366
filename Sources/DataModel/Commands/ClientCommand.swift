internal import Keyspace

/// A command as a Redis client or a script sent it. Its keys include the database prefix.
public final class ClientCommand: ArgumentReader {
    public let database: RedisDatabase
    public let scripts: (any ScriptStore)?

    /// - Parameter words: must satisfy the arity.
    public init(_ spec: CommandSpec, _ words: [[UInt8]], in database: RedisDatabase, scripts: (any ScriptStore)?) {
        (self.database, self.scripts) = (database, scripts)
        var arguments = words
        if database.isStandalone {
            arguments.removeFirst(spec.nameLength)
            for index in spec.keys.positions(in: arguments) { arguments[index] = database.storedKey(arguments[index]) }
        }
        super.init(spec, arguments, from: database.isStandalone ? 0 : spec.nameLength)
    }

    /// Throws a `ReplyError` if the command cannot be routed or translated.
    public func plan(seed: UInt64) throws -> CommandPlan {
        if case .translate(let translate)? = spec.handler { return try translate(self) }
        let command = TypedCommand(
            spec, try rest(), keyPrefixLength: database.prefix.count, seed: spec.flags.contains(.random) ? seed : 0)
        try command.checkNamesKey()
        return CommandPlan([try spec.rewrite?(command) ?? command])
    }
}

/// The log commands for a client's command, and the conversion of their results to its reply.
public struct CommandPlan: Sendable {
    public typealias Formatter = @Sendable (_ results: ArraySlice<CommandResult>, _ time: UInt64) -> Reply

    public static let firstResult: Formatter = { results, _ in results.first?.reply ?? .null }

    public let commands: [any KeyCommand]
    public let isAllOrNothing: Bool
    public let reply: Formatter

    public init(_ commands: [any KeyCommand], isAllOrNothing: Bool = false, _ reply: @escaping Formatter = firstResult)
    {
        (self.commands, self.isAllOrNothing, self.reply) = (commands, isAllOrNothing, reply)
    }

    init(_ key: [UInt8], _ action: KeyAction, _ reply: @escaping Formatter = firstResult) {
        self.init([KeyStep(key, action).command], reply)
    }

    /// The commands for use in `MULTI` or a script, where a failed condition must not abort the other commands.
    public var nestedCommands: [any KeyCommand] {
        guard isAllOrNothing else { return commands }
        return commands.enumerated().map { index, command in
            let condition: KeyCondition =
                if case .set(_, let condition, _)? = (command as? KeyStep)?.action { condition } else { .always }
            return KeyStep(command.key, .check(condition, orSkip: 2 * commands.count - index - 1))
        } + commands
    }
}
