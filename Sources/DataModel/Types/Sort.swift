internal import Keyspace

/// `SORT`. As in Redis Cluster, patterns cannot refer to other keys.
enum SortCommands {
    static let all: [CommandSpec] = [
        CommandSpec(
            "sort", -2, .v3, .store, keys: .custom(keys), adding: .returnsValues,
            event: "sortstore", "Sorts a list, a set or a sorted set.",
            sort),
        CommandSpec("sort_ro", -2, .v3, .read, "The read-only form of SORT.", sort),
    ]

    /// The destination comes first.
    private static func keys(_ arguments: [[UInt8]]) -> [Int] {
        var (index, destination): (Int, [Int]) = (1, [])
        while index + 1 < arguments.count {
            let word: [UInt8] = arguments[index]
            if word.isKeyword("STORE") { destination = [index + 1] }
            index += word.isKeyword("STORE") || word.isKeyword("BY") || word.isKeyword("GET") ? 2 : 1
        }
        return arguments.isEmpty ? [] : destination + [0]
    }

    private static func sort(_ call: Call) throws -> Reply {
        let unsupported: ReplyError = ReplyError(
            "ERR SORT patterns that refer to other keys are not supported; use a script")
        let key: [UInt8] = try call.next()
        var (sorts, isAlphabetic, isDescending, getsElement): (Bool, Bool, Bool, Bool) = (true, false, false, false)
        var (offset, limit, destination): (Int, Int, [UInt8]?) = (0, -1, nil)
        while call.remaining > 0 {
            if call.accept("ALPHA") {
                isAlphabetic = true
            } else if call.remaining > 2, call.accept("LIMIT") {
                (offset, limit) = (try call.integer(), try call.integer())
            } else if call.spec.effect == .store, call.accept("STORE") {
                destination = try call.next()
            } else if call.accept("BY") {
                guard try !call.next().contains(UInt8(ascii: "*")) else { throw unsupported }
                sorts = false
            } else if call.accept("GET") {
                guard try call.next().isKeyword("#"), !exchange(&getsElement, with: true) else { throw unsupported }
            } else {
                isDescending = try call.choose("DESC", or: "ASC")
            }
        }
        var elements: [[UInt8]] = try load(key, call)
        if sorts {
            elements = try elements.map { element in
                guard let score = isAlphabetic || element.isEmpty ? 0 : Double(score: element) else {
                    throw ReplyError("ERR One or more scores can't be converted into double")
                }
                return ScoredMember(member: element, score: score)
            }.sorted().map { $0.member }
        }
        if isDescending { elements.reverse() }
        elements = Array(elements.dropFirst(max(0, offset)).prefix(limit < 0 ? elements.count : limit))
        guard let destination else { return .strings(elements) }
        let list: ListValue = try call.replace(destination)
        for element in elements { try list.push(element, left: false) }
        return .integer(list.count)
    }

    private static func load(_ key: [UInt8], _ call: Call) throws -> [[UInt8]] {
        switch try call.record(key)?.type {
        case .set: return try (call.open(key) as SetValue).all().map { $0.member }
        case .sortedSet: return try (call.open(key) as SortedSetValue).all().map { $0.member }
        default:
            let list: ListValue = try call.open(key)
            return try list.load(0..<list.count)
        }
    }
}
