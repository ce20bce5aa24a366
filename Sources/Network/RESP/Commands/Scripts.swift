internal import FlotillaDataModel
internal import Keyspace

/// The scripts that `EVALSHA` can name.
package protocol ScriptStore: AnyObject, Sendable {
    func source(named name: String) -> [UInt8]?
    func insert(_ source: [UInt8])
    func removeAll()
}

extension Command {
    static let scripts: [Command] = [
        evaluate("eval", "Runs a Lua script atomically."), evaluate("evalsha", "Runs a cached script."),
        evaluate("eval_ro", "Runs a script that only reads."),
        evaluate("evalsha_ro", "Runs a cached script that only reads."),
        script("script", -2, "Manages this node's script cache.") { _ throws(CommandError) in throw .syntax }.with(
            management),
    ]

    private static let management: [Command] = [
        script("script|load", 3, "Compiles and caches a script.") { words throws(CommandError) in
            .ask(.checkScript(try words.cacheScript()))
        },
        script("script|exists", -3, "Tests whether scripts are cached.") { words in
            .say(.array(words.rest().map { .flag(words.script(named: $0) != nil) }))
        },
        script("script|flush", -2, "Empties the cache.") { words throws(CommandError) in
            let mode: String = words.isAtEnd ? "SYNC" : try words.word()
            guard mode == "SYNC" || mode == "ASYNC", words.isAtEnd else { throw .syntax }
            words.scripts?.removeAll()
            return .say(.ok)
        },
        script("script|kill", 2, "Returns NOTBUSY, because scripts end at their limits.") { _ in
            .say(.error("NOTBUSY Scripts cannot be killed; they end at their limits."))
        },
    ]

    private static func script(
        _ name: String, _ arity: Int, _ summary: String,
        make: @escaping @Sendable (inout Arguments) throws(CommandError) -> Request
    ) -> Command {
        Command(name, arity, ["noscript"], group: "scripting", summary, make: make)
    }

    private static func evaluate(_ name: String, _ summary: String) -> Command {
        let (isCached, isReadOnly): (Bool, Bool) = (name.hasPrefix("evalsha"), name.hasSuffix("_ro"))
        let keys: Keys = Keys(find: { CommandSpec.Keys.counted(countAt: 2).positions(in: $0) })
        return Command(
            name, -3, keys, (isReadOnly ? ["readonly"] : []) + ["noscript", "movablekeys"], group: "scripting", summary
        ) {
            words throws(CommandError) in
            let source: [UInt8]? = isCached ? words.script(named: try words.next()) : try words.cacheScript()
            let (count, rest): (Int, [[UInt8]]) = (Int(try words.integer()), words.rest())
            guard count >= 0 else { throw CommandError("ERR Number of keys can't be negative") }
            guard count <= rest.count else {
                throw CommandError("ERR Number of keys can't be greater than number of args")
            }
            guard let source else { throw CommandError("NOSCRIPT No matching script. Please use EVAL.") }
            let header: ArraySlice<UInt8> =
                source.starts(with: "#!lua".utf8) ? source.prefix { $0 != UInt8(ascii: "\n") } : []
            let database: RedisDatabase = words.database
            let call: ScriptCall = ScriptCall(
                source: source, keys: rest[..<count].map(database.clientKey), arguments: Array(rest[count...]),
                keyPrefix: database.prefix,
                isReadOnly: isReadOnly || !header.isEmpty && header.contains("no-writes".utf8))
            return .take([call]) { answers, _ in RESPValue(answers.first?.reply ?? .null, in: database) }
        }
    }
}

extension Arguments {
    fileprivate func script(named name: [UInt8]) -> [UInt8]? {
        name.count == 40 ? scripts?.source(named: Self.lowercased(name)) : nil
    }

    fileprivate mutating func cacheScript() throws(CommandError) -> [UInt8] {
        let source: [UInt8] = try next()
        guard source.count <= ScriptCall.sourceBytesMax else {
            throw CommandError("ERR the script has \(source.count) bytes; the limit is \(ScriptCall.sourceBytesMax)")
        }
        scripts?.insert(source)
        return source
    }

    static func lowercased(_ word: [UInt8]) -> String {
        String(decoding: word.map { (0x41...0x5a).contains($0) ? $0 + 0x20 : $0 }, as: UTF8.self)
    }
}
