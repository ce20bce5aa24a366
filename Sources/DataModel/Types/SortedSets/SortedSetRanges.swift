internal import Bytes
internal import Keyspace

/// Commands on a range of ranks, scores or names.
enum SortedSetRanges {
    static let all: [CommandSpec] = [
        CommandSpec("zrange", -4, .v3, .read, "Returns a range of members.") { try range($0, nil, reverse: false) },
        CommandSpec("zrevrange", -4, .v3, .read, "Returns a range of ranks in reverse.") {
            try range($0, .rank, reverse: true)
        },
        CommandSpec("zrangebyscore", -4, .v3, .read, "Returns a range of scores.") {
            try range($0, .score, reverse: false)
        },
        CommandSpec("zrevrangebyscore", -4, .v3, .read, "Returns a range of scores in reverse.") {
            try range($0, .score, reverse: true)
        },
        CommandSpec("zrangebylex", -4, .v3, .read, "Returns a range of names.") {
            try range($0, .name, reverse: false)
        },
        CommandSpec("zrevrangebylex", -4, .v3, .read, "Returns a range of names in reverse.") {
            try range($0, .name, reverse: true)
        },
        CommandSpec("zrangestore", -5, .v3, .store, keys: .two, "Stores a range of members.") { call in
            let (key, query): ([UInt8], Query) = (try call.next(), try Query(call, nil, reverse: false))
            return try SortedSetValue.store(try query.load(), at: key, call)
        },
        CommandSpec("zcount", 4, .v3, .read, "Counts a range of scores.") {
            try Query($0, .score, reverse: false).count()
        },
        CommandSpec("zlexcount", 4, .v3, .read, "Counts a range of names.") {
            try Query($0, .name, reverse: false).count()
        },
        CommandSpec("zremrangebyrank", 4, .v3, .remove, "Removes a range of ranks.") { try remove($0, .rank) },
        CommandSpec("zremrangebyscore", 4, .v3, .remove, "Removes a range of scores.") { try remove($0, .score) },
        CommandSpec("zremrangebylex", 4, .v3, .remove, "Removes a range of names.") { try remove($0, .name) },
    ]

    private static func range(_ call: Call, _ unit: Query.Unit?, reverse: Bool) throws -> Reply {
        let query: Query = try Query(call, unit, reverse: reverse)
        return ScoredMember.reply(try query.load(), withScores: query.withScores)
    }

    private static func remove(_ call: Call, _ unit: Query.Unit) throws -> Reply {
        let query: Query = try Query(call, unit, reverse: false)
        let before: Int = query.set.count
        if query.set.exists, query.coversAll {
            query.set.clear()
        } else if call.rows.budget.allowsBulk {
            try query.removeInBulk()
        } else {
            for entry in try query.load() { try query.set.remove(entry.member) }
        }
        return .integer(before - query.set.count)
    }
}

private struct Query {
    enum Unit { case rank, score, name }

    private enum Bounds {
        case ranks(Int, Int)
        /// Index keys.
        case scores(from: [UInt8], to: [UInt8])
        /// A half-open range, where `nil` is after all names.
        case names(from: [UInt8]?, to: [UInt8]?)
    }

    let set: SortedSetValue
    private(set) var withScores: Bool = false
    private let bounds: Bounds
    private var reverse: Bool
    private var (offset, limit): (Int, Int) = (0, -1)

    /// - Parameter fixed: `nil` if the options select the unit and the direction.
    init(_ call: Call, _ fixed: Unit?, reverse: Bool) throws {
        let key: [UInt8] = try call.next()
        var (ends, unit): ([[UInt8]], Unit?) = (try call.take(2), fixed)
        self.reverse = reverse
        while call.remaining > 0 {
            if call.spec.effect == .read, call.accept("WITHSCORES") {
                withScores = true
            } else if call.remaining > 2, call.accept("LIMIT") {
                (offset, limit) = (try call.integer(), try call.integer())
            } else if fixed == nil, !self.reverse, call.accept("REV") {
                self.reverse = true
            } else if unit == nil {
                unit = try call.choose("BYSCORE", or: "BYLEX") ? .score : .name
            } else {
                throw ReplyError.syntax
            }
        }
        if self.reverse, unit ?? .rank != .rank { ends.reverse() }
        switch unit ?? .rank {
        case .rank:
            guard limit == -1 else {
                throw ReplyError(
                    "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX")
            }
            guard let start = Int64(decimal: ends[0]), let stop = Int64(decimal: ends[1]) else {
                throw ReplyError.notAnInteger
            }
            bounds = .ranks(Int(start), Int(stop))
        case .score:
            bounds = .scores(
                from: try Self.scoreKey(ends[0], isUpper: false), to: try Self.scoreKey(ends[1], isUpper: true))
        case .name:
            guard !withScores else {
                throw ReplyError("ERR syntax error, WITHSCORES not supported in combination with BYLEX")
            }
            bounds = .names(from: try Self.name(ends[0], isUpper: false), to: try Self.name(ends[1], isUpper: true))
        }
        set = try call.open(key)
    }

