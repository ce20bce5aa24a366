public import Bytes
public import FlotillaDataModel
public import Keyspace
public import RaftLog

private func varintBytes(_ number: UInt64) -> Int { (70 - (number | 1).leadingZeroBitCount) / 7 }

/// What a write of a session has answered, for a retry.
public enum SessionAnswer: Sendable, Equatable {
    case key(KeyReply)
    indirect case transacted(CommandOutcome)
    /// What a transaction has answered was too long to be kept.
    case forgotten
    /// The result is in a `ShardRows.result` row.
    case spilled
    /// Replaces `.key(.put)` from cluster version 5 on.
    case put(version: UInt64)

    /// This code and the higher ones stand for a put whose version is 0 to 127 above that of the previous result.
    private static let nearPutCode: UInt8 = 128

    var isOfDelete: Bool { if case .key(.deleted) = self { true } else { false } }

    /// What is kept of it where a row has room for so many bytes. That it was executed always finds room.
    fileprivate func remembered(in room: Int) -> SessionAnswer {
        guard case .transacted(let outcome) = self else { return self }
        let longest = min(room, SessionLimits.outcomeBytesMax)
        let isLong = outcome.answers.contains { $0.payloadBytes > SessionLimits.outcomeBytesMax }
        if !isLong, outcome.answers.count < longest, encodedBytes <= longest { return self }
        // One that did nothing must not be taken for one that was carried out.
        return outcome.isCarriedOut ? .forgotten : .transacted(CommandOutcome([], time: 0, isCarriedOut: false))
    }

    fileprivate var isSpilled: Bool { if case .spilled = self { true } else { false } }

    private var version: UInt64? { if case .put(let version) = self { version } else { nil } }

    private static func nearCode(of version: UInt64, after previous: UInt64?) -> UInt8? {
        guard let previous, version >= previous, version - previous <= UInt8.max - nearPutCode else { return nil }
        return nearPutCode + UInt8(version - previous)
    }

    fileprivate func versionBytes(after previous: SessionAnswer?) -> Int {
        guard let version, Self.nearCode(of: version, after: previous?.version) == nil else { return 0 }
        return varintBytes(version)
    }

    /// Without `versionBytes`.
    fileprivate var encodedBytes: Int {
        switch self {
        case .key(.appended(let length)): return 1 + varintBytes(UInt64(length))
        case .key, .put, .forgotten, .spilled: return 1
        case .transacted(let outcome):
            var writer = ByteWriter(reserving: outcome.payloadBytes)
            encode(to: &writer, after: nil)
            return writer.bytes.count
        }
    }

    fileprivate func encode(to writer: inout ByteWriter, after previous: SessionAnswer?) {
        switch self {
        case .put(let version):
            if let code = Self.nearCode(of: version, after: previous?.version) { return writer.byte(code) }
            writer.byte(9)
            writer.varint(version)
        case .key(let reply): reply.encode(to: &writer)
        case .transacted(let outcome):
            writer.byte(6)
            outcome.encode(to: &writer)
        case .forgotten: writer.byte(7)
        case .spilled: writer.byte(8)
        }
    }

