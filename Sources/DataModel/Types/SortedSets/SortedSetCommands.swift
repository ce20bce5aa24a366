internal import Keyspace

/// Commands on single members of a sorted set, and pops.
enum SortedSetCommands {
    static let all: [CommandSpec] = members + pops(lowest: true) + pops(lowest: false)

    private static let members: [CommandSpec] = [
        CommandSpec(
            "zadd", -4, .v3, .add, flags: [.fast], readsIf: hasIncrOption,
            "Adds members to a sorted set, or updates their scores."
        ) {
            try add($0, increments: false)
        },
        CommandSpec("zincrby", 4, .v3, .update, flags: [.fast], "Adds to a member's score.") {
            try add($0, increments: true)
        },
        CommandSpec("zrem", -3, .v3, .remove, flags: [.fast], "Removes members.") {
            try SortedSetValue.removeMembers($0)
        },
        CommandSpec("zcard", 2, .v3, .read, flags: [.fast], "Returns the number of members.") {
            try SortedSetValue.length($0)
        },
        CommandSpec("zscore", 3, .v3, .read, flags: [.fast], "Returns a member's score.") {
            try scores($0).first ?? .null
        },
        CommandSpec("zmscore", -3, .v3, .read, "Returns the scores of several members.") { .array(try scores($0)) },
        CommandSpec("zrank", 3, .v3, .read, "Returns a member's rank, from the lowest score.") {
            try rank($0, reverse: false)
        },
        CommandSpec("zrevrank", 3, .v3, .read, "Returns a member's rank, from the highest score.") {
            try rank($0, reverse: true)
        },
        CommandSpec("zrandmember", -2, .v3, .read, flags: [.random], "Returns random members.") {
            try SortedSetValue.randomMembers($0, payloadOption: "WITHSCORES")
        },
        CommandSpec("zscan", -3, .v3, .read, "Iterates over a sorted set.") { try SortedSetValue.scan($0) },
        CommandSpec(
            "zmpop", -4, .v3, .pop, keys: .counted(countAt: 0), pops: .sortedSet,
            "Pops from the first non-empty sorted set.", multiPop),
        CommandSpec(
            "bzmpop", -5, .v3, .pop, keys: .counted(countAt: 1), timeout: .first, pops: .sortedSet,
            "The blocking form of ZMPOP.",
            multiPop),
    ]

    private static func pops(lowest: Bool) -> [CommandSpec] {
        let (name, end): (String, String) = lowest ? ("zpopmin", "lowest") : ("zpopmax", "highest")
        return [
            CommandSpec(
                name, -2, .v3, .pop, flags: [.fast], pops: .sortedSet,
                "Removes and returns the members with the \(end) scores."
            ) { call in
                let (key, count): ([UInt8], Int?) = (try call.next(), try call.popCount())
                let popped: [ScoredMember] = try (call.open(key) as SortedSetValue).pop(count ?? 1, lowest: lowest)
                return .list(count == nil ? .array : .pairs, popped.flatMap { $0.replies })
            },
            CommandSpec(
                "b" + name, -3, .v3, .pop, keys: .range(first: 0, last: -2), timeout: .last, pops: .sortedSet,
                event: name, "Waits for a member and pops the \(end) one."
            ) { call in
                let keys: [[UInt8]] = try call.take(call.remaining - 1)
                try call.skipTimeout()
                guard let set: SortedSetValue = try call.firstExisting(keys) else { return .nullArray }
                return .array([.key(set.key)] + (try set.pop(1, lowest: lowest).flatMap { $0.replies }))
            },
        ]
    }

    private static func multiPop(_ call: Call) throws -> Reply {
        if call.spec.mayBlock { try call.skipTimeout() }
        let (keys, lowest, count): ([[UInt8]], Bool, Int) = try call.multiPop("MIN", or: "MAX")
        guard let set: SortedSetValue = try call.firstExisting(keys) else { return .nullArray }
        call.setEvents([(lowest ? "zpopmin" : "zpopmax", set)])
        return .array([.key(set.key), .array(try set.pop(count, lowest: lowest).map { .array($0.replies) })])
    }

    private static func scores(_ call: Call) throws -> [Reply] {
        let set: SortedSetValue = try call.open()
        return try call.rest().map { try set.score(of: $0).map { .double($0) } ?? .null }
    }

    private static func rank(_ call: Call, reverse: Bool) throws -> Reply {
        let (set, member): (SortedSetValue, [UInt8]) = (try call.open(), try call.next())
        guard let score = try set.score(of: member) else { return .null }
        let rank = try set.rank(of: ScoredMember(member: member, score: score))
        return .integer(reverse ? set.count - 1 - rank : rank)
    }

    /// The options end at the first score.
    private static func hasIncrOption(_ arguments: [[UInt8]]) -> Bool {
        arguments.count > 3
            && arguments.dropFirst().prefix { Double(score: $0) == nil }.contains { $0.isKeyword("INCR") }
    }

    private struct AddOptions {
        var (onlyNew, onlyExisting, onlyGreater, onlyLess): (Bool, Bool, Bool, Bool) = (false, false, false, false)
        var countsChanged: Bool = false
        var increments: Bool

        init(_ call: Call, increments: Bool) throws {
            self.increments = increments
            func accept(_ keyword: StaticString, _ flag: inout Bool) -> Bool {
                guard call.accept(keyword) else { return false }
                flag = true
                return true
            }
            while accept("NX", &onlyNew) || accept("XX", &onlyExisting) || accept("GT", &onlyGreater)
                || accept("LT", &onlyLess)
                || accept("CH", &countsChanged) || accept("INCR", &self.increments)
            {}
            guard call.remaining > 0, call.remaining % 2 == 0 else { throw ReplyError.syntax }
            if onlyNew, onlyExisting { throw ReplyError("ERR XX and NX options at the same time are not compatible") }
            if onlyNew && (onlyGreater || onlyLess) || onlyGreater && onlyLess {
                throw ReplyError("ERR GT, LT, and/or NX options at the same time are not compatible")
            }
            if self.increments, call.remaining > 2 {
                throw ReplyError("ERR INCR option supports a single increment-element pair")
            }
        }

        /// Returns `nil` if an option prevents the update.
        func score(_ given: Double, after old: Double?) throws -> Double? {
            guard let old else { return onlyExisting ? nil : given }
            guard !onlyNew else { return nil }
            let new: Double = increments ? old + given : given
            guard !new.isNaN else { throw ReplyError("ERR resulting score is not a number (NaN)") }
            return onlyGreater && new <= old || onlyLess && new >= old ? nil : new
        }
    }

    private static func add(_ call: Call, increments: Bool) throws -> Reply {
        let (key, options): ([UInt8], AddOptions) = (try call.next(), try AddOptions(call, increments: increments))
        var given: [(Double, [UInt8])] = []
        while call.remaining > 0 { given.append((try call.double(), try call.next())) }
        let set: SortedSetValue = try call.open(key)
        if options.increments { call.setEvents([("zincr", set)]) }
        var (counted, last): (Int, Double?) = (0, nil)
        for (score, member) in given {
            let (old, new): (Double?, Double?) = try set.updateScore(of: member) { old in
                last = try options.score(score, after: old)
                return last ?? old
            }
            if old != new, old == nil || options.countsChanged { counted += 1 }
        }
        return options.increments ? last.map { .double($0) } ?? .null : .integer(counted)
    }
}