    private static func scoreKey(_ text: [UInt8], isUpper: Bool) throws -> [UInt8] {
        let isExclusive: Bool = text.first == UInt8(ascii: "(")
        guard let score = Double(score: text.dropFirst(isExclusive ? 1 : 0)) else {
            throw ReplyError("ERR min or max is not a float")
        }
        let key: [UInt8] = SortedSetValue.indexPrefix(score)
        return isExclusive == isUpper ? key : successor(ofPrefix: key) ?? key
    }

    private static func name(_ text: [UInt8], isUpper: Bool) throws -> [UInt8]? {
        if text.isKeyword("-") { return [] }
        if text.isKeyword("+") { return nil }
        let isExclusive: Bool = text.first == UInt8(ascii: "(")
        guard isExclusive || text.first == UInt8(ascii: "[") else {
            throw ReplyError("ERR min or max not valid string range item")
        }
        return Array(text.dropFirst()) + (isExclusive == isUpper ? [] : [0])
    }

    var coversAll: Bool {
        switch bounds {
        case .ranks(let start, let stop): indexRange(start, stop, count: set.count).count == set.count
        case .scores(let lower, let upper): set.isCovered(from: lower, to: upper)
        case .names(let lower, let upper): lower == [] && upper == nil
        }
    }

    private func visit(_ body: (ScoredMember) throws -> Bool) throws {
        switch bounds {
        case .ranks, .names(nil, _): break
        case .scores(let lower, let upper): try set.visitSorted(from: lower, to: upper, reverse: reverse, body)
        case .names(let lower?, let upper):
            var (start, end): ([UInt8], [UInt8]) = (SortedSetValue.indexStart, SortedSetValue.indexEnd)
            if let score = set.commonScore {
                start = SortedSetValue.indexPrefix(score, lower)
                if let upper { end = SortedSetValue.indexKey(after: score, upper) }
            }
            try set.visitSorted(from: start, to: end, reverse: reverse) { entry in
                guard !entry.member.lexicographicallyPrecedes(lower),
                    upper.map(entry.member.lexicographicallyPrecedes) ?? true
                else { return true }
                return try body(entry)
            }
        }
    }

    /// The ascending ranks of a range of scores or names, or `nil` if only a scan can find them.
    private func countedRanks() throws -> Range<Int>? {
        let ends: [Int?]
        switch bounds {
        case .ranks: return nil
        case .scores(let lower, let upper): ends = try [lower, upper].map(set.countedRows)
        case .names(let lower, let upper):
            guard let score = set.commonScore, !set.ranks.isEmpty else { return nil }
            ends = try [lower, upper].map { name in
                if let name { try set.countedRank(of: ScoredMember(member: name, score: score)) } else { set.count }
            }
        }
        guard let start = ends[0], let end = ends[1] else { return nil }
        return start..<max(start, end)
    }

    /// Removes the range without holding all its members in memory.
    func removeInBulk() throws {
        if case .ranks(let start, let stop) = bounds {
            let ranks = indexRange(start, stop, count: set.count)
            if try !set.rebuild(without: ranks) { try set.visit(ranks: ranks) { try set.remove($0.member) } }
            return
        }
        // Ranks cost two more scans, so only a range that has proved large is counted.
        guard try removeMembers(limit: SortedSetValue.rebuildRemovalsMin) else { return }
        if let ranks = try countedRanks(), try set.rebuild(without: ranks) { return }
        _ = try removeMembers(limit: .max)
    }

    /// Returns true if it has reached the limit.
    private func removeMembers(limit: Int) throws -> Bool {
        var left = limit
        func remove(_ entry: ScoredMember) throws -> Bool {
            try set.remove(entry.member)
            left -= 1
            return left > 0
        }
        if case .scores(let lower, let upper) = bounds {
            try set.visitIndex(from: lower, to: upper) { try remove(SortedSetValue.entry($0, $1)) }
        } else {
            try visit(remove)
        }
        return left == 0
    }

    func count() throws -> Reply {
        guard !coversAll else { return .integer(set.count) }
        if let ranks = try countedRanks() { return .integer(ranks.count) }
        var count: Int = 0
        try visit { _ in
            count += 1
            return true
        }
        return .integer(count)
    }

    func load() throws -> [ScoredMember] {
        if case .ranks(let start, let stop) = bounds {
            return try set.load(ranks: indexRange(start, stop, count: set.count), reverse: reverse)
        }
        guard offset >= 0, limit != 0 else { return [] }
        if offset > RankTree.bucketRowsMax, let ranks = try countedRanks() {
            let ordered = reverse ? set.count - ranks.upperBound..<set.count - ranks.lowerBound : ranks
            let page = ordered.dropFirst(min(offset, ranks.count)).prefix(
                limit < 0 ? ranks.count : min(limit, ranks.count))
            return try set.load(ranks: page, reverse: reverse)
        }
        var (found, skipped): ([ScoredMember], Int) = ([], offset)
        try visit { entry in
            skipped -= 1
            guard skipped < 0 else { return true }
            try set.elements.retain(entry.member.count)
            found.append(entry)
            return found.count != limit
        }
        return found
    }
}
