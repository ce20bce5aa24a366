internal import Bytes
package import FlotillaDataModel
internal import Keyspace
package import RaftLog

/// The leader's bounds on true time when it proposed a command. From cluster version 3 on, they precede a command whose
/// stamp may not be true time.
package struct TimeBounds: Sendable, Equatable {
    static let tag: UInt8 = 22
    /// Wider bounds mean that the reachable clocks disagree.
    static let narrowWidthMax: Milliseconds = 500

    var earliest: Milliseconds
    var latest: Milliseconds
    /// As in `GroupTime`.
    var process: UInt64 = 0
    var monotonic: Milliseconds = 0

    package init(exactly time: Milliseconds) { (earliest, latest) = (time, time) }

    package init?(_ time: GroupTime?) {
        guard let time, let latest = time.latest else { return nil }
        (earliest, self.latest, process, monotonic) = (time.earliest, latest, time.process, time.monotonic)
    }

    package var isNarrow: Bool { latest <= earliest.addingClamped(Self.narrowWidthMax) }

    /// Rewrites a transaction's expiries for a shard whose clock shows `now`, so that none comes early in true time.
    package func adjust(_ transaction: Transaction, at now: Milliseconds) -> Transaction {
        guard now != latest else { return transaction }
        return transaction.adjustingExpiries { adjust($0, at: now) }
    }

    private func adjust(_ expiry: KeyLifetime, at now: Milliseconds) -> KeyLifetime {
        switch expiry {
        case .lasts(let ttl) where ttl > 0 && now < latest:
            return .lasts(min(ttl.addingClamped(latest - now), Limits.timeMax))
        case .until(let time) where time > earliest && now > latest:
            // A clock that is ahead runs at half speed.
            return .until(min(max(time, now.addingClamped((time - earliest) / 2 + 1)), Limits.timeMax))
        default: return expiry
        }
    }

    // MARK: - Encoding

    /// Returns `nil` if the command carries no bounds.
    package init?(prefixOf payload: [UInt8]) {
        guard payload.first == Self.tag else { return nil }
        var reader: ByteReader = ByteReader(payload, place: "time bounds")
        try? self.init(from: &reader)
    }

    init(from reader: inout ByteReader) throws(CodingError) {
        _ = try reader.byte()
        earliest = try reader.varint()
        latest = try reader.varint()
        process = try reader.fixed64()
        monotonic = try reader.varint()
    }

    /// The prefix replaces `GroupCommand.versioned`, which it implies.
    package func prefixing(_ payload: [UInt8]) -> [UInt8] {
        ByteWriter.bytes { writer in
            writer.byte(Self.tag)
            writer.varint(earliest)
            writer.varint(latest)
            writer.fixed64(process)
            writer.varint(monotonic)
            writer.bytes += payload.dropFirst(payload.first == GroupCommand.versioned ? 1 : 0)
        }
    }
}
