internal import Bytes
public import Keyspace

/// The result of one `KeyCommand`. The cases without a comment are those of the released `KeyAnswer`.
public enum CommandResult: Sendable, Equatable {
    case absent
    case value([UInt8], end: UInt64?, version: UInt64 = 0)
    case done(Bool)
    case length(Int)
    case number(Int64)
    case pairs([KvPair])
    case refused(KeyObstacle)
    /// The `Reply` of a `TypedCommand` or a script. It stays encoded, because only the client's node reads it.
    case encodedReply([UInt8])
    /// A string command found a collection.
    case wrongType(ValueType, end: UInt64?, version: UInt64)

    init(_ reply: Reply) {
        self =
            if case .integer(let number) = reply { .number(Int64(number)) } else {
                .encodedReply(ByteWriter.bytes(reply.encode))
            }
    }

    /// If false, an all-or-nothing transaction aborts.
    var succeeded: Bool {
        switch self {
        case .done(false), .refused: false
        default: true
        }
    }

    var isWrongType: Bool { if case .wrongType = self { true } else { false } }

    /// It decides refusals in apply, so it must stay equal to the size of the released form.
    public var payloadBytes: Int {
        switch self {
        case .value(let bytes, _, _), .encodedReply(let bytes): bytes.count + 24
        case .pairs, .wrongType: KeyAnswer(self).payloadBytes
        case .absent, .done, .length, .number, .refused: 16
        }
    }

    /// The reply to a Redis command with this result.
    public var reply: Reply {
        switch self {
        case .absent, .pairs: return .null
        case .value(let value, _, _): return .bytes(value)
        case .done(let isDone): return .flag(isDone)
        case .length(let length): return .integer(length)
        case .number(let number): return .integer(Int(number))
        case .refused(.notANumber): return .error(ReplyError.notAnInteger.text)
        case .refused(.overflow): return .error("ERR increment or decrement would overflow")
        case .refused(.tooLong): return .error("ERR string exceeds maximum allowed size (proto-max-bulk-len)")
        case .refused(.noSuchKey): return .error(ReplyError.noSuchKey.text)
        case .wrongType: return .wrongType
        case .encodedReply(let bytes):
            var reader = ByteReader(bytes, place: "reply")
            return (try? Reply(from: &reader)) ?? .error("ERR the command returned a malformed result")
        }
    }

    /// The reply is a list for the client. It may be too large to decode on the event loop.
    var hasElements: Bool {
        guard case .encodedReply(let bytes) = self, let tag = bytes.first else { return false }
        return tag >= 16 && tag != 16 + Reply.Shape.pending.rawValue
    }

    /// The messages that a script has published; see `Reply.Shape.withMessages`.
    public var messages: ArraySlice<Reply> {
        guard case .encodedReply(let bytes) = self, bytes.first == 16 + Reply.Shape.withMessages.rawValue else {
            return []
        }
        return reply.items.dropFirst()
    }

    /// Describes the key that a `GetString` found, whatever its type.
    public var header: (type: ValueType, expiry: UInt64?, version: UInt64)? {
        switch self {
        case .value(_, let expiry, let version): (.string, expiry, version)
        case .wrongType(let type, let expiry, let version): (type, expiry, version)
        default: nil
        }
    }
}

/// The results of a transaction or a batch. The released `KvOutcome` documents the fields.
public struct CommandOutcome: Sendable, Equatable {
    public var answers: [CommandResult]
    public var time: UInt64
    public var isCarriedOut: Bool
    public var readVersion: UInt64 = 0

    public var payloadBytes: Int { answers.reduce(32) { $0 + $1.payloadBytes } }

    public init(_ answers: [CommandResult], time: UInt64, isCarriedOut: Bool = true) {
        (self.answers, self.time, self.isCarriedOut) = (answers, time, isCarriedOut)
    }
}
