internal import Bytes
internal import FlotillaDataModel
internal import Keyspace

/// The sequential specification of the collection commands that simulated clients issue.
///
/// A collection is held as lines of text: `element` for lists and sets, `field value` for hashes, and `member score`
/// for sorted sets, whose scores have one digit.
enum CollectionModel {
    static func lines(_ value: [UInt8]?) -> [String] {
        (value ?? []).split(separator: 0x0a).map { String(decoding: $0, as: UTF8.self) }
    }

    static func execute(_ command: TypedCommand, on contents: inout KeyModel.Contents) -> Reply {
        let words: [String] = command.arguments.map { String(decoding: $0, as: UTF8.self) }
        func change(_ key: [UInt8], _ body: (inout [String]) -> Reply) -> Reply {
            var items: [String] = lines(contents[key]?.value)
            defer {
                contents[key] = items.isEmpty ? nil : KeyModel.Held(value: Array(items.joined(separator: "\n").utf8))
            }
            return body(&items)
        }
        switch command.spec.name {
        case "blpop":
            guard let key = command.arguments.dropLast().first(where: { contents[$0] != nil }) else {
                return .nullArray
            }
            return change(key) { .array([.key(key), text($0.removeFirst())]) }
        case "brpoplpush":
            guard let element = lines(contents[command.key]?.value).last else { return .null }
            _ = change(command.key) { text($0.removeLast()) }
            return change(command.arguments[1]) { items in
                items.insert(element, at: 0)
                return text(element)
            }
        default: return change(command.key) { execute(command.spec.name, words, on: &$0) }
        }
    }

    private static func execute(_ name: String, _ words: [String], on items: inout [String]) -> Reply {
        let before: Int = items.count
        func replace(_ member: String, by line: String?) -> Reply {
            items = (items.filter { $0.prefix { $0 != " " } != member } + (line.map { [$0] } ?? [])).sorted()
            return .integer(abs(items.count - before))
        }
        switch name {
        case "rpush":
            items.append(words[1])
            return .integer(items.count)
        case "lrange": return .array(items.map(text))
        case "sadd": return replace(words[1], by: words[1])
        case "hset": return replace(words[1], by: "\(words[1]) \(words[2])")
        case "zadd": return replace(words[2], by: "\(words[2]) \(words[1])")
        case "srem", "hdel", "zrem": return replace(words[1], by: nil)
        case "smembers": return .list(.set, items.map(text))
        case "hgetall": return .list(.map, items.flatMap { $0.split(separator: " ").map(text) })
        case "bzpopmin":
            guard let lowest = items.min(by: { $0.suffix(1) < $1.suffix(1) }) else { return .nullArray }
            items.removeAll { $0 == lowest }
            return .array([
                .key(Array(words[0].utf8)), text(lowest.dropLast(2)), .double(Double(lowest.suffix(1)) ?? 0),
            ])
        default: invariantFailure("the model lacks the command \(name)")
        }
    }

    private static func text(_ text: some StringProtocol) -> Reply { .bytes(Array(text.utf8)) }
}

/// A collection command travels in `encodedBatch`, as between nodes. The step only routes it and marks reads.
extension KvTransaction {
    init(_ command: TypedCommand) {
        self.init([KeyStep(command.key, command.traits.contains(.writes) ? .delete() : .read)])
        encodedBatch = ByteWriter.bytes(CommandBatch(Transaction([command])).encode)
    }

    var batch: CommandBatch {
        var reader: ByteReader = ByteReader(encodedBatch, place: "command batch")
        return (encodedBatch.isEmpty ? nil : try? CommandBatch(from: &reader)) ?? CommandBatch(Transaction(self))
    }

    var typedCommand: TypedCommand? { encodedBatch.isEmpty ? nil : batch.first.commands[0] as? TypedCommand }
}

extension KeyRecord? {
    /// A collection is compared by its size. Reads in the history check its elements.
    func matches(_ value: [UInt8]?) -> Bool {
        self?.elementCount.map { $0 == CollectionModel.lines(value).count } ?? (self?.value == value)
    }
}
