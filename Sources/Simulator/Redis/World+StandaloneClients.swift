/// Clients of a standalone database. Their transactions and scripts read keys that they do not name.
extension World {
    /// The model holds the keys of all clients. Only those of the database begin with this.
    static let standaloneTag: String = "d:"

    mutating func sendStandaloneCommand(on connection: SimulatedConnection) {
        let (mark, item) = ("<\(redis.history.nextID)>", delay(4))
        let isWrite = chance(70)
        // `send` wraps a write without a mark in MULTI, after a SET of `@t`.
        let choices =
            isWrite
            ? [
                "SET @w\(item) \(mark)", "DEL @t @w\(item) @\(mark)", "SADD @e \(item)", "SADD @e \(item)",
                "DBSIZE", "KEYS @*", "SCAN 0 MATCH @w* COUNT 99", "SORT @e BY @w* GET @w* ALPHA STORE @sorted",
                "EVAL SET,@w\(item),\(mark);DBSIZE;DEL,@w1;SCAN,0,MATCH,@*,COUNT,99;SET,@t,$2 1 @ \(mark)",
                "PFADD @p\(delay(2)) \(item)", "PFMERGE @p1 @p2", "GEOADD @g \(item) 0 \(item)",
                "GEOSEARCHSTORE @near @g FROMLONLAT 0 0 BYRADIUS \(120 * item) km",
            ]
            : [
                "EVAL_RO DBSIZE;SCAN,0,MATCH,@w*,COUNT,99 1 @ \(mark)", "SORT @e BY @w* GET @w* ALPHA",
                "PFCOUNT @p1", "GEOSEARCH @near FROMLONLAT 0 0 BYRADIUS \(120 * item) km ASC",
            ]
        let line = choices[Int.random(in: choices.indices, using: &random)]
        send(line, tag: Self.standaloneTag, isWrite: isWrite, on: connection)
    }
}

extension RedisModel {
    /// Returns `nil` for a command that other clients send too.
    ///
    /// A HyperLogLog with so few elements is exact. Member `n` of a geo set lies `n` degrees, or 111 `n` km, from 0°.
    mutating func execute(standalone words: [String]) -> [String]? {
        func keys(_ pattern: String) -> [String] { values.keys.filter { $0.hasPrefix(pattern.dropLast()) }.sorted() }
        func near(_ key: String, km: String) -> [String] { self[key].filter { 111 * (Int($0) ?? 0) < Int(km) ?? 0 } }
        switch words[0] {
        case "DBSIZE": return [String(keys(World.standaloneTag + "*").count)]
        case "KEYS": return keys(words[1])
        case "SCAN": return ["0"] + keys(words[3])
        case "SORT":
            let weights = self[words[1]].map { self[words[3].replacing("*", with: $0)].first ?? "" }.sorted()
            guard words.contains("STORE") else { return weights.map { $0.isEmpty ? Self.null[0] : $0 } }
            self[words[8]] = weights
            return [String(weights.count)]
        case "PFADD", "GEOADD": return execute([["SADD", words[1], words[words.count - 1]]])
        case "PFCOUNT": return [String(self[words[1]].count)]
        case "PFMERGE":
            // The destination exists even if it is empty.
            values[words[1]] = Set(self[words[1]] + self[words[2]]).sorted()
            return ["OK"]
        case "GEOSEARCH": return near(words[1], km: words[6])
        case "GEOSEARCHSTORE":
            self[words[1]] = near(words[2], km: words[7])
            return [String(self[words[1]].count)]
        default: return nil
        }
    }
}
