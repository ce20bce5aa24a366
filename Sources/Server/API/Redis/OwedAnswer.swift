internal import FlotillaDataModel
internal import FlotillaRESP

/// A command of a connection, until its answer has left. A class: it is changed in its place, and much to copy.
final class OwedAnswer {
    let reading: Conversation.Reading?
    let isMuted: Bool
    var answer: RESPValue?
    var isAnswered: Bool { if case .some = answer { true } else { false } }
    var watched: Transaction?
    /// Of the protocol, as the command came.
    var version = 2
    /// What `AnswerLoad` has of the answer.
    var bytes = 0
    /// What its connection's `saidBytes` has of it.
    var saidBytes = 0
    /// With its name, and when it was begun.
    var command: (name: String, words: Words, start: UInt64)?

    init(reading: Conversation.Reading? = nil, isMuted: Bool) {
        (self.reading, self.isMuted) = (reading, isMuted)
    }

    /// Of a command, for the case that it takes long.
    enum Words {
        case few([[UInt8]])
        case shortened([RESPValue])

        /// Long ones would be held beside what was made of them.
        init(_ words: [[UInt8]]) {
            let isSmall = words.count <= 8 && words.allSatisfy { $0.count <= 512 }
            self = isSmall ? .few(words) : .shortened(SlowLog.shorten(words))
        }

        var shortened: [RESPValue] {
            switch self {
            case .few(let words): SlowLog.shorten(words)
            case .shortened(let words): words
            }
        }
    }
}
