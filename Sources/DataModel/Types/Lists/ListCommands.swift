internal import Keyspace

enum ListCommands {
    static let all: [CommandSpec] = commands(left: true) + commands(left: false) + others

    private static func commands(left: Bool) -> [CommandSpec] {
        let (side, end): (String, String) = left ? ("l", "head") : ("r", "tail")
        return [
            CommandSpec("\(side)push", -3, .v3, .add, flags: [.fast], "Adds elements at the \(end) of a list.") {
                try push($0, left: left, creates: true)
            },
            CommandSpec(
                "\(side)pushx", -3, .v3, .add, flags: [.fast], event: "\(side)push",
                "Adds elements at the \(end) of an existing list."
            ) {
                try push($0, left: left, creates: false)
            },
            CommandSpec(
                "\(side)pop", -2, .v3, .pop, flags: [.fast], pops: left ? .head : .tail,
                "Removes and returns elements at the \(end)."
            ) {
                try pop($0, left: left)
            },
            CommandSpec(
                "b\(side)pop", -3, .v3, .pop, keys: .range(first: 0, last: -2), timeout: .last,
                pops: left ? .head : .tail,
                event: "\(side)pop", "Waits for an element and pops it from the \(end)."
            ) { call in
                let keys: [[UInt8]] = try call.take(call.remaining - 1)
                try call.skipTimeout()
                guard let list: ListValue = try call.firstExisting(keys) else { return .nullArray }
                return .array([.key(list.key), .optional(try list.pop(1, left: left).first)])
            },
        ]
    }

    private static let others: [CommandSpec] = [
        CommandSpec("llen", 2, .v3, .read, flags: [.fast], "Returns the length of a list.") {
            .integer((try $0.open() as ListValue).count)
        },
        CommandSpec("lindex", 3, .v3, .read, "Returns an element by its index.") { call in
            let list: ListValue = try call.open()
            return list.exists ? .optional(try list.position(try call.integer()).map(list.element)) : .null
        },
        CommandSpec("lset", 4, .v3, .add, "Replaces an element by its index.") { call in
            let list: ListValue = try call.open()
            guard list.exists else { throw ReplyError.noSuchKey }
            guard let index = list.position(try call.integer()) else { throw ReplyError("ERR index out of range") }
            try list.set(try call.next(), at: index)
            return .ok
        },
        CommandSpec("lrange", 4, .v3, .read, "Returns a range of elements.") { call in
            let (list, range): (ListValue, Range<Int>) = try range(call)
            return .strings(try list.load(range))
        },
        CommandSpec("ltrim", 4, .v3, .remove, "Keeps only a range of elements.") { call in
            let (list, range): (ListValue, Range<Int>) = try range(call)
            try list.trim(to: range)
            return .ok
        },
        CommandSpec("linsert", 5, .v3, .add, "Inserts an element next to another one.", insert),
        CommandSpec("lrem", 4, .v3, .remove, "Removes occurrences of an element.", remove),
        CommandSpec("lpos", -3, .v3, .read, "Returns the indexes of an element.", positions),
        CommandSpec(
            "lmove", 5, .v3, .pop, keys: .two, access: CommandSpec.moveAccess, "Moves an element to another list.", move
        ),
        CommandSpec(
            "rpoplpush", 3, .v3, .pop, keys: .two, access: CommandSpec.moveAccess,
            "Moves the tail element to another list's head.", move),
        CommandSpec(
            "blmove", 6, .v3, .pop, keys: .two, access: CommandSpec.moveAccess, timeout: .last,
            "The blocking form of LMOVE.", move),
        CommandSpec(
            "brpoplpush", 4, .v3, .pop, keys: .two, access: CommandSpec.moveAccess, timeout: .last,
            "The blocking form of RPOPLPUSH.", move),
        CommandSpec(
            "lmpop", -4, .v3, .pop, keys: .counted(countAt: 0), pops: .namedEnd, "Pops from the first non-empty list.",
            multiPop),
        CommandSpec(
            "blmpop", -5, .v3, .pop, keys: .counted(countAt: 1), timeout: .first, pops: .namedEnd,
            "The blocking form of LMPOP.",
            multiPop),
    ]

    private static func push(_ call: Call, left: Bool, creates: Bool) throws -> Reply {
        let list: ListValue = try call.open()
        while creates || list.exists, call.remaining > 0 { try list.push(try call.next(), left: left) }
        return .integer(list.count)
    }

    private static func pop(_ call: Call, left: Bool) throws -> Reply {
        guard call.remaining <= 2 else { throw call.wrongArity }
        let (key, count): ([UInt8], Int?) = (try call.next(), try call.popCount())
        let list: ListValue = try call.open(key)
        guard let count else { return .optional(try list.pop(1, left: left).first) }
        return list.exists ? .strings(try list.pop(count, left: left)) : .nullArray
    }

