public import Bytes
public import FlotillaDataModel
public import Keyspace
public import RaftLog

/// What a write of a session has answered, for a retry.
public enum SessionAnswer: Sendable, Equatable {
    case key(KeyReply)
    indirect case transacted(CommandOutcome)
    /// What a transaction has answered was too long to be kept.
    case forgotten
    /// The result is in a `ShardRows.result` row.
    case spilled

    var isOfDelete: Bool { if case .key(.deleted) = self { true } else { false } }
    /// It may take more than `KeyReply.encodedBytesMax`.
    fileprivate var isLong: Bool {
        switch self {
        case .transacted, .spilled: true
        case .key, .forgotten: false
        }
    }

    /// What is kept of it where a row has room for so many bytes. That it was executed always finds room.
    fileprivate func remembered(in room: Int) -> SessionAnswer {
        guard case .transacted(let outcome) = self else { return self }
        let longest = min(room, SessionLimits.outcomeBytesMax)
        let isLong = outcome.answers.contains { $0.payloadBytes > SessionLimits.outcomeBytesMax }
        if !isLong, outcome.answers.count < longest, encodedBytes <= longest { return self }
        // One that did nothing must not be taken for one that was carried out.
        return outcome.isCarriedOut ? .forgotten : .transacted(CommandOutcome([], time: 0, isCarriedOut: false))
    }

    fileprivate var encodedBytes: Int {
        guard case .transacted(let outcome) = self else { return self == .spilled ? 1 : ByteWriter.bytes(encode).count }
        var writer = ByteWriter(reserving: outcome.payloadBytes)
        encode(to: &writer)
        return writer.bytes.count
    }

    fileprivate func encode(to writer: inout ByteWriter) {
        switch self {
        case .key(let reply): reply.encode(to: &writer)
        case .transacted(let outcome):
            writer.byte(6)
            outcome.encode(to: &writer)
        case .forgotten: writer.byte(7)
        case .spilled: writer.byte(8)
        }
    }

    fileprivate init(from reader: inout ByteReader) throws(CodingError) {
        let code = try reader.byte()
        switch code {
        case 6: self = .transacted(try CommandOutcome(from: &reader))
        case 7: self = .forgotten
        case 8: self = .spilled
        default:
            guard let reply = try KeyReply(code: code, from: &reader) else { throw CodingError("session row") }
            self = .key(reply)
        }
    }
}

/// The writes of one session in one shard that the client may still ask about.
public struct SessionRow: Sendable, Equatable {
    /// In log time; set by the first write, and brought forward when the client closes the session.
    public internal(set) var end: Milliseconds
    /// The client will not use it again. The row stays for a while, so that a write which is still on its way isn't
    /// taken for that of a new session.
    public internal(set) var isClosed = false
    /// Answers below this one are forgotten.
    public internal(set) var lowest: UInt64
    /// Ordered by sequence.
    public private(set) var answers: [(sequence: UInt64, reply: SessionAnswer)]
    /// The encoded size of all results. It is tracked only while some may be those of transactions.
    private var resultBytes: Int?
    private var hasLongAnswers: Bool { resultBytes != nil }

    package init(end: Milliseconds) {
        self.end = end
        lowest = 0
        answers = []
    }

    public static func == (left: SessionRow, right: SessionRow) -> Bool {
        left.end == right.end && left.isClosed == right.isClosed && left.lowest == right.lowest
            && left.answers.elementsEqual(right.answers) { $0.sequence == $1.sequence && $0.reply == $1.reply }
    }

    package func answer(to sequence: UInt64) -> SessionAnswer? {
        // The newest are asked for most, and there are few.
        for answer in answers.reversed() {
            if answer.sequence == sequence { return answer.reply }
            if answer.sequence < sequence { return nil }
        }
        return nil
    }

    /// The sequence numbers whose results have rows of their own.
    var spilled: [UInt64] {
        hasLongAnswers ? answers.compactMap { if case .spilled = $0.reply { $0.sequence } else { nil } } : []
    }

    /// What is to become of a write.
    enum Admission {
        case answered(SessionAnswer)
        case forgotten
        /// So many answers leave no room for another.
        case full(Int)
        /// - Parameter hasForgotten: the client has acknowledged answers with it.
        case admitted(hasForgotten: Bool)
    }

    /// Only a write that is admitted changes the row.
    mutating func admit(_ stamp: PlainStamp) -> Admission {
        if let answer = answer(to: stamp.sequence) { return .answered(answer) }
        guard stamp.sequence >= lowest else { return .forgotten }
        let (before, bound) = (lowest, min(stamp.lowestUnanswered, stamp.sequence))
        // Acknowledgements shrink the row, apart from two varints that may grow.
        if !isShort, encodedBytes > SessionLimits.answerBytesMax * 3 / 4 {
            var row = self
            row.forget(below: bound)
            // The lowest always finds room: its answer is what lets the client acknowledge the others.
            guard row.hasRoom || stamp.sequence == row.lowest else { return .full(row.answers.count) }
        }
        forget(below: bound)
        return .admitted(hasForgotten: lowest != before)
    }

