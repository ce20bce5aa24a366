package import Bytes
package import GRPCCore
package import Keyspace
internal import SwiftProtobuf

#if canImport(FoundationEssentials)
    internal import FoundationEssentials
#else
    internal import Foundation
#endif

/// The messages of the Watch service. A server encodes responses by hand, because one change can cause thousands.
package enum WatchFrames {
    package static let expired: RPCError = RPCError(code: .outOfRange, message: WatchExpiredError().description)

    package static func request(_ target: WatchTarget, after token: WatchToken?, initial: Bool) -> [UInt8] {
        var wire = Flotilla_V1_WatchRequest()
        (wire.key, wire.prefix, wire.initial) = (Data(target.bytes), target.isPrefix, initial)
        wire.token = token?.description ?? ""
        return wire.encoded
    }

    package static func request(in message: UnsafeRawBufferPointer) throws -> (
        target: WatchTarget, token: WatchToken?, initial: Bool
    ) {
        let wire = try Flotilla_V1_WatchRequest(serializedBytes: Array(message))
        let token = WatchToken(wire.token)
        guard token != nil || wire.token.isEmpty else {
            throw RPCError(KvError(.invalidArgument, WatchToken.syntaxError))
        }
        return (WatchTarget(wire.key.array, isPrefix: wire.prefix), token, wire.initial)
    }

    package static func append(_ update: WatchUpdate, to message: inout ByteWriter) {
        for event in update.events {
            let type: Flotilla_V1_WatchEvent.TypeEnum =
                event.kind == .put ? .put : event.kind == .delete ? .delete : .expire
            message.field(1, expecting: event.key.count + event.value.count + 12) {
                $0.field(1, UInt64(type.rawValue))
                $0.field(2, event.key)
                $0.field(3, event.value)
                $0.field(4, event.version)
                $0.field(5, UInt64(event.position.sequence))
                $0.field(6, event.collection ?? "")
                $0.field(7, event.isInitial)
                if event.isOverwritten { $0.field(8, event.position.version) }
            }
        }
        message.field(2, update.token.description)
        message.field(3, update.isCaughtUp)
    }

    package static func update(in message: [UInt8]) throws -> WatchUpdate {
        let wire = try Flotilla_V1_WatchResponse(serializedBytes: message)
        guard let token = WatchToken(wire.token) else { throw CodingError("watch token") }
        let events = try wire.events.map { event in
            let kind: WatchEvent.Kind =
                switch event.type {
                case .put: .put
                case .delete: .delete
                case .expire: .expire
                case .unspecified, .UNRECOGNIZED: throw CodingError("watch event")
                }
            let version = max(event.version, event.entryVersion)
            var decoded = WatchEvent(
                kind, key: event.key.array, value: event.value.array,
                collection: event.collection.isEmpty ? nil : event.collection,
                at: HistoryPosition(version: version, sequence: event.sequence), isInitial: event.initial)
            decoded.isOverwritten = event.entryVersion != 0
            return decoded
        }
        return WatchUpdate(events: events, token: token, isCaughtUp: wire.caughtUp)
    }
}
