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
