import FlotillaRedisFuzz
import Testing

/// What `scripts/check fuzz` does for hours, for a moment.
@Suite struct FuzzTests {
    private static let words = [
        "GET", "SET", "MGET", "MSET", "DEL", "INCRBYFLOAT", "APPEND", "MULTI", "EXEC", "WATCH", "DISCARD", "HELLO", "3",
        "AUTH", "p",
        "CLIENT", "KILL", "REPLY", "SKIP", "COMMAND", "INFO", "DOCS", "LIST", "FILTERBY", "PATTERN", "KEYS", "SCAN",
        "0", "MATCH",
        "*a*", "[a-", "CLUSTER", "KEYSLOT", "SLOWLOG", "EX", "PX", "NX", "-1", "1.5", "{a}k", "{a}l", "k", "\"",
        "FLOTILLA.SESSION",
        "NEW", "EXPIRE", "GT", "RESET", "QUIT", "\u{0}",
    ]

    @Test(arguments: 1...10 as ClosedRange<UInt64>) func commandsOfAnyWordsMakeNothingTrap(seed: UInt64) {
        var random = SeededRandom(seed)
        for _ in 0..<100 {
            var input = [UInt8.random(in: 0...255, using: &random)]
            for _ in 0..<Int.random(in: 1...8, using: &random) {
                let line = (0..<Int.random(in: 1...5, using: &random)).map { _ in
                    Self.words.randomElement(using: &random) ?? ""
                }
                input += bytes(line.joined(separator: " ") + "\r\n")
            }
            #expect(testOneInput(input, input.count) == 0)
        }
    }
}
