internal import Bytes

/// The sequential specification of the commands that simulated Redis clients send. It shares no code with the data model.
///
/// Every value is a list of strings, and replies have the form of `RESPValue.flattened`.
struct RedisModel {
    static let null: [String] = ["nil"]

    var values: [String: [String]] = [:]
    /// The number of entries that a stream's consumer group has received.
    private var delivered: [String: Int] = [:]

    subscript(key: String) -> [String] {
        get { values[key] ?? [] }
        set { values[key] = newValue.isEmpty ? nil : newValue }
    }

    func preview(_ commands: [[String]]) -> [String] {
        var copy = self
        return copy.execute(commands)
    }

    mutating func execute(_ commands: [[String]]) -> [String] { commands.flatMap { execute(command: $0) } }

    private mutating func execute(command words: [String]) -> [String] {
        if let reply = execute(standalone: words) { return reply }
        let key = words[1]
        switch words[0] {
        case "WATCH": return ["OK"]
        case "ECHO": return [key]
        case "EVAL", "EVAL_RO": return [words[4]] + SimpleScripts.run(words[1]) { execute(command: $0) }
        case "GET": return values[key] ?? Self.null
        case "SET":
            let old = values.updateValue([words[2]], forKey: key)
            return words.last == "GET" ? old ?? Self.null : ["OK"]
        case "MSET":
            for index in stride(from: 1, to: words.count, by: 2) { self[words[index]] = [words[index + 1]] }
            return ["OK"]
        case "MSETNX":
            guard values[key] == nil, values[words[3]] == nil else { return ["0"] }
            (self[key], self[words[3]]) = ([words[2]], [words[4]])
            return ["1"]
        case "DEL": return [String(words.dropFirst().count { values.removeValue(forKey: $0) != nil })]
        case "LLEN", "XLEN", "ZCARD": return [String(self[key].count)]
        case "LRANGE", "SMEMBERS", "HGETALL": return self[key].flatMap(Self.fields)
        case "RPUSH":
            self[key] += words[2...]
            return [String(self[key].count)]
        case "LPUSH":
            self[key].insert(words[2], at: 0)
            return [String(self[key].count)]
        case "LPOP": return pop(from: [key]).suffix(1)
        case "LMPOP": return pop(from: words[2...3])
        case "BLPOP": return pop(from: words.dropFirst().dropLast())
        case "BRPOPLPUSH":
            guard let element = self[key].popLast() else { return Self.null }
            self[words[2]].insert(element, at: 0)
            return [element]
        case "SADD", "HSET": return replace(words[2], by: words[2...].joined(separator: " "), in: key)
        case "SREM", "HDEL": return replace(words[2], by: nil, in: key)
        case _ where key.hasSuffix("ranked"): return execute(ranked: words)
        case "ZADD": return replace(words[3], by: "\(words[3]) \(words[2])", in: key)
        case "BZPOPMIN":
            // Scores have one digit.
            guard let lowest = self[key].min(by: { $0.suffix(1) < $1.suffix(1) }) else { return Self.null }
            self[key].removeAll { $0 == lowest }
            return [key] + Self.fields(lowest)
        default: return execute(stream: words)
        }
    }

    /// Each item is a score of one digit and a member that is added only once, so text order is rank order.
    private mutating func execute(ranked words: [String]) -> [String] {
        let key = words[1]
        let (low, high) = (Int(words[2]) ?? 0, Int(words[3]) ?? 0)
        let range = self[key].prefix(high + 1).dropFirst(low)
        switch words[0] {
        case "ZADD":
            let added = stride(from: 2, to: words.count, by: 2).map { words[$0] + words[$0 + 1] }
            self[key] = (self[key] + added).sorted()
            return [String(added.count)]
        case "ZCOUNT": return [String(self[key].count { $0 > words[2] && $0 < words[3] + "~" })]
        case "ZRANGE": return range.map { String($0.dropFirst()) }
        case "ZREMRANGEBYRANK":
            self[key].removeSubrange(range.indices)
            return [String(range.count)]
        default: invariantFailure("the model lacks the command \(words[0])")
        }
    }

    /// Entry `n` of a stream has the ID `0-n`.
    private mutating func execute(stream words: [String]) -> [String] {
        func entry(after count: Int, in key: String) -> [String] {
            count < self[key].count ? [key, "0-\(count + 1)", "f", self[key][count]] : Self.null
        }
        let source = words[words.count - 2]
        switch words[0] {
        case "XADD":
            self[words[1]].append(words[4])
            return ["0-\(self[words[1]].count)"]
        case "XGROUP":
            guard delivered[words[2]] == nil else { return ["BUSYGROUP"] }
            delivered[words[2]] = 0
            return ["OK"]
        case "XREAD": return entry(after: Int(words[words.count - 1].dropFirst(2)) ?? 0, in: source)
        case "XREADGROUP":
            guard let count = delivered[source] else { return ["NOGROUP"] }
            delivered[source] = min(count + 1, self[source].count)
            return entry(after: count, in: source)
        default: invariantFailure("the model lacks the command \(words[0])")
        }
    }

    private mutating func pop(from keys: ArraySlice<String>) -> [String] {
        guard let key = keys.first(where: { values[$0] != nil }) else { return Self.null }
        return [key, self[key].removeFirst()]
    }

    private mutating func replace(_ member: String, by item: String?, in key: String) -> [String] {
        let count = self[key].count
        self[key] = (self[key].filter { Self.fields($0)[0] != member } + (item.map { [$0] } ?? [])).sorted()
        return [String(abs(self[key].count - count))]
    }

    private static func fields(_ item: String) -> [String] { item.split(separator: " ").map { String($0) } }
}