    private static func multiPop(_ call: Call) throws -> Reply {
        if call.spec.mayBlock { try call.skipTimeout() }
        let (keys, left, count): ([[UInt8]], Bool, Int) = try call.multiPop("LEFT", or: "RIGHT")
        guard let list: ListValue = try call.firstExisting(keys) else { return .nullArray }
        call.setEvents([(left ? "lpop" : "rpop", list)])
        return .array([.key(list.key), .strings(try list.pop(count, left: left))])
    }

    private static func move(_ call: Call) throws -> Reply {
        let keys: [[UInt8]] = try call.take(2)
        let (fromLeft, toLeft): (Bool, Bool) =
            call.remaining < 2
            ? (false, true) : (try call.choose("LEFT", or: "RIGHT"), try call.choose("LEFT", or: "RIGHT"))
        if call.spec.mayBlock { try call.skipTimeout() }
        let source: ListValue = try call.open(keys[0])
        guard source.exists else { return .null }
        let target: ListValue = if keys[0] == keys[1] { source } else { try call.open(keys[1]) }
        let element: [UInt8] = try source.pop(1, left: fromLeft)[0]
        try target.push(element, left: toLeft)
        call.setEvents([(toLeft ? "lpush" : "rpush", target), (fromLeft ? "lpop" : "rpop", source)])
        return .bytes(element)
    }

    private static func range(_ call: Call) throws -> (ListValue, Range<Int>) {
        let (key, start, stop): ([UInt8], Int, Int) = (try call.next(), try call.integer(), try call.integer())
        let list: ListValue = try call.open(key)
        return (list, indexRange(start, stop, count: list.count))
    }

    /// The indexes of the first `limit` occurrences among the first `depth` elements.
    private static func find(_ wanted: [UInt8], in list: ListValue, reverse: Bool, limit: Int, depth: Int = .max) throws
        -> [Int]
    {
        var found: [Int] = []
        let length: Int = min(depth, list.count)
        try list.visit(reverse ? list.count - length..<list.count : 0..<length, reverse: reverse) { index, element in
            guard element == wanted else { return true }
            try list.elements.retain(0)
            found.append(index)
            return found.count < limit
        }
        return found
    }

    private static func insert(_ call: Call) throws -> Reply {
        let (key, isBefore): ([UInt8], Bool) = (try call.next(), try call.choose("BEFORE", or: "AFTER"))
        let list: ListValue = try call.open(key)
        guard list.exists else { return .integer(0) }
        guard let pivot = try find(try call.next(), in: list, reverse: false, limit: 1).first else {
            return .integer(-1)
        }
        let index: Int = isBefore ? pivot : pivot + 1
        try list.replace(index..<index, with: [try call.next()])
        return .integer(list.count)
    }

    private static func remove(_ call: Call) throws -> Reply {
        let (key, count, element): ([UInt8], Int, [UInt8]) = (try call.next(), try call.integer(), try call.next())
        let list: ListValue = try call.open(key)
        let found: [Int] = try find(
            element, in: list, reverse: count < 0, limit: count == 0 ? .max : Int(clamping: count.magnitude))
        guard let first = found.min(), let last = found.max() else { return .integer(0) }
        try list.replace(first..<last + 1, with: try list.loadToRewrite(first..<last).filter { $0 != element })
        return .integer(found.count)
    }

    private static func positions(_ call: Call) throws -> Reply {
        let (key, element): ([UInt8], [UInt8]) = (try call.next(), try call.next())
        var (rank, count, depth): (Int, Int?, Int) = (1, nil, 0)
        while call.remaining > 0 {
            if call.accept("RANK") {
                rank = try call.integer()
                guard rank != 0 else {
                    throw ReplyError("ERR RANK can't be zero: use 1 for the first match, or -1 for the last")
                }
            } else if try call.choose("COUNT", or: "MAXLEN") {
                count = try call.integer(atLeast: 0, or: ReplyError("ERR COUNT can't be negative"))
            } else {
                depth = try call.integer(atLeast: 0, or: ReplyError("ERR MAXLEN can't be negative"))
            }
        }
        let list: ListValue = try call.open(key)
        let skipped: Int = min(Int(clamping: rank.magnitude) - 1, list.count)
        let limit: Int = count == 0 ? .max : skipped + min(count ?? 1, list.count)
        let found: [Reply] = try find(
            element, in: list, reverse: rank < 0, limit: limit, depth: depth == 0 ? .max : depth
        )
        .dropFirst(skipped).map { .integer($0) }
        return count == nil ? found.first ?? .null : .array(found)
    }
}
