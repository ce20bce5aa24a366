internal import Keyspace

/// The scripts that `EVALSHA` can name.
public protocol ScriptStore: AnyObject, Sendable {
    func source(named name: String) -> [UInt8]?
    func insert(_ source: [UInt8])
    func removeAll()
}

enum ScriptCommands {
    static let all: [CommandSpec] = [
        evaluate("eval", .none, "Runs a Lua script atomically."), evaluate("evalsha", .none, "Runs a cached script."),
        evaluate("eval_ro", .read, "Runs a script that only reads."),
        evaluate("evalsha_ro", .read, "Runs a cached script that only reads."),
    ]

    private static func evaluate(_ name: String, _ effect: CommandSpec.Effect, _ summary: String) -> CommandSpec {
        .translated(name, -3, .v3, effect, keys: .counted(countAt: 1), access: [[]], summary) { call in
            let source = name.hasPrefix("evalsha") ? call.script(named: try call.next()) : try call.cacheScript()
            let count = try call.integer()
            guard count >= 0 else { throw ReplyError("ERR Number of keys can't be negative") }
            guard let keys = try? call.take(count) else {
                throw ReplyError("ERR Number of keys can't be greater than number of args")
            }
            guard let source else { throw ReplyError("NOSCRIPT No matching script. Please use EVAL.") }
            let header = try ScriptHeader(of: source)
            let script = ScriptCall(
                source: source, keys: keys.map(call.database.clientKey), arguments: try call.rest(),
                keyPrefix: call.database.prefix,
                isReadOnly: effect == .read || header.isReadOnly)
            return CommandPlan([script])
        }
    }
}

extension ClientCommand {
    public func script(named name: [UInt8]) -> [UInt8]? {
        name.count == 40 ? scripts?.source(named: name.lowercasedText) : nil
    }

    /// Caches and returns the next argument.
    public func cacheScript() throws -> [UInt8] {
        let source = try next()
        if let message = ScriptCall.sizeError(of: source) { throw ReplyError("ERR \(message)") }
        _ = try ScriptHeader(of: source)
        scripts?.insert(source)
        return source
    }
}
