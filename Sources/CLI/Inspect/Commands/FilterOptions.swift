internal import ArgumentParser
internal import FlotillaCommandSupport
internal import FlotillaDataModel
internal import FlotillaInspect
internal import FlotillaSystem

/// Narrows `SelectionOptions` by type, pattern and range.
struct FilterOptions: ParsableArguments {
    enum Expiry: EnumerableFlag {
        case withTtl, withoutTtl

        static func help(for value: Expiry) -> ArgumentHelp? {
            "Only keys \(value == .withTtl ? "with" : "without") a TTL."
        }
    }

    private static let typeNames: String = ValueType.allCases.map(\.name).joined(separator: ", ")

    @Option(help: "Only keys of these types, separated by commas: \(typeNames).") var type: String?
    @Option(help: "Only keys that match this glob pattern, as in Redis's KEYS.") var pattern: String?
    @Option(help: "Start at this key (\\xNN escapes a byte).") var start: String?
    @Option(help: "Stop before this key (\\xNN escapes a byte).") var end: String?
    @Flag var expiry: Expiry?

    func filter(_ selected: SelectionOptions, _ hex: HexOption, in database: RedisDatabase) throws -> KeyFilter {
        let names = type.map { commaList($0.lowercased()) } ?? []
        let types = names.compactMap(ValueType.init(name:))
        guard types.count == names.count, types.isEmpty == (type == nil) else {
            throw ValidationError("--type takes \(Self.typeNames); not \"\(type ?? "")\".")
        }
        let pattern = pattern.map { BytesText.parse(ArgumentText.bytes(of: $0)) }
        try require("--pattern", pattern?.count ?? 1, in: 1...Glob.bytesMax, "bytes")
        let (start, end) = try (hex.parse(start ?? "", "--start"), hex.parse(end ?? "", "--end"))
        guard end.isEmpty || !end.lexicographicallyPrecedes(start) else {
            throw ValidationError("--end comes before --start; swap them.")
        }
        let range = database.storedRange(start: start, end: end)
        return KeyFilter(
            prefix: try selected.selection(hex, in: database).prefix, start: range.start, end: range.end, types: types,
            pattern: pattern.map { Glob(database.storedKey($0)) }, hasTTL: expiry.map { $0 == .withTtl })
    }
}

/// How keys are split into prefixes.
struct PrefixOptions: ParsableArguments {
    @Option(help: "Split keys into prefixes at these ASCII characters (\\xNN escapes a byte).")
    var separators: String = BytesText.escaped(PrefixUsage.Options().separators)
    @Option(help: "Number of prefix levels to show, 1 to 8.") var depth: Int = PrefixUsage.Options().depth
    @Flag(inversion: .prefixedNo, help: "Show numbers, UUIDs and hashes in keys as * (default: on, but off for JSON).")
    var foldIds: Bool?

    var options: PrefixUsage.Options {
        var options = PrefixUsage.Options()
        (options.separators, options.depth) = (BytesText.parse(separators), depth)
        options.foldsIDs = foldIds ?? true
        return options
    }

    func validate() throws {
        try require("--depth", depth, in: 1...8)
        guard !separators.isEmpty, separators.allSatisfy(\.isASCII) else {
            throw ValidationError("--separators takes ASCII characters or \\xNN, such as \":/\".")
        }
    }
}
