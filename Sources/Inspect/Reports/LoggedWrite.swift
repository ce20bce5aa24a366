internal import Bytes
internal import FlotillaDataModel
internal import FlotillaSharding
package import Keyspace
package import RaftLog

/// A command in a log entry that may have changed keys. The log does not record whether its condition held.
package struct LoggedWrite: Sendable {
    /// The keys that a command can change.
    fileprivate enum Scope: Sendable {
        case keys([[UInt8]])
        case range(prefix: [UInt8], start: [UInt8], end: [UInt8])
        case shard(ShardID, after: [UInt8])
    }

    static let flush: String = "flush"

    /// In lower case, as Redis names it.
    package let command: String
    /// The stored key or prefix. Empty for the flush of a shard.
    package fileprivate(set) var key: [UInt8]
    /// The values and other arguments.
    package let arguments: [[UInt8]]
    /// The keys of a flush that match the filter. An entry's flush is one command, however many keys it has.
    package fileprivate(set) var keyCount: Int = 1
    fileprivate let scope: Scope

    package var shard: ShardID? { if case .shard(let shard, _) = scope { shard } else { nil } }

    fileprivate init(_ command: String, _ key: [UInt8], _ arguments: [[UInt8]] = [], scope: Scope? = nil) {
        (self.command, self.key, self.arguments, self.scope) = (command, key, arguments, scope ?? .keys([key]))
    }

    fileprivate static func all(in payload: [UInt8]) -> [LoggedWrite] {
        guard let command = try? GroupCommand(encoded: payload) else { return [] }
        if case .clear(let shard, let last) = command {
            return [LoggedWrite(flush, [], scope: .shard(shard, after: last))]
        }
        guard case .execute(let batch, _) = command else { return [] }
        guard case .write(let key, let operation, _)? = command.releasedRequest else {
            return ([batch.first] + batch.rest).flatMap(\.flattenedCommands).compactMap(LoggedWrite.init)
        }
        switch operation {
        case .put(let value), .compareAndSet(_, let value?): return [LoggedWrite("set", key, [value])]
        case .append(let value): return [LoggedWrite("append", key, [value])]
        case .delete, .compareAndSet(_, nil): return [LoggedWrite("del", key)]
        }
    }

    private init?(_ command: any KeyCommand) {
        let written =
            command.accesses?.filter(\.writes).map(\.key) ?? (command.traits.contains(.writes) ? [command.key] : [])
        guard let key = written.first else { return nil }
        if let typed = command as? TypedCommand {
            let name = typed.spec.name == CommandSpec.flushKey.name ? Self.flush : typed.spec.name
            let arguments =
                written.count == 1 && typed.arguments.first == key ? typed.arguments.dropFirst() : typed.arguments[...]
            self.init(name, key, Array(arguments), scope: .keys(written))
            return
        }
        func words(_ values: Any...) -> [[UInt8]] { values.map { Array("\($0)".utf8) } }
        let expiry: [[UInt8]] =
            switch command.expiry {
            case .lasts(let time)?: words("px", time)
            case .until(let time)?: words("pxat", time)
            default: []
            }
        switch (command as? KeyStep)?.action {
        case .set(let value, _, _)?: self.init("set", key, [value] + expiry)
        case .delete?: self.init("del", key)
        case .append(let value)?: self.init("append", key, [value])
        case .overwrite(let offset, let value)?: self.init("setrange", key, words(offset) + [value])
        case .add(let amount)?: self.init("incrby", key, words(amount))
        case .addDecimal(let amount)?: self.init("incrbyfloat", key, [amount])
        case .limit(.endless, _)?: self.init("persist", key)
        case .limit? where !expiry.isEmpty: self.init("expire", key, expiry)
        case .rename(let target, _)?: self.init("rename", key, [command.key, target], scope: .keys(written))
        case .copy(let target, _)?: self.init("copy", key, [command.key, target])
        case .deleteAll?: self.init("delete-prefix", key, scope: .range(prefix: key, start: [], end: []))
        case .deleteRange(let start, let end, _)?:
            self.init("delete-range", key, [start, end], scope: .range(prefix: key, start: start, end: end))
        default: return nil
        }
    }
}

