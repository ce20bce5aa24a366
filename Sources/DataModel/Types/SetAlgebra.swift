internal import Bytes
internal import Keyspace

/// Unions, intersections and differences of sets and sorted sets.
struct SetAlgebra {
    private enum Operation: String, CaseIterable {
        case union, inter, diff

        var noun: String { self == .union ? "union" : self == .inter ? "intersection" : "difference" }
    }

    private enum Aggregate { case sum, min, max }

    private let operation: Operation
    private var inputs: [(table: MemberTable, weight: Double)]
    private var aggregate: Aggregate = .sum

    private init(_ operation: Operation, _ tables: [MemberTable]) {
        (self.operation, inputs) = (operation, tables.map { ($0, 1) })
    }

    static let setCommands: [CommandSpec] =
        Operation.allCases.flatMap(setCommands) + [
            CommandSpec("sintercard", -3, .v3, .read, keys: .counted(countAt: 0), "Counts the intersection of sets.") {
                call in
                let count: Int = try call.integer(atLeast: 1, or: ReplyError("ERR numkeys should be greater than 0"))
                guard count <= call.remaining else {
                    throw ReplyError("ERR Number of keys can't be greater than number of args")
                }
                let (keys, limit): ([[UInt8]], Int) = (try call.take(count), try limit(call))
                return try SetAlgebra(.inter, try keys.map { try call.open($0) as SetValue }).count(upTo: limit)
            }
        ]

    static let sortedSetCommands: [CommandSpec] =
        Operation.allCases.flatMap(sortedSetCommands) + [
            CommandSpec(
                "zintercard", -3, .v3, .read, keys: .counted(countAt: 0), "Counts the intersection of sorted sets."
            ) {
                try SetAlgebra(.inter, try scoredInputs($0)).count(upTo: try limit($0))
            }
        ]

    private static func setCommands(_ operation: Operation) -> [CommandSpec] {
        @Sendable func members(_ call: Call) throws -> [[UInt8]] {
            let sets: [SetValue] = try call.rest().map { try call.open($0) }
            let members = try SetAlgebra(operation, sets).collect().members
            return sets[0].ordered(members.sorted(members.keys.indices).map { (members.keys[$0], []) }).map {
                $0.member
            }
        }
        return [
            CommandSpec("s\(operation.rawValue)", -2, .v3, .read, keys: .all, "Returns the \(operation.noun) of sets.")
            {
                .strings(try members($0), as: .set)
            },
            CommandSpec(
                "s\(operation.rawValue)store", -3, .v3, .store, keys: .all, "Stores the \(operation.noun) of sets."
            ) { call in
                let (key, members): ([UInt8], [[UInt8]]) = (try call.next(), try members(call))
                let target: SetValue = try call.replace(key)
                target.elements.reserve(members.count + 1)
                for member in members { try target.insertAbsent(member) }
                return .integer(members.count)
            },
        ]
    }

    private static func sortedSetCommands(_ operation: Operation) -> [CommandSpec] {
        [
            CommandSpec(
                "z\(operation.rawValue)", -3, .v3, .read, keys: .counted(countAt: 0),
                "Returns the \(operation.noun) of sorted sets."
            ) { call in
                var algebra: SetAlgebra = SetAlgebra(operation, try scoredInputs(call))
                let withScores: Bool = try algebra.parseOptions(call)
                return ScoredMember.reply(try algebra.result(), withScores: withScores)
            },
            CommandSpec(
                "z\(operation.rawValue)store", -4, .v3, .store, keys: .counted(countAt: 1, hasDestination: true),
                "Stores the \(operation.noun) of sorted sets."
            ) { call in
                let key: [UInt8] = try call.next()
                var algebra: SetAlgebra = SetAlgebra(operation, try scoredInputs(call))
                guard try !algebra.parseOptions(call) else { throw ReplyError.syntax }
                return try SortedSetValue.store(try algebra.result(), at: key, call)
            },
        ]
    }

    private static func limit(_ call: Call) throws -> Int {
        var limit: Int = 0
        while call.accept("LIMIT") {
            limit = try call.integer(atLeast: 0, or: ReplyError("ERR LIMIT can't be negative"))
        }
        try call.finish()
        return limit == 0 ? .max : limit
    }