    fileprivate init(from reader: inout ByteReader, after previous: SessionAnswer?) throws(CodingError) {
        let code = try reader.byte()
        switch code {
        case 6: self = .transacted(try CommandOutcome(from: &reader))
        case 7: self = .forgotten
        case 8: self = .spilled
        case 9: self = .put(version: try reader.varint())
        case Self.nearPutCode...:
            guard let base = previous?.version, base < .max - UInt64(code) else { throw CodingError("session row") }
            self = .put(version: base + UInt64(code - Self.nearPutCode))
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
    /// The encoded size of `answers`, with their sequence numbers. A write's cost must not grow with their count.
    private var answerBytes: Int = 0
    /// The sequence numbers whose results have rows of their own.
    private(set) var spilled: [UInt64] = []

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
        let index = position(of: sequence)
        return index < answers.count && answers[index].sequence == sequence ? answers[index].reply : nil
    }

    /// The index of the first answer with this sequence number or a higher one.
    private func position(of sequence: UInt64) -> Int {
        var (low, high) = (0, answers.count)
        while low < high {
            let middle = (low + high) / 2
            if answers[middle].sequence < sequence { low = middle + 1 } else { high = middle }
        }
        return low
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
        // Acknowledgements shrink the row, apart from three varints that may grow.
        if encodedBytes > SessionLimits.answerBytesMax * 3 / 4 {
            let (floor, removed) = (max(lowest, bound), bound > lowest ? position(of: bound) : 0)
            let bytes = headerBytes(lowest: floor, count: answers.count - removed) + answerBytes(dropping: removed)
            // The lowest always finds room: its answer is what lets the client acknowledge the others.
            guard Self.hasRoom(at: bytes) || stamp.sequence == floor else { return .full(answers.count - removed) }
        }
        forget(below: bound)
        return .admitted(hasForgotten: lowest != before)
    }

    package mutating func record(_ answer: SessionAnswer, for sequence: UInt64) {
        insert(answer.remembered(in: SessionLimits.answerBytesMax - encodedBytes), sequence, at: position(of: sequence))
    }

    private mutating func insert(_ reply: SessionAnswer, _ sequence: UInt64, at index: Int) {
        if index < answers.count { answerBytes -= gapBytes(at: index) }
        answers.insert((sequence, reply), at: index)
        answerBytes += gapBytes(at: index) + reply.encodedBytes
        if index + 1 < answers.count { answerBytes += gapBytes(at: index + 1) }
        if reply.isSpilled { spilled.insert(sequence, at: spilled.lastIndex { $0 < sequence }.map { $0 + 1 } ?? 0) }
    }

    /// Whether one more answer finds room, however long it is: the row is written anew with each batch that touches it.
    package var hasRoom: Bool { Self.hasRoom(at: encodedBytes) }

    private static func hasRoom(at bytes: Int) -> Bool {
        bytes + KeyReply.encodedBytesMax <= SessionLimits.answerBytesMax
    }

    package mutating func forget(below lowestUnanswered: UInt64) {
        guard lowestUnanswered > lowest else { return }
        lowest = lowestUnanswered
        removeAnswers(below: lowestUnanswered)
    }

    /// Without a bound, it removes all.
    mutating func removeAnswers(below bound: UInt64? = nil) {
        let count = bound.map(position) ?? answers.count
        guard count > 0 else { return }
        answerBytes = answerBytes(dropping: count)
        if let last = spilled.lastIndex(where: { $0 <= answers[count - 1].sequence }) { spilled.removeFirst(last + 1) }
        answers.removeFirst(count)
    }

    /// The value of `answerBytes` without the first answers.
    private func answerBytes(dropping count: Int) -> Int {
        guard count < answers.count else { return 0 }
        let dropped = (0..<count).reduce(0) { $0 + gapBytes(at: $1) + answers[$1].reply.encodedBytes }
        let firstBytes = varintBytes(answers[count].sequence) + answers[count].reply.versionBytes(after: nil)
        return answerBytes - dropped - gapBytes(at: count) + firstBytes
    }

    /// The bytes that depend on the previous answer: sequence numbers and versions are stored as distances from it.
    private func gapBytes(at index: Int) -> Int {
        varintBytes(answers[index].sequence &- (index == 0 ? 0 : answers[index - 1].sequence))
            + answers[index].reply.versionBytes(after: index == 0 ? nil : answers[index - 1].reply)
    }

    private func headerBytes(lowest: UInt64, count: Int) -> Int {
        1 + varintBytes(end) + varintBytes(lowest) + varintBytes(UInt64(count))
    }

    /// Equal to `encoded.count`.
    package var encodedBytes: Int { headerBytes(lowest: lowest, count: answers.count) + answerBytes }

    package var encoded: [UInt8] {
        var writer = ByteWriter(reserving: encodedBytes)
        encode(to: &writer)
        return writer.bytes
    }

    func encode(to writer: inout ByteWriter) {
        writer.byte(isClosed ? 2 : 1)
        writer.varint(end)
        writer.varint(lowest)
        writer.varint(answers.count)
        var previous: (sequence: UInt64, reply: SessionAnswer?) = (0, nil)
        for answer in answers {
            writer.varint(answer.sequence - previous.sequence)
            answer.reply.encode(to: &writer, after: previous.reply)
            previous = (answer.sequence, answer.reply)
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
            insert(try SessionAnswer(from: &reader, after: answers.last?.reply), sequence, at: answers.count)
        }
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
    /// The nodes' own sessions, which carry all writes of Redis clients, may exceed both totals by this much.
    public static let reservedForNodes: Int = 1_024
    /// A session that its client has closed is remembered for so long, or to its end.
    public static let closedLifetime: Milliseconds = 300_000
    /// Bytes of a session's row in one shard: 2,000 answers of puts whose client has not said that it has them, fewer of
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
