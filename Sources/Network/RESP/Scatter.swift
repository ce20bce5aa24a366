public import FlotillaDataModel
public import Keyspace

/// A command with keys of several slots, whose parts are asked for wave by wave: how long their answers are is known once the
/// first ones are here. Pure.
public struct Scatter: Sendable {
    private static let firstWave = 4
    private static let waveMax = 16

    public enum Step: Sendable, Equatable {
        /// Carry these parts out, and tell `heard` of each.
        case ask(Range<Int>)
        case wait
        /// The answers of all parts in the places that they name. None is under way any more.
        case done(Result<CommandOutcome, KvError>)
    }

    public let parts: [Conversation.Part]
    private var outcome: CommandOutcome
    private var failure: KvError?
    private var asked = 0
    private var answered = 0
    private var bytes = 0
    private var longest = 0

    public init(_ parts: [Conversation.Part]) {
        self.parts = parts
        outcome = CommandOutcome(Array(repeating: .absent, count: parts.reduce(0) { $0 + $1.places.count }), time: 0)
    }

    public mutating func next() -> Step {
        guard answered == asked else { return .wait }
        if let failure { return .done(.failure(failure)) }
        guard bytes <= Limits.transactionBytesMax else {
            return .done(.failure(KvError(.invalidArgument, "the reply would be too long; ask for fewer keys")))
        }
        guard asked < parts.count else { return .done(.success(outcome)) }
        let room = longest == 0 ? Self.firstWave : (Limits.transactionBytesMax - bytes) / longest
        asked = min(asked + min(max(room, 1), Self.waveMax), parts.count)
        return .ask(answered..<asked)
    }

    public mutating func heard(_ result: Result<CommandOutcome, KvError>, of part: Int) -> Step {
        answered += 1
        switch result {
        case .failure(var error):
            if !parts[part].transaction.isRead { error.message += "; others of these keys may have been written" }
            // Who hears that nothing was done relies on it.
            if failure == nil || error.code == .outcomeUnknown { failure = error }
        case .success(let found):
            for (place, answer) in zip(parts[part].places, found.answers) { outcome.answers[place] = answer }
            let length = found.answers.reduce(0) { $0 + $1.payloadBytes }
            bytes += length
            longest = max(longest, length, 1)
            outcome.time = max(outcome.time, found.time)
        }
        return next()
    }
}
