internal import Bytes

struct ScoredMember: Comparable {
    let member: [UInt8]
    let score: Double

    var replies: [Reply] { [.bytes(member), .double(score)] }

    static func < (left: ScoredMember, right: ScoredMember) -> Bool {
        left.score != right.score ? left.score < right.score : left.member.lexicographicallyPrecedes(right.member)
    }

    static func reply(_ members: [ScoredMember], withScores: Bool) -> Reply {
        withScores ? .list(.pairs, members.flatMap { $0.replies }) : .strings(members.map { $0.member })
    }
}

extension Double {
    /// Eight bytes that sort like the number. Both zeros have the same encoding.
    var sortable: [UInt8] { bigEndianBytes(sortableBits) }

    var sortableBits: UInt64 { self < 0 ? ~bitPattern : bitPattern | 1 << 63 }

    init(sortable bytes: some Collection<UInt8>) {
        let bits: UInt64 = bytes.leadingNumber
        self.init(bitPattern: bits >> 63 == 1 ? bits ^ 1 << 63 : ~bits)
    }
}

extension ByteWriter {
    mutating func append(sortable score: Double) {
        withUnsafeBytes(of: score.sortableBits.bigEndian) { bytes += $0 }
    }
}

/// A member's payload is its score. The score index has the rows "s", score, member -> nothing.
///
/// A long member is cut in the index key and followed by its digest; the row's value holds the rest. Rows with the same
/// score and the same cut member are sorted in memory.
final class SortedSetValue: MemberTable {
    override class var type: ValueType { .sortedSet }

    static let indexStart: [UInt8] = [UInt8(ascii: "s")]
    static let indexEnd: [UInt8] = [UInt8(ascii: "s") + 1]
    static let inlineBytes: Int = 448
    private static let boundBytes: Int = 25

    /// Prefixes of the first and the last index key. They keep scans away from the tombstones of popped members.
    private var lowest: [UInt8] = []
    private var highest: [UInt8] = []
    private var (hasLostLowest, hasLostHighest): (Bool, Bool) = (false, false)
    var ranks: RankTree = RankTree()

    override func decodeFields(from reader: inout ByteReader) throws {
        (lowest, highest) = (try reader.blob(), try reader.blob())
        try super.decodeFields(from: &reader)
        if !reader.isAtEnd { ranks = try RankTree(from: &reader) }
    }

    /// Decodes only the last field of a record.
    static func ranks(in record: KeyRecord) throws -> RankTree {
        var reader = ByteReader(record.value.dropFirst(8), place: "collection metadata")
        _ = try (reader.varint(), reader.blobPlace(), reader.blobPlace(), reader.isAtEnd ? 0 : reader.fixed32())
        return reader.isAtEnd ? RankTree() : try RankTree(from: &reader)
    }

    override func encodeFields(to writer: inout ByteWriter) {
        writer.blob(lowest)
        writer.blob(highest)
        guard !ranks.isEmpty else { return super.encodeFields(to: &writer) }
        encodeDeletions(to: &writer)
        ranks.encode(to: &writer)
    }

    override func needsMaintenance() throws -> Bool {
        try super.needsMaintenance() || ranks.hasOversizedBucket(members: count)
    }

    override func maintain(added: Int) throws {
        try super.maintain(added: added)
        var rowsLeft = RankTree.bucketRowsMax + 4 * added
        if try ranks.hasOversizedBucket(members: count) { try ranks.split(in: self, rowsLeft: &rowsLeft) }
    }

    override func prepareToSave() throws {
        try super.prepareToSave()
        for reverse in [false, true] where exists && (reverse ? hasLostHighest : hasLostLowest) {
            try visitIndex(from: Self.indexStart, to: Self.indexEnd, reverse: reverse) { key, _ in
                if reverse {
                    highest = Array(key.prefix(Self.boundBytes))
                } else {
                    lowest = Array(key.prefix(Self.boundBytes))
                }
                return false
            }
        }
    }

    override func reply(for payload: [UInt8]) -> Reply? { .double(Double(sortable: payload)) }

    override func ordered(_ entries: [Entry]) -> [Entry] {
        entries.sorted {
            $0.payload != $1.payload
                ? $0.payload.lexicographicallyPrecedes($1.payload) : $0.member.lexicographicallyPrecedes($1.member)
        }
    }

    func score(of member: [UInt8]) throws -> Double? { try payload(of: member).map { Double(sortable: $0) } }

    /// Replaces a member's score, where `nil` means absent.
    @discardableResult
    func updateScore(of member: [UInt8], _ change: (Double?) throws -> Double?) throws -> (old: Double?, new: Double?) {
        var (old, new): (Double?, Double?) = (nil, nil)
        try update(member) { payload in
            old = payload.map { Double(sortable: $0) }
            new = try change(old)
            return new?.sortable
        }
        guard old != new else { return (old, new) }
        if old != nil, new != nil { countRows(inserted: true, deleted: true) }
        let tail: [UInt8] = member.count > Self.inlineBytes ? digest(member) : []
        if let old {
            let key: [UInt8] = Self.indexPrefix(old, member) + tail
            try setRow(key, nil)
            try ranks.add(-1, at: key, in: self)
            hasLostLowest = hasLostLowest || key.starts(with: lowest)
            hasLostHighest = hasLostHighest || key.starts(with: highest)
        }
        if let new {
            let key: [UInt8] = Self.indexPrefix(new, member) + tail
            try setRow(key, Array(member.dropFirst(Self.inlineBytes)))
            try ranks.add(1, at: key, in: self)
            if count == 1 || key.lexicographicallyPrecedes(lowest) { lowest = Array(key.prefix(Self.boundBytes)) }
            if count == 1 || highest.lexicographicallyPrecedes(key) { highest = Array(key.prefix(Self.boundBytes)) }
        }
        return (old, new)
    }

