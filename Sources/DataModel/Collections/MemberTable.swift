internal import Bytes

/// The rows that hashes, sets and sorted sets share: "m", the member's digest -> the member and its payload.
///
/// Addressing by digest allows members of any length, numeric scan cursors without server state, and random sampling.
class MemberTable: Container {
    typealias Entry = (member: [UInt8], payload: [UInt8])

    static let kind: UInt8 = UInt8(ascii: "m")
    /// A smaller collection is scanned and sampled as a whole.
    private static let smallCount: Int = 128
    /// Cursors have 53 bits, so that Lua and JavaScript numbers hold them exactly.
    private static let cursorShift: UInt64 = 11

    /// A larger collection is not relocated. Its tombstones are spread over more members.
    private static let relocatedMax: (members: Int, bytes: Int) = (4_096, 256 << 10)

    private static var digestCollision: CommandRefusal {
        CommandRefusal(message: "the member has the same 128-bit digest as another one; choose another name")
    }

    /// Rows deleted under the current ID. It starts below 0 after a costly relocation, which delays the next one.
    private(set) var deletions: Int = 0
    /// Rows that this command has inserted.
    private var insertions: Int = 0

    override func decodeFields(from reader: inout ByteReader) throws {
        if !reader.isAtEnd { deletions = Int(Int32(bitPattern: try reader.fixed32())) }
    }

    override func encodeFields(to writer: inout ByteWriter) { if deletions != 0 { encodeDeletions(to: &writer) } }

    final func encodeDeletions(to writer: inout ByteWriter) {
        writer.fixed32(UInt32(bitPattern: Int32(clamping: deletions)))
    }

    final func countRows(inserted: Bool, deleted: Bool) {
        guard elements.budget.maintainsCollections else { return }
        (insertions, deletions) = (insertions + (inserted ? 1 : 0), deletions + (deleted ? 1 : 0))
    }

    /// Removes all members, before some are written again under a new ID.
    final func clearForRebuild() {
        clear()
        deletions = 0
    }

    /// Only a command that inserts starts maintenance, so a removal needs no more disk space for it.
    override func prepareToSave() throws {
        if insertions > 0, try needsMaintenance() { elements.dueForMaintenance[prefix, default: 0] += insertions }
    }

    /// Scans would mostly skip tombstones, since deleted members lie anywhere between the live ones.
    private var needsRelocation: Bool { count <= Self.relocatedMax.members && deletions >= max(32, 4 * count) }

    func needsMaintenance() throws -> Bool { needsRelocation }

    /// - Parameter added: the members that the transaction has inserted.
    func maintain(added: Int) throws {
        if needsRelocation { deletions = -(try relocate(bytesMax: Self.relocatedMax.bytes)) / 256 }
    }

    final func decode(_ row: [UInt8]) throws -> Entry {
        var reader: ByteReader = ByteReader(row, place: "collection member")
        let member: [UInt8] = try reader.blob()
        return (member, Array(row.suffix(reader.remaining)))
    }

    final func payload(of member: [UInt8]) throws -> [UInt8]? {
        try elements.charge(member.count)
        guard let entry = try row(KeyRows.key(Self.kind, digest(member))).map(decode), entry.member == member else {
            return nil
        }
        return entry.payload
    }

    /// Replaces a member's payload, where `nil` means absent. Returns the old one.
    @discardableResult
    final func update(_ member: [UInt8], _ change: ([UInt8]?) throws -> [UInt8]?) throws -> [UInt8]? {
        let suffix: [UInt8] = KeyRows.key(Self.kind, digest(member))
        let old: Entry? = try row(suffix).map(decode)
        guard old == nil || old?.member == member else { throw Self.digestCollision }
        let new: [UInt8]? = try change(old?.payload)
        guard new != old?.payload else { return new }
        try setRow(
            suffix,
            new.map { payload in
                var writer: ByteWriter = ByteWriter(reserving: member.count + payload.count + 4)
                writer.blob(member)
                writer.bytes += payload
                return writer.bytes
            })
        count += (new == nil ? 0 : 1) - (old == nil ? 0 : 1)
        countRows(inserted: old == nil, deleted: new == nil)
        return old?.payload
    }

    /// Returns true if the member is new.
    @discardableResult
    final func insert(_ member: [UInt8], _ payload: [UInt8] = []) throws -> Bool {
        try update(member) { _ in payload } == nil
    }

    /// `insert` for a member that is known to be absent. It has the same rows and charges, and allocates only the row.
    final func insertAbsent(_ member: [UInt8], score: Double? = nil) throws {
        guard !prefix.isEmpty else {
            try insert(member, score?.sortable ?? [])
            return
        }
        var key = ByteWriter(reserving: prefix.count + 17)
        key.bytes += prefix
        key.byte(Self.kind)
        withDigest(of: member) { key.bytes += $0 }
        guard try elements.get(key.bytes) == nil else { throw Self.digestCollision }
        var row = ByteWriter(reserving: member.count + 12)
        row.blob(member)
        if let score { row.append(sortable: score) }
        try Self.checkElementSize(row.bytes.count)
        try elements.set(key.bytes, row.bytes)
        (count, isChanged) = (count + 1, true)
        countRows(inserted: true, deleted: false)
    }

    @discardableResult
    func remove(_ member: [UInt8]) throws -> Bool { try update(member) { _ in nil } != nil }

