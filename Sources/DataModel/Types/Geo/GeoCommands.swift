internal import Keyspace

/// Commands on a sorted set whose scores encode positions.
enum GeoCommands {
    static let all: [CommandSpec] =
        [
            CommandSpec("geoadd", -5, .v4, .add, event: "zadd", "Adds members with their positions.", add),
            CommandSpec("geopos", -2, .v4, .read, "Returns the positions of members.") {
                .array(try points(in: $0.open(), $0.rest()).map { $0?.reply ?? .nullArray })
            },
            CommandSpec("geohash", -2, .v4, .read, "Returns the geohashes of members.") {
                .array(try points(in: $0.open(), $0.rest()).map { .optional($0?.geohash) })
            },
            CommandSpec("geodist", -4, .v4, .read, "Returns the distance between two members.", distance),
            CommandSpec("geosearch", -7, .v4, .read, "Returns the members in a circle or a box.") {
                try GeoQuery($0, .search).execute($0)
            },
            CommandSpec("geosearchstore", -8, .v4, .store, keys: .two, "Stores the result of GEOSEARCH.") {
                try GeoQuery($0, .search).execute($0)
            },
        ] + radius("georadius", .radius, optionsAt: 5, "Finds the members near a position.")
        + radius("georadiusbymember", .radiusByMember, optionsAt: 4, "Finds the members near a member.")

    /// Without a destination, the command runs in its read-only form and needs no log entry.
    private static func radius(_ name: String, _ syntax: GeoQuery.Syntax, optionsAt: Int, _ summary: String)
        -> [CommandSpec]
    {
        let run: @Sendable (Call) throws -> Reply = { try GeoQuery($0, syntax).execute($0) }
        let readOnly = CommandSpec(
            name + "_ro", -optionsAt - 1, .v4, .read, "The read-only form of \(name.uppercased()).", run)
        let storing = CommandSpec(
            name, readOnly.arity, .v4, .store, keys: .custom { keys($0, optionsAt: optionsAt) },
            event: "georadiusstore",
            rewrite: { $0.accesses?.count == 1 ? $0.with(readOnly, arguments: $0.arguments) : $0 }, summary, run)
        return [storing, readOnly]
    }

    /// The destination comes first.
    private static func keys(_ arguments: [[UInt8]], optionsAt: Int) -> [Int] {
        var (index, destination) = (optionsAt, [Int]())
        while index + 1 < arguments.count {
            let stores = arguments[index].isKeyword("STORE") || arguments[index].isKeyword("STOREDIST")
            if stores { destination = [index + 1] }
            index += stores ? 2 : 1
        }
        return arguments.isEmpty ? [] : destination + [0]
    }

    private static func add(_ call: Call) throws -> Reply {
        let key = try call.next()
        var options: Set<String> = []
        while ["NX", "XX", "CH"].contains(call.peek()?.uppercasedText) { options.insert(try call.keyword()) }
        let (adds, updates, countsUpdates) = (!options.contains("XX"), !options.contains("NX"), options.contains("CH"))
        guard call.remaining > 0, call.remaining % 3 == 0, adds || updates else { throw ReplyError.syntax }
        try call.rows.budget.charge(work: call.remaining / 3 * GeoPoint.cost)
        var given: [(score: Double, member: [UInt8])] = []
        while call.remaining > 0 { given.append((try GeoPoint(parsing: call).score, try call.next())) }
        let set: SortedSetValue = try call.open(key)
        var count = 0
        for (score, member) in given {
            let (old, new) = try set.updateScore(of: member) { ($0 == nil ? adds : updates) ? score : $0 }
            if old != new, old == nil || countsUpdates { count += 1 }
        }
        return .integer(count)
    }

    private static func points(in set: SortedSetValue, _ members: [[UInt8]]) throws -> [GeoPoint?] {
        try members.map { member in
            try set.elements.charge(GeoPoint.cost)
            try set.elements.retain(MemoryLayout<GeoPoint>.size)
            return try set.score(of: member).map(GeoPoint.init(score:))
        }
    }

    private static func distance(_ call: Call) throws -> Reply {
        let (key, members) = (try call.next(), try call.take(2))
        let metersPerUnit = call.remaining == 1 ? try GeoQuery.parseUnit(call) : 1
        try call.finish()
        let ends = try points(in: call.open(key), members)
        guard let start = ends[0], let end = ends[1] else { return .null }
        return .text((start.distance(to: end) / metersPerUnit).text(decimals: 4))
    }
}
