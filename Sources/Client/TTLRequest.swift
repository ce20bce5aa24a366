internal import Bytes
package import Keyspace

/// Reads a key's TTL, after an optional change in the same transaction.
///
/// The native API refuses to read a Redis collection, so the request also has the form of a command batch
/// (docs/reference/formats.md). Coding these two steps here keeps the server's commands out of the client.
package struct TTLRequest: Sendable {
    package enum Change: Sendable, Equatable {
        case none, remove
        case set(milliseconds: UInt64)
    }

    private static let tags: (read: UInt8, expire: UInt8, noTTL: UInt8, ttl: UInt8) = (0, 6, 0, 2)
    private static let collectionMarker: UInt8 = 0xff
    private static let expiryFlag: UInt8 = 0x10

    let key: [UInt8]
    let change: Change

    package init(key: [UInt8], change: Change) { (self.key, self.change) = (key, change) }

    package var transaction: KvTransaction {
        let actions: [KeyAction] =
            switch change {
            case .none: [.read]
            case .remove: [.limit(.endless), .read]
            case .set(let milliseconds): [.limit(.lasts(milliseconds)), .read]
            }
        return KvTransaction(actions.map { KeyStep(key, $0) })
    }

    package var batch: [UInt8] {
        var writer = ByteWriter()
        // No further transactions, flags or guards; then the number of steps.
        writer.bytes += [0, 0, 0, change == .none ? 1 : 2]
        if change != .none {
            writer.blob(key)
            writer.bytes += [Self.tags.expire, change == .remove ? Self.tags.noTTL : Self.tags.ttl]
            if case .set(let milliseconds) = change { writer.varint(milliseconds) }
            // No condition.
            writer.byte(0)
        }
        writer.blob(key)
        writer.byte(Self.tags.read)
        return writer.bytes
    }

    /// Returns `nil` if the key is absent.
    package static func remaining(in outcome: KvOutcome) throws(ClientError) -> FlotillaClient.Remaining? {
        let expiry: UInt64?
        switch outcome.answers.last {
        case .absent?: return nil
        case .value(_, let end, _)?: expiry = end
        case .pairs(let pairs)?:
            guard let header = pairs.first?.value, header.count >= 2, header[0] == collectionMarker else {
                throw FlotillaClient.confused
            }
            expiry =
                header[1] & expiryFlag == 0 ? nil : header.dropFirst(2).prefix(8).reduce(0) { $0 << 8 | UInt64($1) }
        default: throw FlotillaClient.confused
        }
        return expiry.map { .time(.milliseconds(Int64(clamping: $0 - min($0, outcome.time)))) } ?? .endless
    }
}

extension ClientError {
    /// The native API has refused a Redis collection.
    package var isWrongType: Bool { code == .invalidArgument && message.hasPrefix("WRONGTYPE") }
}
