internal import DequeModule
internal import FlotillaDataModel
package import FlotillaRESP

/// A command of a Redis connection, until its reply is written.
package final class PendingReply {
    /// For the slow log.
    package enum Words {
        case few([[UInt8]])
        case shortened([RESPValue])

        /// Long arguments are cut at once, so that they are not held twice.
        init(_ words: [[UInt8]]) {
            let isSmall = words.count <= 8 && words.allSatisfy { $0.count <= 512 }
            self = isSmall ? .few(words) : .shortened(SlowLog.shorten(words))
        }

        package var shortened: [RESPValue] {
            switch self {
            case .few(let words): SlowLog.shorten(words)
            case .shortened(let words): words
            }
        }
    }

    package internal(set) var isMuted: Bool
    package internal(set) var reply: RESPValue?
    /// The protocol version when the command arrived.
    package var version: Int
    /// Its charge in the connection's `ReplyBudget`.
    package var bytes: Int = 0
    /// `nil` if the reply was known at once.
    package var command: (name: String, words: Words, start: UInt64)?
    package internal(set) var isFirstByteWritten: Bool = false
    var reading: Conversation.Reading?
    /// The command has no effect but its reply.
    var onlyReads: Bool = false
    var consumes: Bool = false
    var watched: Transaction?
    /// Set if its elements are requeued when the reply cannot be written.
    var pop: TypedCommand?
    /// The result of `pop`.
    var popped: CommandResult?
    fileprivate var immediateBytes: Int = 0

    init(version: Int, isMuted: Bool) { (self.version, self.isMuted) = (version, isMuted) }
}

/// Releases a connection's replies in the order of its commands, which are numbered from 0.
package struct ReplyQueue {
    private static let countMax: Int = 1_024
    package static let bytesMax: Int = 16 << 20

    private var pending: Deque<PendingReply> = []
    /// The bytes of replies that were known at once, and wait for earlier ones.
    private var immediateBytes: Int = 0
    private(set) var firstNumber: Int = 0
    /// Commands without a reply yet.
    private(set) var running: Int = 0

    package var count: Int { pending.count }
    package var nextNumber: Int { firstNumber + pending.count }
    var isFull: Bool { pending.count >= Self.countMax || immediateBytes >= Self.bytesMax }

    package subscript(number: Int) -> PendingReply { pending[number - firstNumber] }

    mutating func append(_ command: PendingReply, reply: RESPValue? = nil) {
        pending.append(command)
        guard let reply else { return running += 1 }
        (command.reply, command.immediateBytes) = (reply, command.bytes)
        immediateBytes += command.bytes
    }

    mutating func finish(_ number: Int, _ reply: RESPValue) {
        running -= 1
        self[number].reply = reply
    }

    /// No running command has an effect.
    var onlyReads: Bool { pending.allSatisfy { $0.onlyReads || $0.reply != nil } }
    var first: PendingReply? { pending.first }

    mutating func removeFirst() {
        firstNumber += 1
        immediateBytes -= pending.removeFirst().immediateBytes
    }
}
