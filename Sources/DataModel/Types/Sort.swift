internal import Keyspace

/// `SORT`. Patterns can refer to other keys only in a standalone database, whose keys share a slot.
enum SortCommands {
    static let all: [CommandSpec] = [
        CommandSpec(
            "sort", -2, .v3, .store, keys: .custom(keys), adding: .returnsValues, event: "sortstore",
            rewrite: declarePatterns, "Sorts a list, a set or a sorted set.", sortWithoutPatterns),
        CommandSpec(
            "sort_ro", -2, .v3, .read, rewrite: declarePatterns, "The read-only form of SORT.", sortWithoutPatterns),
    ]

    /// Their arguments are a count, `Options.keys`, and the arguments of `SORT`. They are separate commands, because
    /// logs of version 3 hold `sort` with patterns, which must keep returning its error.
    static let withPatterns: [CommandSpec] = [storing, reading]
    private static let requirement: VersionRequirement = ("SORT with patterns", .v4)
    private static let storing: CommandSpec = CommandSpec(
        "flotilla.sort", -5, .v4, .store, keys: .counted(countAt: 0), newerOption: { _ in requirement },
        event: "sortstore",
        "SORT with patterns and STORE.", sortWithPatterns)
    private static let reading: CommandSpec = CommandSpec(
        "flotilla.sort_ro", -4, .v4, .read, keys: .counted(countAt: 0), newerOption: { _ in requirement },
        "SORT with patterns.", sortWithPatterns)

    private struct Options {
        let source: [UInt8]
        var destination: [UInt8]?
        var (sorts, isAlphabetic, isDescending): (Bool, Bool, Bool) = (true, false, false)
        var (offset, limit): (Int, Int) = (0, -1)
        var weight: SortPattern?
        var outputs: [SortPattern] = []

        var hasPatterns: Bool { weight != nil || !outputs.isEmpty && outputs != [.element] }

        /// Permission to read a pattern's prefix covers every key that the pattern can name.
        var keys: [[UInt8]] {
            [destination, source, weight?.keyPrefix].compactMap { $0 } + outputs.compactMap { $0.keyPrefix }
        }

        /// - Parameter prefixLength: of the database prefix. With 0, patterns are refused.
        init(_ words: ArgumentReader, prefixLength: Int) throws {
            source = try words.next()
            let prefix = Array(source.prefix(prefixLength))
            while words.remaining > 0 {
                if words.accept("ALPHA") {
                    isAlphabetic = true
                } else if words.remaining > 2, words.accept("LIMIT") {
                    (offset, limit) = (try words.integer(), try words.integer())
                } else if words.spec.effect == .store, words.accept("STORE") {
                    destination = try words.next()
                } else if words.accept("BY") {
                    let pattern = SortPattern(try words.next(), databasePrefix: prefix)
                    if pattern.keyPrefix == nil { sorts = false } else { weight = pattern }
                } else if words.accept("GET") {
                    outputs.append(SortPattern(try words.next(), databasePrefix: prefix))
                } else {
                    isDescending = try words.choose("DESC", or: "ASC")
                }
                if hasPatterns, !Slot.isFixed(byPrefix: prefix) {
                    throw ReplyError("ERR SORT patterns that refer to other keys are not supported; use a script")
                }
            }
        }
    }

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

    private static func declarePatterns(_ command: TypedCommand) throws -> TypedCommand {
        guard command.keyPrefixLength > 0 else { return command }
        let words = ArgumentReader(command.spec, command.arguments, from: 0)
        let options = try Options(words, prefixLength: command.keyPrefixLength)
        guard options.hasPatterns else { return command }
        let arguments = [Array(String(options.keys.count).utf8)] + options.keys + command.arguments
        return command.with(options.destination == nil ? reading : storing, arguments: arguments)
    }

    private static func sortWithoutPatterns(_ call: Call) throws -> Reply {
        try sort(Options(call, prefixLength: 0), call)
    }

    private static func sortWithPatterns(_ call: Call) throws -> Reply {
        let declared = try call.take(call.integer())
        let options = try Options(call, prefixLength: call.command.keyPrefixLength)
        // Only the declared keys were authorized, and a native client can send any arguments.
        guard declared == options.keys, (options.destination != nil) == (call.spec.effect == .store) else {
            throw ReplyError.syntax
        }
        return try sort(options, call)
    }

    private static func sort(_ options: Options, _ call: Call) throws -> Reply {
        var elements = try load(options.source, call)
        if options.sorts { elements = try sorted(elements, options, call) }
        if options.isDescending { elements.reverse() }
        let page = elements.dropFirst(max(0, options.offset)).prefix(options.limit < 0 ? elements.count : options.limit)
        var values: [[UInt8]?] = Array(page)
        if options.hasPatterns, !options.outputs.isEmpty {
            values = try page.flatMap { element in try options.outputs.map { try $0.value(for: element, call) } }
        }
        guard let destination = options.destination else { return .array(values.map(Reply.optional)) }
        let list: ListValue = try call.replace(destination)
        for value in values { try list.push(value ?? [], left: false) }
        return .integer(list.count)
    }

    /// Elements with equal weights are ordered by their own bytes.
    private static func sorted(_ elements: [[UInt8]], _ options: Options, _ call: Call) throws -> [[UInt8]] {
        let weights = try elements.map { element in
            let weight = options.weight == nil ? element : try options.weight?.value(for: element, call)
            // A missing weight comes before the empty string.
            if options.isAlphabetic { return ScoredMember(member: weight ?? [], score: weight == nil ? 0 : 1) }
            guard case let text = weight ?? [], let score = text.isEmpty ? 0 : Double(score: text) else {
                throw ReplyError("ERR One or more scores can't be converted into double")
            }
            return ScoredMember(member: [], score: score)
        }
        return zip(weights, elements).sorted { $0.0 == $1.0 ? $0.1.lexicographicallyPrecedes($1.1) : $0.0 < $1.0 }
            .map { $0.1 }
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
