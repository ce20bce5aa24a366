/// The commands that took long, for `SLOWLOG`. Nobody can turn it off, and it holds little.
public struct SlowLog: Sendable {
    /// What took less is not noted.
    public static let microsecondsMin: UInt64 = 10_000
    private static let entriesMax = 128
    /// Of one entry, as in Redis; what is left out is counted.
    private static let wordsMax = 32
    private static let wordBytesMax = 128

    private struct Entry: Sendable {
        var id: Int64
        var time: UInt64
        var microseconds: UInt64
        var words: [RESPValue]
        var client: (address: String, name: [UInt8])
    }

    /// The newest last.
    private var entries: [Entry] = []
    private var last: Int64 = -1

    public init() {}

    /// - Parameters:
    ///   - words: as `shorten` leaves them.
    ///   - time: when it was answered, in Unix seconds.
    public mutating func note(
        _ words: [RESPValue], microseconds: UInt64, time: UInt64, client: (address: String, name: [UInt8])
    ) {
        guard microseconds >= Self.microsecondsMin else { return }
        last += 1
        if entries.count >= Self.entriesMax { entries.removeFirst() }
        entries.append(
            Entry(id: last, time: time, microseconds: microseconds, words: words, client: client))
    }

    /// What is kept of a command: little of long ones.
    public static func shorten(_ words: [[UInt8]]) -> [RESPValue] {
        let shown = words.count > wordsMax ? words.prefix(wordsMax - 1) : words[...]
        var short = shown.map { word -> RESPValue in
            guard word.count > wordBytesMax else { return .bytes(word) }
            return .bytes(word.prefix(wordBytesMax) + Array("... (\(word.count - wordBytesMax) more bytes)".utf8))
        }
        if shown.count < words.count { short.append(.string("... (\(words.count - shown.count) more arguments)")) }
        return short
    }

    public mutating func answer(_ question: SlowLogQuestion) -> RESPValue {
        switch question {
        case .length: return .integer(entries.count)
        case .reset:
            entries = []
            return .ok
        case .get(let count):
            return .array(
                entries.reversed().prefix(count ?? .max).map { entry in
                    .array([
                        .integer(entry.id), .integer(Int64(clamping: entry.time)),
                        .integer(Int64(clamping: entry.microseconds)), .array(entry.words),
                        .string(entry.client.address), .bytes(entry.client.name),
                    ])
                })
        }
    }
}
