internal import Bytes

/// A consumer group. Changes to it and its consumers take effect with `save`.
///
///     "g", digest of the name              -> the group
///     "x", number, "c", digest of the name -> a consumer
///     "x", number, "p", ID                 -> a pending entry
///
/// A stream never reuses a group number, so the rows of a destroyed group can be removed in the background.
final class StreamGroup {
    struct Consumer {
        let name: [UInt8]
        var seenAt: UInt64
        var pending: Int = 0
    }

    struct Pending {
        let id: StreamID
        var consumer: [UInt8]
        var deliveredAt: UInt64
        var deliveries: Int

        func idle(at now: UInt64) -> Int { Int(clamping: now - min(now, deliveredAt)) }
    }

    static let kind: UInt8 = UInt8(ascii: "g")
    static let detailKind: UInt8 = UInt8(ascii: "x")
    static let consumerKind: UInt8 = UInt8(ascii: "c")
    private static let pendingKind: UInt8 = UInt8(ascii: "p")

    let stream: StreamValue
    let name: [UInt8]
    let number: UInt64
    var lastDelivered: StreamID = .zero
    var entriesRead: Int?
    private(set) var pendingCount: Int = 0
    /// No pending entry has a lower ID. It keeps scans away from the tombstones of acknowledged entries.
    private var pendingFloor: StreamID = .zero
    private var changedConsumers: [[UInt8]: Consumer] = [:]

    init(creating name: [UInt8], in stream: StreamValue) {
        stream.lastGroupNumber += 1
        (self.stream, self.name, number) = (stream, name, stream.lastGroupNumber)
    }

    init(row: [UInt8], in stream: StreamValue) throws {
        var reader: ByteReader = ByteReader(row, place: "consumer group")
        (self.stream, name, number) = (stream, try reader.blob(), try reader.varint())
        (lastDelivered, pendingFloor) = (try StreamID(from: &reader), try StreamID(from: &reader))
        pendingCount = Int(clamping: try reader.varint())
        entriesRead = reader.isAtEnd ? nil : Int(clamping: try reader.varint())
    }

    static func find(_ name: [UInt8], in stream: StreamValue) throws -> StreamGroup? {
        try stream.row([kind] + digest(name)).map { try StreamGroup(row: $0, in: stream) }
    }

    static func all(in stream: StreamValue) throws -> [StreamGroup] {
        try rows(under: [kind], in: stream).map { try StreamGroup(row: $0, in: stream) }
            .sorted { $0.name.lexicographicallyPrecedes($1.name) }
    }

    private static func rows(under prefix: [UInt8], in stream: StreamValue) throws -> [[UInt8]] {
        var rows: [[UInt8]] = []
        try stream.visitRows(from: prefix, to: successor(ofPrefix: prefix) ?? prefix) { _, row in
            try stream.elements.retain(row.count)
            rows.append(row)
            return true
        }
        return rows
    }

    func save() throws {
        for consumer in changedConsumers.values.sorted(by: { $0.name.lexicographicallyPrecedes($1.name) }) {
            let row: [UInt8] = ByteWriter.bytes { writer in
                writer.blob(consumer.name)
                writer.varint(consumer.seenAt)
                writer.varint(max(0, consumer.pending))
            }
            try stream.setRow(key(Self.consumerKind, digest(consumer.name)), row)
        }
        let row: [UInt8] = ByteWriter.bytes { writer in
            writer.blob(name)
            writer.varint(number)
            lastDelivered.encode(to: &writer)
            pendingFloor.encode(to: &writer)
            writer.varint(pendingCount)
            if let entriesRead { writer.varint(entriesRead) }
        }
        try stream.setRow([Self.kind] + digest(name), row)
    }

    func destroy() throws {
        try stream.setRow([Self.kind] + digest(name), nil)
        stream.elements.discard(stream.prefix + key(0, []).dropLast())
    }

    private func key(_ kind: UInt8, _ rest: [UInt8]) -> [UInt8] {
        KeyRows.key(Self.detailKind, bigEndianBytes(number)) + KeyRows.key(kind, rest)
    }

    var lag: Int? {
        let read: Int? = stream.hasGap(from: lastDelivered) || stream.entriesAdded == 0 ? nil : entriesRead
        return (read ?? stream.entriesAdded(through: lastDelivered)).map { stream.entriesAdded - $0 }
    }