    /// Visits members in digest order until `body` returns false.
    final func visit(from cursor: UInt64 = 0, _ body: (Entry, _ cursor: UInt64) throws -> Bool) throws {
        try visitRows(from: [Self.kind] + bigEndianBytes(cursor << Self.cursorShift), to: [Self.kind + 1]) {
            try body(try decode($1), $0.dropFirst().leadingNumber >> Self.cursorShift)
        }
    }

    /// Returns about `limit` members, and the next cursor or 0.
    final func page(from cursor: UInt64, limit: Int, bytesMax: Int = .max) throws -> (entries: [Entry], next: UInt64) {
        var entries: [Entry] = []
        var (last, next, bytes): (UInt64, UInt64, Int) = (0, 0, 0)
        try visit(from: cursor) { entry, position in
            let size: Int = entry.member.count + entry.payload.count
            bytes += size + 8
            if !entries.isEmpty, entries.count >= limit || bytes > bytesMax, position != last {
                next = position
                return false
            }
            try elements.retain(size)
            entries.append(entry)
            last = position
            return true
        }
        return (entries, next)
    }

    final func all() throws -> [Entry] { ordered(try page(from: 0, limit: .max).entries) }

    /// The order of a reply.
    func ordered(_ entries: [Entry]) -> [Entry] { entries.sorted { $0.member.lexicographicallyPrecedes($1.member) } }

    /// The reply for a payload, or `nil` if the type has none.
    func reply(for payload: [UInt8]) -> Reply? { nil }

    /// Draws distinct members, or members with repetition if `wanted` is negative.
    final func sample(_ wanted: Int, using random: inout SeededRandom) throws -> [Entry] {
        guard exists, wanted != 0 else { return [] }
        if wanted >= count { return try all() }
        let total: Int = Int(clamping: wanted.magnitude)
        var pool: [Entry] = count <= Self.smallCount || total > count / 16 ? try page(from: 0, limit: .max).entries : []
        var (drawn, seen): ([Entry], Set<[UInt8]>) = ([], [])
        while drawn.count < total {
            let entry: Entry
            if pool.isEmpty {
                entry = try draw(using: &random)
                guard wanted < 0 || seen.insert(entry.member).inserted else { continue }
            } else {
                pool.swapAt(random.next(below: pool.count), pool.count - 1)
                entry = wanted < 0 ? pool[pool.count - 1] : pool.removeLast()
            }
            try elements.retain(entry.member.count + entry.payload.count)
            drawn.append(entry)
        }
        return drawn
    }

    /// Skipping a few members after a random digest evens out the gaps between digests.
    private func draw(using random: inout SeededRandom) throws -> Entry {
        var skipped: Int = random.next(below: 8)
        var found: Entry?
        for start in [random.next() >> Self.cursorShift, 0] where skipped >= 0 {
            try visit(from: start) { entry, _ in
                (found, skipped) = (entry, skipped - 1)
                return skipped >= 0
            }
        }
        guard let found else { throw CodingError("collection without members") }
        return found
    }

    // MARK: - Commands that the three types share

    static func length(_ call: Call) throws -> Reply { .integer((try call.open() as Self).count) }

    static func removeMembers(_ call: Call) throws -> Reply {
        let table: Self = try call.open()
        return .integer(try call.rest().count { try table.remove($0) })
    }

    static func randomMembers(_ call: Call, payloadOption: StaticString?) throws -> Reply {
        let key: [UInt8] = try call.next()
        let count: Int? = call.remaining > 0 ? try call.integer() : nil
        let withPayloads: Bool = payloadOption.map(call.accept) ?? false
        try call.finish()
        let table: Self = try call.open(key)
        let entries: [Entry] = try table.sample(count ?? 1, using: &call.random)
        guard count != nil else { return .optional(entries.first?.member) }
        guard withPayloads else { return .strings(entries.map { $0.member }) }
        return .list(.pairs, entries.flatMap { [.bytes($0.member), table.reply(for: $0.payload) ?? .null] })
    }

    static func scan(_ call: Call) throws -> Reply {
        let key: [UInt8] = try call.next()
        guard let cursor = UInt64(try call.next().excerpt) else { throw ReplyError("ERR invalid cursor") }
        let table: Self = try call.open(key)
        var (pattern, limit): (Glob?, Int) = (nil, 10)
        var patternBytes: Int = 0
        while table.exists, call.remaining > 0 {
            if try call.choose("MATCH", or: "COUNT") {
                let text: [UInt8] = try call.next()
                guard text.count <= Glob.bytesMax else {
                    throw ReplyError("ERR a pattern has at most \(Glob.bytesMax) bytes")
                }
                (pattern, patternBytes) = (Glob(text), text.count)
            } else {
                limit = try call.integer()
                guard limit > 0 else { throw ReplyError.syntax }
            }
        }
        let (entries, next): ([Entry], UInt64) = try table.page(
            from: cursor, limit: table.count <= smallCount ? .max : limit, bytesMax: 1 << 20)
        var items: [Reply] = []
        for entry in table.ordered(entries) {
            try table.elements.charge(entry.member.count * (patternBytes / 8))
            guard pattern?.matches(entry.member) ?? true else { continue }
            items.append(.bytes(entry.member))
            switch table.reply(for: entry.payload) {
            case .double(let score)?: items.append(.text(score.replyText))
            case let payload?: items.append(payload)
            case nil: break
            }
        }
        return .array([.text(String(next)), .array(items)])
    }
}