/// One line of `snapshot log`.
package struct WriteReport: Encodable {
    package let timeMs: Milliseconds
    package let position: String
    package let write: LoggedWrite
    /// As the selected database's clients name it.
    package let key: [UInt8]
    package let values: [String]?

    package init(timeMs: Milliseconds, position: String, write: LoggedWrite, key: [UInt8], values: [String]?) {
        (self.timeMs, self.position, self.write, self.key, self.values) = (timeMs, position, write, key, values)
    }

    package func encode(to encoder: any Encoder) throws {
        var container = encoder.container(keyedBy: BytesKey.self)
        try container.encode(timeMs, "timeMs")
        try container.encode(position, "position")
        try container.encode(write.command, "command")
        try container.encodeBytes(write.shard == nil ? key : nil, "key")
        try container.encode(write.keyCount > 1 ? write.keyCount : nil, "keys")
        try container.encode(write.shard, "shard")
        try container.encode(values, "values")
    }
}

/// Selects the writes of a log. A write must meet every condition.
package struct WriteFilter: Sendable {
    /// Each name in the log, with the commands that are logged under it.
    private static let aliases: [String: [String]] = [
        LoggedWrite.flush: ["flushall", "flushdb"], "del": ["delete", "unlink", "getdel"],
        "set": ["put", "cas", "setex", "psetex", "setnx", "mset", "msetnx", "getset"],
        "incrby": ["incr", "decr", "decrby"], "expire": ["pexpire", "expireat", "pexpireat", "getex"],
        "rename": ["renamenx"], "append": [], "setrange": [], "incrbyfloat": [], "persist": [], "copy": [],
        "delete-prefix": [], "delete-range": [],
    ]

    /// Stored keys.
    package var key: [UInt8]?
    package var prefix: [UInt8] = []
    /// From `commandNames`. Empty selects all.
    package var commands: Set<String> = []
    /// Without it, the flush of any shard matches.
    package var shardCount: Int?

    package init() {}

    /// The names under which a command or its subcommands are logged. Empty if it does not write.
    package static func commandNames(_ text: String) -> [String] {
        let name = text.lowercased()
        if let alias = aliases.first(where: { $0.key == name || $0.value.contains(name) }) { return [alias.key] }
        let subcommands = CommandSpec.groups.flatMap(\.commands).filter { $0.name.hasPrefix("\(name)|") }
        return (CommandSpec.named(name).map { [$0] } ?? subcommands)
            .filter { !$0.traits.isDisjoint(with: [.writes, .logged]) }.map(\.name)
    }

    /// The matching writes of a shard group's entry.
    package func writes(in entry: Entry) -> [LoggedWrite] {
        guard entry.kind == .command else { return [] }
        return LoggedWrite.all(in: entry.payload).reduce(into: []) { found, write in
            guard commands.isEmpty || commands.contains(write.command), let key = matchingKey(of: write) else { return }
            if write.command == LoggedWrite.flush, found.last?.command == LoggedWrite.flush {
                return found[found.count - 1].keyCount += 1
            }
            found.append(write)
            found[found.count - 1].key = key
        }
    }

    private func matchingKey(of write: LoggedWrite) -> [UInt8]? {
        switch write.scope {
        case .keys(let keys): return keys.first { $0.starts(with: prefix) && $0 == key ?? $0 }
        case .range(let common, let start, let end):
            // The first key of the range that the filter accepts.
            let lowest = [key ?? prefix, common, start].max { $0.lexicographicallyPrecedes($1) } ?? []
            let isHit = lowest.starts(with: common) && lowest.starts(with: prefix) && lowest == key ?? lowest
            return isHit && (end.isEmpty || lowest.lexicographicallyPrecedes(end)) ? common : nil
        case .shard(let shard, let last):
            guard let shardCount, key != nil || Slot.isFixed(byPrefix: prefix) else { return [] }
            let isHit = Slot.shard(of: key ?? prefix, shardCount: shardCount) == shard
            return isHit && key.map(last.lexicographicallyPrecedes) != false ? [] : nil
        }
    }
}

extension InspectedGroup {
    /// Visits the entries of a replica's log in order, until `body` returns false.
    package func scanEntries(
        from lower: LogIndex, through upper: LogIndex, _ progress: ReadProgress, _ body: (Entry) -> Bool
    )
        throws
    {
        try layout.scanLog(from: lower, through: upper, in: view) { row in
            progress.count(row.rowBytes)
            return body(
                Entry(index: row.index, term: row.term, kind: row.kind, stamp: row.stamp, payload: Array(row.payload)))
        }
    }
}
