public import Keyspace

/// How a blocking command waits. The data model executes one attempt, and the server repeats it after a write.
public struct Blocking: Sendable, Equatable {
    /// 0 means no timeout.
    public let timeoutMilliseconds: UInt64
    /// The keys whose writes may satisfy the command.
    public let keys: [[UInt8]]
    /// An element that the command returns is no longer available to others.
    public let consumes: Bool

    static func timeout(seconds text: [UInt8]) throws -> UInt64 {
        guard let seconds = Double(score: text) else { throw ReplyError("ERR timeout is not a float or out of range") }
        guard seconds >= 0 else { throw ReplyError("ERR timeout is negative") }
        guard seconds < 9e15 else { throw ReplyError("ERR timeout is out of range") }
        return UInt64((seconds * 1_000).rounded(.up))
    }
}

extension TypedCommand {
    /// `nil` if the command does not block, or its timeout is invalid.
    public var blocking: Blocking? {
        let timeout: UInt64?
        switch spec.timeout {
        case nil: return nil
        case .first: timeout = try? Blocking.timeout(seconds: arguments.first ?? [])
        case .last: timeout = try? Blocking.timeout(seconds: arguments.last ?? [])
        case .blockOption: timeout = (try? StreamRead(arguments))?.timeout
        }
        // The second key of a move is its destination.
        let keys: [[UInt8]] = if case .range(0, 1) = spec.keys { [key] } else { accesses?.map { $0.key } ?? [key] }
        return timeout.map { Blocking(timeoutMilliseconds: $0, keys: keys, consumes: traits.contains(.consumes)) }
    }

    /// The next attempt of a blocking command, or `nil` if this one has returned data or an error.
    public func retry(after answer: KeyAnswer) -> TypedCommand? {
        switch answer.reply {
        case .null, .nullArray: self
        case .list(.pending, let ids): with(arguments: arguments.dropLast(ids.count) + ids.map { $0.contents }, time: 0)
        default: nil
        }
    }
}

extension TypedCommand {
    /// The group that an `XREADGROUP` reads for.
    public var consumerGroup: [UInt8]? {
        spec.timeout == .blockOption ? (try? StreamRead(arguments))?.member?.group : nil
    }
}
