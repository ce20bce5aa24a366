internal import FlotillaDataModel
internal import Keyspace

/// Offers the data model's table of collection commands.
extension Command {
    static let collections: [Command] = {
        let commands: [Command] = CommandSpec.groups.flatMap { group in
            group.commands.map { Command($0, group: group.name) }
        }
        let parents: [String: String] = ["xgroup": "Manages consumer groups.", "xinfo": "Inspects a stream."]
        return commands.filter { !$0.name.contains("|") }
            + parents.map { name, summary in
                Command(name, -2, [], group: "stream", summary) { _ throws(CommandError) in throw .syntax }
                    .with(commands.filter { $0.name.hasPrefix(name + "|") })
            }
    }()

    private init(_ spec: CommandSpec, group: String) {
        let start: Int = spec.name.contains("|") ? 2 : 1
        var flags: [String] = [spec.traits.contains(.writes) ? "write" : "readonly"]
        if spec.traits.contains(.addsData) { flags.append("denyoom") }
        if spec.mayBlock { flags.append("blocking") }
        var keys: Keys = .none
        if case .range(let first, let last) = spec.keys {
            keys = Keys(first: first + start, last: last < 0 ? last : last + start, step: 1)
        } else {
            if spec.name == "sort" || spec.name.hasSuffix("store") { keys = .one }
            keys.find = { spec.keys.positions(in: Array($0.dropFirst(start))).map { $0 + start }.sorted() }
            flags.append("movablekeys")
        }
        self.init(spec.name, spec.arity, keys, flags, group: group, spec.summary) { words in
            let database: RedisDatabase = words.database
            let command: TypedCommand = TypedCommand(
                spec, words.rest(), keyPrefixLength: database.prefix.count, seed: spec.isRandom ? words.seed : 0)
            if let error = command.syntaxError { return .say(RESPValue(error, in: database)) }
            return .take([command]) { answers, _ in RESPValue(answers.first?.reply ?? .null, in: database) }
        }
    }
}