    package mutating func record(_ answer: SessionAnswer, for sequence: UInt64) {
        var reply = answer
        if answer.isLong {
            reply = answer.remembered(in: SessionLimits.answerBytesMax - encodedBytes)
            resultBytes = resultBytes ?? measureResults(answers.indices)
        }
        resultBytes? += reply.encodedBytes
        let position = answers.lastIndex { $0.sequence < sequence }.map { $0 + 1 } ?? 0
        answers.insert((sequence, reply), at: position)
    }

    /// Whether one more answer finds room, however long it is: the row is written anew with each batch that touches it.
    package var hasRoom: Bool { isShort || encodedBytes + KeyReply.encodedBytesMax <= SessionLimits.answerBytesMax }

    /// Most rows are so short that they needn't be measured.
    private var isShort: Bool {
        !hasLongAnswers && answers.count < SessionLimits.answerBytesMax / KeyReply.encodedBytesMax
    }

    package mutating func forget(below lowestUnanswered: UInt64) {
        guard lowestUnanswered > lowest else { return }
        lowest = lowestUnanswered
        removeAnswers(below: lowestUnanswered)
    }

    /// Without a bound, it removes all.
    mutating func removeAnswers(below bound: UInt64? = nil) {
        let count = bound.flatMap { bound in answers.firstIndex { $0.sequence >= bound } } ?? answers.count
        resultBytes = count == answers.count ? nil : resultBytes.map { $0 - measureResults(0..<count) }
        if count > 0 { answers.removeFirst(count) }
    }

    private func measureResults(_ range: Range<Int>) -> Int { range.reduce(0) { $0 + answers[$1].reply.encodedBytes } }

    /// Equal to `encoded.count`.
    package var encodedBytes: Int {
        func length(_ varint: UInt64) -> Int { (70 - (varint | 1).leadingZeroBitCount) / 7 }
        var bytes = 1 + length(end) + length(lowest) + length(UInt64(answers.count))
        for index in answers.indices {
            bytes += length(answers[index].sequence - (index == 0 ? 0 : answers[index - 1].sequence))
        }
        return bytes + (resultBytes ?? measureResults(answers.indices))
    }

    package var encoded: [UInt8] {
        var writer = ByteWriter(reserving: 24 + answers.count * 4 + (resultBytes ?? 0))
        encode(to: &writer)
        return writer.bytes
    }

    func encode(to writer: inout ByteWriter) {
        writer.byte(isClosed ? 2 : 1)
        writer.varint(end)
        writer.varint(lowest)
        writer.varint(answers.count)
        var previous: UInt64 = 0
        for answer in answers {
            writer.varint(answer.sequence - previous)
            previous = answer.sequence
            answer.reply.encode(to: &writer)
        }
    }

    public init(encoded: [UInt8]) throws(CodingError) {
        var reader = ByteReader(encoded, place: "session row")
        let version = try reader.byte()
        guard version == 1 || version == 2 else { throw CodingError("session row (unknown version)") }
        isClosed = version == 2
        end = try reader.varint()
        lowest = try reader.varint()
        answers = []
        var sequence: UInt64 = 0
        for _ in 0..<(try reader.count()) {
            sequence &+= try reader.varint()
            answers.append((sequence, try SessionAnswer(from: &reader)))
        }
        if answers.contains(where: { $0.reply.isLong }) { resultBytes = measureResults(answers.indices) }
        try reader.finish()
    }
}

/// Limits of sessions, per shard.
public enum SessionLimits {
    /// At this number of open ones new sessions get "busy"; live ones are never evicted.
    public static let sessionsMax = 16_384
    /// Open sessions of one client address.
    public static let sessionsOfOriginMax = 4_096
    /// Sessions with rows, the closed ones among them.
    public static let rowsMax = 65_536
    /// The same of one client address.
    public static let rowsOfOriginMax = 16_384
    /// A session that its client has closed is remembered for so long, or to its end.
    public static let closedLifetime: Milliseconds = 300_000
    /// Bytes of a session's row in one shard: 4,000 answers of puts whose client has not said that it has them, fewer of
    /// appends. With `sessionsMax` it bounds what the sessions of a shard take: 128 MiB.
    public static let answerBytesMax = 8_192
    /// A larger result gets a row of its own. Before cluster version 4, that of a single native transaction is dropped.
    public static let outcomeBytesMax = 1_024
    /// A session's end may lie this far ahead of log time.
    public static let lifetimeMax: Milliseconds = 25 * 3600 * 1000
    /// Sessions evicted by one command, so that none takes long.
    static let evictionsMax = 64
    /// Session rows kept decoded in memory.
    static let cacheMax = 4_096
}
