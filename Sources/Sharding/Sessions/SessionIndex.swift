internal import Bytes
internal import Keyspace
internal import RaftLog

/// The sessions of one shard by their ends, as its rows have them: which are over, and how many a client has, without a
/// look at the rows. Rebuilt from them whenever it isn't there.
struct SessionIndex: Sendable {
    struct Entry: Sendable, Equatable {
        var end: Milliseconds
        var token: [UInt8]
        /// Whose session it is or was.
        var origin: UInt32
        var isClosed = false

        fileprivate static func isBefore(_ left: Entry, _ right: Entry) -> Bool {
            left.end != right.end ? left.end < right.end : left.token.lexicographicallyPrecedes(right.token)
        }
    }

    /// In the order of their ends, from `first` on; those before have gone.
    private var entries: [Entry] = []
    private var first = 0
    private var openOfOrigin: [UInt32: Int] = [:]
    private var allOfOrigin: [UInt32: Int] = [:]

    /// Without those that are closed.
    private(set) var open = 0
    /// All that have rows.
    var count: Int { entries.count - first }

    init() {}

    func open(of origin: UInt32) -> Int { openOfOrigin[origin] ?? 0 }
    /// With those that are closed.
    func count(of origin: UInt32) -> Int { allOfOrigin[origin] ?? 0 }

    mutating func insert(_ entry: Entry) {
        // Most sessions last as long as those before them, and so end after them.
        var place = entries.count
        if let last = entries.last, first < entries.count, Entry.isBefore(entry, last) { place = position(of: entry) }
        entries.insert(entry, at: place)
        count(entry, 1)
    }

    /// Takes out what is there of a session that ends then.
    mutating func remove(end: Milliseconds, token: [UInt8]) -> Entry? {
        let place = position(of: Entry(end: end, token: token, origin: 0))
        guard place < entries.count, entries[place].end == end, entries[place].token == token else { return nil }
        let entry = entries.remove(at: place)
        count(entry, -1)
        return entry
    }

    /// Takes out what has ended, the oldest first, at most `limit`.
    mutating func takeEnded(by now: Milliseconds, limit: Int) -> [Entry] {
        var ended: [Entry] = []
        while ended.count < limit, first < entries.count, entries[first].end <= now {
            ended.append(entries[first])
            count(entries[first], -1)
            first += 1
        }
        // Shifting an array costs its length: not every time.
        if first > 1_024, first > entries.count / 2 {
            entries.removeFirst(first)
            first = 0
        }
        return ended
    }

    private mutating func count(_ entry: Entry, _ change: Int) {
        func add(to counts: inout [UInt32: Int]) {
            let count = (counts[entry.origin] ?? 0) + change
            counts[entry.origin] = count > 0 ? count : nil
        }
        add(to: &allOfOrigin)
        guard !entry.isClosed else { return }
        open += change
        add(to: &openOfOrigin)
    }

    private func position(of entry: Entry) -> Int {
        var (low, high) = (first, entries.count)
        while low < high {
            let middle = (low + high) / 2
            if Entry.isBefore(entries[middle], entry) { low = middle + 1 } else { high = middle }
        }
        return low
    }
}

/// The row of a session's end: its key orders sessions by their ends, its value says whose the session is.
enum SessionEndRow {
    static func key(_ end: Milliseconds, _ token: [UInt8]) -> [UInt8] {
        [ShardRows.sessionEnd] + bigEndianBytes(end) + token
    }

    private static let closed: UInt8 = 1
    /// Of the value of one that its client has closed.
    static let closedBytes = 5

    /// Open sessions of nobody in particular have an empty value.
    static func value(_ entry: SessionIndex.Entry) -> [UInt8] {
        if entry.origin == 0, !entry.isClosed { return [] }
        return withUnsafeBytes(of: entry.origin.bigEndian) { Array($0) } + (entry.isClosed ? [closed] : [])
    }

    static func read(_ key: [UInt8], _ value: [UInt8]) -> SessionIndex.Entry? {
        guard key.count == 9 + SessionStamp.tokenBytes, [0, 4, closedBytes].contains(value.count),
            value.count < closedBytes || value[4] == closed,
            let end = key.dropFirst().withUnsafeBytes({ bigEndianNumber($0) })
        else { return nil }
        let origin = value.prefix(4).reduce(UInt32(0)) { $0 << 8 | UInt32($1) }
        if value.count == 4, origin == .max {
            // How closed ones were marked before it was kept whose they had been.
            return SessionIndex.Entry(end: end, token: Array(key.dropFirst(9)), origin: 0, isClosed: true)
        }
        return SessionIndex.Entry(
            end: end, token: Array(key.dropFirst(9)), origin: origin, isClosed: value.count == closedBytes)
    }
}