    @discardableResult
    override func remove(_ member: [UInt8]) throws -> Bool { try updateScore(of: member) { _ in nil }.old != nil }

    static func store(_ members: [ScoredMember], at key: [UInt8], _ call: Call) throws -> Reply {
        let target: SortedSetValue = try call.replace(key)
        try target.fill(with: members)
        return .integer(members.count)
    }

    /// Adds distinct members to an empty set, with the same rows and charges as `updateScore` for each.
    func fill(with members: [ScoredMember]) throws {
        // The rank counts take about one row per 4,000 members.
        elements.reserve(2 * members.count + members.count / 1_000 + 2)
        var (first, last) = ([UInt8](), [UInt8]())
        for entry in members {
            try insertAbsent(entry.member, score: entry.score)
            let isLong = entry.member.count > Self.inlineBytes
            var key = ByteWriter(reserving: prefix.count + 9 + (isLong ? Self.inlineBytes + 16 : entry.member.count))
            key.bytes += prefix
            key.byte(Self.indexStart[0])
            key.append(sortable: entry.score)
            key.bytes += entry.member.prefix(Self.inlineBytes)
            if isLong { key.bytes += digest(entry.member) }
            try elements.set(key.bytes, isLong ? Array(entry.member.dropFirst(Self.inlineBytes)) : [])
            if first.isEmpty || compareBytes(key.bytes, first) < 0 { first = key.bytes }
            if compareBytes(last, key.bytes) < 0 { last = key.bytes }
        }
        lowest = Array(first.dropFirst(prefix.count).prefix(Self.boundBytes))
        highest = Array(last.dropFirst(prefix.count).prefix(Self.boundBytes))
    }

    // MARK: - The score index

    static func indexPrefix(_ score: Double, _ member: [UInt8] = []) -> [UInt8] {
        var key: [UInt8] = []
        key.reserveCapacity(9 + min(member.count, inlineBytes))
        key += indexStart
        key += score.sortable
        key += member.prefix(inlineBytes)
        return key
    }

    static func entry(_ key: ArraySlice<UInt8>, _ rest: [UInt8]) -> ScoredMember {
        ScoredMember(
            member: Array(key.dropFirst(9).prefix(inlineBytes)) + rest, score: Double(sortable: key.dropFirst()))
    }

    /// An index key after the member, and after all long members that are sorted together with it.
    static func indexKey(after score: Double, _ member: [UInt8]) -> [UInt8] {
        let prefix: [UInt8] = indexPrefix(score, member)
        return member.count > inlineBytes ? successor(ofPrefix: prefix) ?? indexEnd : prefix + [0]
    }

    /// The score of all members, if they have the same one.
    var commonScore: Double? {
        exists && lowest.prefix(9) == highest.prefix(9) ? Double(sortable: lowest.dropFirst()) : nil
    }

    /// An estimate from the score range.
    func isNearEnd(_ score: Double) -> Bool {
        score > Double(sortable: lowest.dropFirst()) / 2 + Double(sortable: highest.dropFirst()) / 2
    }

    /// Whether a range of index keys includes all members.
    func isCovered(from lower: [UInt8], to upper: [UInt8]) -> Bool {
        !lowest.lexicographicallyPrecedes(lower) && !upper.lexicographicallyPrecedes(upperBound)
    }

    private var upperBound: [UInt8] { successor(ofPrefix: highest) ?? Self.indexEnd }

    func visitIndex(
        from lower: [UInt8], to upper: [UInt8], reverse: Bool = false, keysOnly: Bool = false,
        _ body: (ArraySlice<UInt8>, [UInt8]) throws -> Bool
    ) throws {
        let end: [UInt8] = upperBound
        try visitRows(
            from: lower.lexicographicallyPrecedes(lowest) ? lowest : lower,
            to: upper.lexicographicallyPrecedes(end) ? upper : end,
            reverse: reverse, keysOnly: keysOnly, body)
    }

    /// Visits members in the order of scores and names until `body` returns false.
    func visitSorted(
        from lower: [UInt8] = indexStart, to upper: [UInt8] = indexEnd, reverse: Bool,
        _ body: (ScoredMember) throws -> Bool
    ) throws {
        var ties: [ScoredMember] = []
        var tiedKey: ArraySlice<UInt8> = []
        func flush() throws -> Bool {
            guard !ties.isEmpty else { return true }
            let sorted: [ScoredMember] = exchange(&ties, with: []).sorted()
            return try (reverse ? sorted.reversed() : sorted).allSatisfy(body)
        }
        try visitIndex(from: lower, to: upper, reverse: reverse) { key, rest in
            let head: ArraySlice<UInt8> = key.prefix(9 + Self.inlineBytes)
            if rest.isEmpty || head != tiedKey, try !flush() { return false }
            let entry: ScoredMember = Self.entry(key, rest)
            guard !rest.isEmpty else { return try body(entry) }
            if !ties.isEmpty { try elements.retain(entry.member.count) }
            ties.append(entry)
            tiedKey = head
            return true
        }
        _ = try flush()
    }

    func pop(_ wanted: Int, lowest: Bool) throws -> [ScoredMember] {
        let popped: [ScoredMember] = try load(ranks: 0..<min(wanted, count), reverse: !lowest)
        for entry in popped { try remove(entry.member) }
        return popped
    }
}
