internal import Bytes
internal import Engines
internal import FlotillaDataModel
internal import Keyspace
internal import RaftLog

/// A TTL that was set while the reachable clocks disagreed, and so counts from the fastest of them. The padding is
/// removed when a quorum agrees again.
struct PaddedExpiry {
    /// A state row that exists while a served shard may have padded expiries.
    static let flagKey: [UInt8] = Array("padded".utf8)

    /// The row is obsolete if the key has another expiry by now.
    var expiry: Milliseconds
    var ttl: Milliseconds
    /// The leader that proposed the write, and its monotonic clock then.
    var process: UInt64
    var monotonic: Milliseconds

    /// Only the same leader knows how much of the TTL has elapsed.
    func remaining(at bounds: TimeBounds) -> Milliseconds {
        guard bounds.process == process, bounds.monotonic > monotonic else { return ttl }
        return ttl - min(ttl, bounds.monotonic - monotonic)
    }

    var encoded: [UInt8] {
        ByteWriter.bytes { writer in
            for number in [expiry, ttl, process, monotonic] { writer.varint(number) }
        }
    }
}

extension PaddedExpiry {
    init(row: [UInt8]) throws(EngineError) {
        var reader: ByteReader = ByteReader(row, place: "padded expiry")
        do throws(CodingError) {
            self.init(
                expiry: try reader.varint(), ttl: try reader.varint(), process: try reader.varint(),
                monotonic: try reader.varint())
        } catch { throw .corruption(place: error.place) }
    }
}

extension GroupMachine {
    /// Updates the padding rows of the keys that a transaction changed.
    ///
    /// - Parameter transaction: as `TimeBounds.adjust` returned it.
    mutating func recordPadding(
        of transaction: Transaction, _ keys: [AccessedKey], at place: Place, _ context: inout ApplyContext
    ) throws(EngineError) {
        let wide: TimeBounds? = timeBounds.flatMap { !$0.isNarrow && $0.latest > place.now ? $0 : nil }
        guard hasPadding || wide != nil else { return }
        // Indexed by expiry, so that the padding follows a renamed or copied key.
        var paddings: [Milliseconds: PaddedExpiry] = [:]
        var stored: Set<[UInt8]> = []
        var unpadded: [Milliseconds] = []
        let bounds = timeBounds ?? TimeBounds(exactly: place.now)
        var renewedTTLs: [[UInt8]: Milliseconds] = [:]
        for accessed in keys {
            let key: [UInt8] = accessed.key
            let row: [UInt8]? = try context.get(place.family, KeyRows.key(KeyRows.padding, key))
            if row != nil { stored.insert(key) }
            guard let expiry = accessed.storedExpiry else { continue }
            var remaining = expiry - min(expiry, place.now)
            if let padding = try row.map(PaddedExpiry.init(row:)), padding.expiry == expiry {
                (paddings[expiry], remaining) = (padding, padding.remaining(at: bounds))
            } else {
                unpadded.append(expiry)
            }
            renewedTTLs[key] = accessed.renewedUntil.map { max(remaining, $0 - min($0, bounds.latest)) }
        }
        for command in transaction.flattenedCommands {
            if case .until(let expiry)? = command.expiry { unpadded.append(expiry) }
            guard case .lasts(let ttl)? = command.expiry else { continue }
            let expiry: Milliseconds = place.now.addingClamped(ttl)
            paddings[expiry] = wide.map {
                PaddedExpiry(
                    expiry: expiry, ttl: expiry - min(expiry, $0.latest), process: $0.process, monotonic: $0.monotonic)
            }
        }
        for expiry in unpadded { paddings[expiry] = nil }
        for accessed in keys where accessed.isChanged {
            let key: [UInt8] = accessed.key
            var padding: PaddedExpiry? = accessed.record?.end.flatMap { paddings[$0] }
            // A trim must keep both the old TTL and the renewed one, whichever had the later padded expiry.
            if let expiry = padding?.expiry, let ttl = renewedTTLs[key] {
                padding = PaddedExpiry(expiry: expiry, ttl: ttl, process: bounds.process, monotonic: bounds.monotonic)
            }
            guard padding != nil || stored.contains(key) else { continue }
            try setRow(
                place.shard, place.family, KeyRows.key(KeyRows.padding, key), padding?.encoded, at: place.index,
                in: &context)
            setHasPadding(true, in: &context)
        }
    }

    /// Call it when a shard starts or resumes service.
    mutating func findPadding(in shard: ShardID, _ context: inout ApplyContext) throws(EngineError) {
        guard version.supports(.timeBounds), let family = context.families[ShardRecord.family(shard)] else { return }
        if try !paddingRows(in: family, limit: 1, context).isEmpty { setHasPadding(true, in: &context) }
    }

    /// Bytes of records that one entry rewrites, plus the record that exceeds the limit.
    private static let trimmedBytesMax: Int = 4 << 20

    /// Shortens padded expiries, if the entry's bounds are narrow. Keys keep their versions.
    mutating func trimPadding(in served: [ShardID], at index: LogIndex, _ context: inout ApplyContext)
        throws(EngineError)
    {
        guard hasPadding, let bounds = timeBounds, bounds.isNarrow else { return }
        var (keysLeft, bytesLeft): (Int, Int) = (Self.keysEndedAtOnce, Self.trimmedBytesMax)
        for shard in served {
            guard let family = context.families[ShardRecord.family(shard)] else { continue }
            let now: Milliseconds = time(of: shard, in: context)
            for row in try paddingRows(in: family, limit: keysLeft, context) {
                let padding: PaddedExpiry = try PaddedExpiry(row: row.value)
                let remaining: Milliseconds = padding.remaining(at: bounds)
                let expiry: Milliseconds = remaining == 0 ? now : max(now, bounds.latest).addingClamped(remaining)
                let key: [UInt8] = Array(row.key.dropFirst())
                let stored: [UInt8]? = try context.getUnlessLost(family, KeyRows.userKey(key))
                if var record = stored.map(KeyRecord.init(row:)), record.end == padding.expiry, expiry < padding.expiry
                {
                    record.end = expiry
                    try store(key, record, over: stored, of: shard, in: family, at: index, &context)
                    trims?[index, default: []].append((key, expiry))
                }
                try setRow(shard, family, row.key, nil, at: index, in: &context)
                keysLeft -= 1
                // A trim rewrites twice as many rows as an expiry, so it gets half as many long keys.
                bytesLeft -= (stored?.count ?? 0) + 16 * RequestBudget.cost(ofKey: key)
                guard keysLeft > 0, bytesLeft > 0 else { return }
            }
        }
        setHasPadding(false, in: &context)
    }

    private func paddingRows(
        in family: FamilyID, limit: Int, _ context: ApplyContext
    ) throws(EngineError) -> [(key: [UInt8], value: [UInt8])] {
        try context.scan(family, lower: [KeyRows.padding], upper: [KeyRows.padding + 1], limit: limit)
    }

    private mutating func setHasPadding(_ value: Bool, in context: inout ApplyContext) {
        guard hasPadding != value else { return }
        hasPadding = value
        context.setStateRow(PaddedExpiry.flagKey, value ? [1] : nil)
    }
}
