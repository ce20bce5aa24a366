internal import FlotillaAuth
internal import FlotillaDataModel

extension Command {
    static let keyspace: [Command] = [
        Command(
            "keys", 2, .authenticated, ["readonly"], group: "generic", "The keys of this node that match a pattern."
        ) { words in .ask(.keys(pattern: try words.pattern()))
        },
        Command(
            "scan", -2, .authenticated, ["readonly"], group: "generic", "Iterates over this node's keys.", make: scan),
        Command("dbsize", 1, .monitor, ["readonly", "fast"], group: "server", "How many keys this node serves.") { _ in
            .ask(.size)
        },
        Command("randomkey", 1, .authenticated, ["readonly"], group: "generic", "Returns a random key of this node.") {
            _ in
            .ask(.randomKey)
        },
    ]

    private static func scan(_ words: ClientCommand) throws -> Request {
        guard let cursor = UInt64(String(decoding: try words.next(), as: UTF8.self)) else {
            throw ReplyError("ERR invalid cursor")
        }
        var (pattern, count, type): ([UInt8]?, Int, String?) = (nil, 10, nil)
        while words.remaining > 0 {
            switch try words.keyword() {
            case "MATCH": pattern = try words.pattern()
            case "COUNT":
                count = try words.integer()
                guard count > 0 else { throw ReplyError.syntax }
            case "TYPE": type = try words.keyword().lowercased()
            default: throw ReplyError.syntax
            }
        }
        return .ask(.scan(cursor: cursor, pattern: pattern, count: min(count, 100_000), type: type))
    }
}