    /// A plain set counts as a sorted set whose scores are 1.
    private static func scoredInputs(_ call: Call) throws -> [MemberTable] {
        let count: Int = try call.integer()
        guard count > 0 else {
            throw ReplyError("ERR at least 1 input key is needed for '\(call.spec.name)' command")
        }
        return try call.take(count).map { key -> MemberTable in
            if try call.record(key)?.type == .set { return try call.open(key) as SetValue }
            return try call.open(key) as SortedSetValue
        }
    }

    /// Returns true for `WITHSCORES`.
    private mutating func parseOptions(_ call: Call) throws -> Bool {
        var withScores: Bool = false
        while call.remaining > 0 {
            if operation != .diff, call.remaining > inputs.count, call.accept("WEIGHTS") {
                for index in inputs.indices {
                    inputs[index].weight = try call.double(or: ReplyError("ERR weight value is not a float"))
                }
            } else if operation != .diff, call.accept("AGGREGATE") {
                aggregate = call.accept("SUM") ? .sum : try call.choose("MIN", or: "MAX") ? .min : .max
            } else if call.accept("WITHSCORES") {
                withScores = true
            } else {
                throw ReplyError.syntax
            }
        }
        // The order decides how sums are rounded, and which infinities cancel.
        if operation != .diff, aggregatesLikeRedis { inputs.sort { $0.table.count < $1.table.count } }
        return withScores
    }

    private var aggregatesLikeRedis: Bool { inputs[0].table.elements.budget.aggregatesLikeRedis }

    /// - Parameter keepsNaN: for the later inputs of an intersection. Their 0 × ∞ makes a sum 0, and is no minimum or
    ///   maximum.
    private func weighted(_ payload: [UInt8], by weight: Double, keepsNaN: Bool = false) -> Double {
        let score: Double = (payload.isEmpty ? 1 : Double(sortable: payload)) * weight
        return score.isNaN && !keepsNaN ? 0 : score
    }

    private func combine(_ left: Double, _ right: Double) -> Double {
        switch aggregate {
        case .sum: (left + right).isNaN ? 0 : left + right
        case .min: right.isNaN ? left : min(left, right)
        case .max: right.isNaN ? left : max(left, right)
        }
    }

    /// Visits an intersection or a difference. It scans one input and looks its members up in the others.
    private func filter(_ body: (ScoredMember) throws -> Bool) throws {
        var others: [(table: MemberTable, weight: Double)] = inputs
        let smallest: Int = others.indices.min { (inputs[$0].table.count, $0) < (inputs[$1].table.count, $1) } ?? 0
        let first: (table: MemberTable, weight: Double) = others.remove(at: operation == .inter ? smallest : 0)
        let keepsNaN = aggregatesLikeRedis
        try first.table.visit { entry, _ in
            var score: Double = weighted(entry.payload, by: first.weight)
            for other in others {
                let payload: [UInt8]? = try other.table.payload(of: entry.member)
                guard (payload != nil) == (operation == .inter) else { return true }
                if let payload { score = combine(score, weighted(payload, by: other.weight, keepsNaN: keepsNaN)) }
            }
            return try body(ScoredMember(member: entry.member, score: score))
        }
    }

    private func count(upTo limit: Int) throws -> Reply {
        var count: Int = 0
        try filter { _ in
            count += 1
            return count < limit
        }
        return .integer(count)
    }

    private func result() throws -> [ScoredMember] {
        let (members, scores) = try collect()
        return members.sorted(scores.indices) { scores[$0].sortableBits }.map {
            ScoredMember(member: members.keys[$0], score: scores[$0])
        }
    }

    /// The members of the result, and the score for each position.
    private func collect() throws -> (members: KeyTable, scores: [Double]) {
        var (members, scores) = (KeyTable(), [Double]())
        let elements = inputs[0].table.elements
        func add(_ entry: ScoredMember) throws -> Bool {
            let (position, isNew) = members.insert(entry.member)
            if isNew {
                try elements.retain(entry.member.count)
                scores.append(entry.score)
            } else {
                scores[position] = combine(scores[position], entry.score)
            }
            return true
        }
        if operation == .union {
            for (table, weight) in inputs {
                try table.visit { entry, _ in
                    try add(ScoredMember(member: entry.member, score: weighted(entry.payload, by: weight)))
                }
            }
        } else {
            try filter(add)
        }
        return (members, scores)
    }
}
