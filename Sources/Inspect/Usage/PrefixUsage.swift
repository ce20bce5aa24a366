package import Engines

/// The keys under one prefix, and the largest prefixes below it. All counts are exact.
package struct PrefixUsage: Sendable {
    package enum Order: String, CaseIterable, Sendable {
        case bytes, keys

        package func weight(of usage: KeyUsage) -> Int { abs(self == .bytes ? usage.bytes : usage.keys) }
    }

    package struct Options: Sendable {
        /// Every key begins with it, and the levels begin after it.
        package var prefix: [UInt8] = []
        /// Each of these bytes ends a level.
        package var separators: [UInt8] = Array(":/".utf8)
        package var depth: Int = 2
        /// Counts keys by their `KeyPattern`. An ID is no level of its own.
        package var foldsIDs: Bool = false
        package var order: Order = .bytes
        /// The most children of one prefix.
        package var top: Int = 20
        /// The most prefixes of one level that are counted at a time.
        package var capacity: Int = 12_000

        package init() {}
    }

    /// Passes every key and its size to a function. It may be called twice.
    package typealias Source = (_ visit: (UnsafeRawBufferPointer, Int) -> Void) throws(EngineError) -> Void

    package private(set) var prefix: [UInt8]
    package let usage: KeyUsage
    /// The change since the earlier store, if there is one.
    package let growth: KeyUsage?
    package private(set) var children: [PrefixUsage] = []

    /// The keys that are under none of the children.
    package var remainder: PrefixUsage {
        PrefixUsage(
            prefix: prefix, usage: children.reduce(usage) { $0 - $1.usage },
            growth: growth.map { children.reduce($0) { $0 - ($1.growth ?? .zero) } })
    }

    package static func source(_ shards: [UserShard], _ filter: KeyFilter, _ progress: ReadProgress) -> Source {
        { (visit) throws(EngineError) in
            for shard in shards {
                try shard.scanSizes(filter, progress) { key, _, valueBytes in
                    visit(key, key.count + valueBytes)
                    return true
                }
            }
        }
    }

    package static func read(
        _ source: @escaping Source, since earlier: Source? = nil, _ options: Options
    ) throws(EngineError) -> PrefixUsage {
        func count(from start: PrefixCounter) throws(EngineError) -> [PrefixCounter] {
            var counters: [PrefixCounter] = []
            for case let source? in [source, earlier] {
                var counter = start
                try source { counter.add($0, bytes: $1) }
                counter.finish()
                counters.append(counter)
            }
            return counters
        }
        var counters = try count(from: PrefixCounter(options))
        if !counters.allSatisfy(\.isExact) { counters = try count(from: PrefixCounter(recounting: counters)) }
        return tree(counters, options)
    }

    /// Builds the levels from the deepest one. In key order, the children of a prefix are consecutive.
    private static func tree(_ counters: [PrefixCounter], _ options: Options) -> PrefixUsage {
        func node(_ prefix: [UInt8], _ counts: [KeyUsage]) -> PrefixUsage {
            PrefixUsage(prefix: prefix, usage: counts[0], growth: counts.count > 1 ? counts[0] - counts[1] : nil)
        }
        var below: ArraySlice<PrefixUsage> = []
        for number in counters[0].levels.indices.reversed() {
            let levels = counters.map { $0.levels[number] }
            var nodes: [PrefixUsage] = []
            let prefixes = Set(levels.flatMap(\.counts.keys))
            for prefix in prefixes.sorted(by: { $0.bytes.lexicographicallyPrecedes($1.bytes) }) {
                let counts = levels.map { $0.counts[prefix] ?? .zero }
                // A lighter prefix was kept only by chance.
                guard counts.contains(where: { options.order.weight(of: $0) > levels[0].droppedWeight }) else {
                    continue
                }
                below = below.drop { $0.prefix.lexicographicallyPrecedes(prefix.bytes) }
                var parent = node(prefix.bytes, counts)
                parent.select(below.prefix { $0.prefix.starts(with: prefix.bytes) }, options)
                nodes.append(parent)
            }
            below = nodes[...]
        }
        var root = node(options.prefix, counters.map(\.total))
        root.select(below, options)
        return root
    }

    /// Among many children, such as user IDs, only those with 1% of the size or the growth are worth a row.
    private mutating func select(_ candidates: ArraySlice<PrefixUsage>, _ options: Options) {
        func rank(_ node: PrefixUsage) -> (growth: Int, size: Int) {
            (options.order.weight(of: node.growth ?? .zero), options.order.weight(of: node.usage))
        }
        let listsAll = candidates.count <= options.top || prefix == options.prefix
        let (size, change) = (rank(self).size, candidates.reduce(0) { $0 + rank($1).growth })
        let large = candidates.filter { listsAll || rank($0).size * 100 > size || rank($0).growth * 100 > change }
        children = Array(large.sorted { rank($0) > rank($1) }.prefix(options.top))
        guard options.foldsIDs, !options.separators.contains(KeyPattern.terminator) else { return }
        for child in children.indices where children[child].prefix.last == KeyPattern.terminator {
            children[child].prefix.removeLast()
        }
        // `session:*` would only repeat the row of `session:`.
        if children.map(\.prefix) == [prefix + [KeyPattern.wildcard]], children[0].usage == usage,
            prefix != options.prefix
        {
            children = []
        }
    }
}

extension PrefixUsage: Encodable {
    package func encode(to encoder: any Encoder) throws {
        var container = encoder.container(keyedBy: BytesKey.self)
        try container.encodeBytes(prefix, "prefix")
        try container.encode(usage.keys, "keys")
        try container.encode(usage.bytes, "bytes")
        try container.encode(growth, "growth")
        try container.encode(children, "children")
    }
}
