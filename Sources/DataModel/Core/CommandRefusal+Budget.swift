internal import Keyspace

/// The errors of an exceeded `RequestBudget`, and their remedies.
extension CommandRefusal {
    static let tooLarge: CommandRefusal = CommandRefusal(
        overBudget: "the transaction would read and write more than \(Limits.transactionBytesMax) bytes, or write and "
            + "return more than \(Limits.transactionAnswersMax) bytes", remedy: "split it")
    static let replyTooLarge: CommandRefusal = CommandRefusal(
        overBudget: "the request would read and return more than \(Limits.transactionBytesMax) bytes",
        remedy: "split it")

    init(overBudget limit: String, remedy: String = "use a smaller range") {
        self.init(message: "\(limit); \(remedy)")
        exceededLimit = limit
    }

    /// Names a remedy for the command that exceeded the budget.
    func withRemedy(for command: any KeyCommand, isAlone: Bool) -> CommandRefusal {
        guard let exceededLimit else { return self }
        let remedy = (command as? TypedCommand).flatMap { Self.remedy(for: $0.spec.name) }
        guard isAlone else {
            return CommandRefusal(overBudget: exceededLimit, remedy: "split it" + (remedy.map { ", or \($0)" } ?? ""))
        }
        return remedy.map { CommandRefusal(overBudget: exceededLimit, remedy: $0) } ?? self
    }

    private static func remedy(for command: String) -> String? {
        switch command {
        case "lrange", "zrange", "zrevrange": "read the range in several parts"
        case "zrangebyscore", "zrevrangebyscore", "zrangebylex", "zrevrangebylex": "read it in pages with LIMIT"
        case "xrange", "xrevrange", "xread", "xreadgroup": "read it in pages with COUNT"
        case "hgetall", "hkeys", "hvals": "read it in pages with HSCAN"
        case "flotilla.scan", "flotilla.dbsize": "send SCAN, KEYS and DBSIZE outside MULTI and scripts"
        case "smembers": "read it in pages with SSCAN"
        case "lpop", "rpop", "lmpop", "blmpop", "spop", "zpopmin", "zpopmax", "zmpop", "bzmpop": "use a smaller count"
        case "ltrim": "trim it in several steps"
        case "xtrim", "xadd": "trim it in several steps, with ~ and LIMIT"
        case "lrem", "linsert":
            "move the elements before the match to another list with LMOVE, change one match, and move them back"
        case "zremrangebyscore", "zremrangebylex", "zremrangebyrank":
            "remove the members in several steps, with ZREMRANGEBYRANK or narrower ranges"
        case "sadd", "srem", "zadd", "zrem", "hset", "hdel", "hmget", "lpush", "rpush":
            "send fewer elements per command"
        default: nil
        }
    }
}