    func advance(to id: StreamID) {
        entriesRead =
            (stream.hasGap(from: id) ? nil : entriesRead?.addingClamped(1)) ?? stream.entriesAdded(through: id)
        lastDelivered = id
    }

    // MARK: - Consumers

    func consumer(_ name: [UInt8]) throws -> Consumer? {
        try changedConsumers[name] ?? stream.row(key(Self.consumerKind, digest(name))).map(Consumer.init(row:))
    }

    func consumers() throws -> [Consumer] {
        try Self.rows(under: key(Self.consumerKind, []), in: stream).map(Consumer.init(row:))
            .sorted { $0.name.lexicographicallyPrecedes($1.name) }
    }

    /// Creates a consumer, or updates the time at which it was last seen.
    func touch(_ name: [UInt8], at now: UInt64) throws {
        let old = try consumer(name)
        if old == nil { stream.hasChangedConsumers = true }
        changedConsumers[name] = Consumer(name: name, seenAt: now, pending: old?.pending ?? 0)
    }

    /// Returns the number of its pending entries, which are removed too.
    func removeConsumer(_ name: [UInt8]) throws -> Int {
        let old = try consumer(name)
        if old != nil { stream.hasChangedConsumers = true }
        let owned: [Pending] = try pending(limit: old?.pending ?? 0) { $0.consumer == name }
        for entry in owned { try setPending(entry.id, nil) }
        changedConsumers[name] = nil
        try stream.setRow(key(Self.consumerKind, digest(name)), nil)
        return owned.count
    }

    // MARK: - Pending entries

    func pending(_ id: StreamID) throws -> Pending? {
        try stream.row(key(Self.pendingKind, id.bytes)).map { try Pending(id, row: $0) }
    }

    func pending(
        from start: StreamID = .zero, to end: StreamID = .max, reverse: Bool = false, limit: Int,
        where matches: (Pending) -> Bool = { _ in true }
    ) throws -> [Pending] {
        guard limit > 0, pendingCount > 0 else { return [] }
        var found: [Pending] = []
        try stream.visitRows(
            from: key(Self.pendingKind, max(start, pendingFloor).bytes), to: key(Self.pendingKind, end.bytes + [0]),
            reverse: reverse
        ) { key, row in
            let entry: Pending = try Pending(StreamID(endOf: key), row: row)
            guard matches(entry) else { return true }
            try stream.elements.retain(row.count)
            found.append(entry)
            return found.count < limit
        }
        return found
    }

    /// Replaces or removes a pending entry, and returns whether it existed.
    @discardableResult
    func setPending(_ id: StreamID, _ new: Pending?) throws -> Bool {
        let old: Pending? = try pending(id)
        guard old != nil || new != nil else { return false }
        pendingFloor = pendingCount == 0 ? id : min(pendingFloor, id)
        for case (let entry?, let change) in [(old, -1), (new, 1)] {
            var owner: Consumer =
                try consumer(entry.consumer) ?? Consumer(name: entry.consumer, seenAt: entry.deliveredAt)
            owner.pending += change
            changedConsumers[entry.consumer] = owner
            pendingCount += change
        }
        let row: [UInt8]? = new.map { entry in
            ByteWriter.bytes { writer in
                writer.blob(entry.consumer)
                writer.varint(entry.deliveredAt)
                writer.varint(entry.deliveries)
            }
        }
        try stream.setRow(key(Self.pendingKind, id.bytes), row)
        if new == nil, id == pendingFloor { pendingFloor = try pending(limit: 1).first?.id ?? id }
        return old != nil
    }
}

extension StreamGroup.Consumer {
    init(row: [UInt8]) throws {
        var reader: ByteReader = ByteReader(row, place: "consumer")
        self.init(name: try reader.blob(), seenAt: try reader.varint(), pending: Int(clamping: try reader.varint()))
    }
}

extension StreamGroup.Pending {
    init(_ id: StreamID, row: [UInt8]) throws {
        var reader: ByteReader = ByteReader(row, place: "pending entry")
        self.init(
            id: id, consumer: try reader.blob(), deliveredAt: try reader.varint(),
            deliveries: Int(clamping: try reader.varint()))
    }
}
