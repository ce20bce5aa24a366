internal import FlotillaDataModel

/// Counts keys by prefix in bounded memory.
///
/// Each level has a table. A full table drops its lighter half (weighted Misra-Gries), which keeps every prefix above
/// `2 / capacity` of the total weight. The counts are then too low, and `init(recounting:)` gives the exact ones.
struct PrefixCounter {
    struct Prefix: Hashable {
        let bytes: [UInt8]

        func hash(into hasher: inout Hasher) { bytes.withUnsafeBytes { hasher.combine(bytes: $0) } }
    }

    struct Level {
        var counts: [Prefix: KeyUsage] = [:]
        /// No dropped prefix weighs more than this.
        var droppedWeight: Int = 0
    }

    private static let prefixBytesMax: Int = 256

    private(set) var total: KeyUsage = .zero
    private(set) var levels: [Level]
    private let options: PrefixUsage.Options
    private let isSeparator: [Bool]
    private var addsPrefixes: Bool = true
    /// The prefixes of the last key, which are not in the tables yet. Sorted keys rarely change them.
    private var open: [(length: Int, usage: KeyUsage)] = []
    private var path: [UInt8] = []
    private var pattern: KeyPattern = KeyPattern()

    var isExact: Bool { levels.allSatisfy { $0.droppedWeight == 0 } }

    init(_ options: PrefixUsage.Options) {
        self.options = options
        levels = Array(repeating: Level(), count: options.depth + 1)
        isSeparator = (0...UInt8.max).map(options.separators.contains)
    }

    /// Counts only the prefixes that `counters` have kept.
    init(recounting counters: [PrefixCounter]) {
        self.init(counters[0].options)
        addsPrefixes = false
        for counter in counters {
            for (number, level) in counter.levels.enumerated() {
                for prefix in level.counts.keys { levels[number].counts[prefix] = .zero }
                levels[number].droppedWeight = max(levels[number].droppedWeight, level.droppedWeight)
            }
        }
    }

    mutating func add(_ key: UnsafeRawBufferPointer, bytes: Int) {
        guard options.foldsIDs, pattern.fold(key, from: options.prefix.count) else {
            return count(key, bytes: bytes, isPattern: false)
        }
        let folded = pattern.bytes
        folded.withUnsafeBytes { count($0, bytes: bytes, isPattern: true) }
    }

    private mutating func count(_ key: UnsafeRawBufferPointer, bytes: Int, isPattern: Bool) {
        var common = 0
        while common < min(path.count, key.count), path[common] == key[common] { common += 1 }
        close(longerThan: common)
        var position = open.last?.length ?? options.prefix.count
        // The database of a standalone Redis key is an additional level.
        let tagEnd = (RedisDatabase.holding(key)?.prefix.count ?? 0) - 1
        let depth = options.depth + (tagEnd >= options.prefix.count ? 1 : 0)
        while open.count < depth, position < min(key.count, options.prefix.count + Self.prefixBytesMax) {
            let start = open.last?.length ?? options.prefix.count
            let endsLevel =
                isSeparator[Int(key[position])] && !(options.foldsIDs && KeyPattern.hasOnlyIDs(key[start..<position]))
            let endsPattern = isPattern && position == key.count - 1 && position > start
            if endsLevel || endsPattern || position == tagEnd {
                path += key[path.count...position]
                open.append((position + 1, .zero))
            }
            position += 1
        }
        let usage = KeyUsage(keys: 1, bytes: bytes)
        total += usage
        for level in open.indices { open[level].usage += usage }
    }

    /// Call it after the last key.
    mutating func finish() { close(longerThan: 0) }

    private mutating func close(longerThan length: Int) {
        while let last = open.last, last.length > length {
            open.removeLast()
            if addsPrefixes {
                levels[open.count].counts[Prefix(bytes: path), default: .zero] += last.usage
                if levels[open.count].counts.count > options.capacity { dropLighterHalf(of: open.count) }
            } else {
                levels[open.count].counts[Prefix(bytes: path)]? += last.usage
            }
            path.removeLast(path.count - (open.last?.length ?? 0))
        }
    }

    private mutating func dropLighterHalf(of level: Int) {
        let order = options.order
        let median = levels[level].counts.values.map(order.weight).sorted()[options.capacity / 2]
        var kept = [Prefix: KeyUsage](minimumCapacity: options.capacity + 1)
        for (prefix, usage) in levels[level].counts where order.weight(of: usage) > median {
            kept[prefix] = usage - KeyUsage(keys: median, bytes: median)
        }
        levels[level] = Level(counts: kept, droppedWeight: levels[level].droppedWeight + median)
    }
}
