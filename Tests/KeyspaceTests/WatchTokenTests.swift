import Keyspace
import Testing

@Suite struct WatchTokenTests {
    private let token = WatchToken(
        cluster: 7, shardCount: 4, .prefix("a"),
        [.init(version: 9), .init(version: 9), .init(version: .max, sequence: 3), .init(version: 300)],
        .init(shard: 2, lastKey: [97, 0, 255]))

    /// Clients store tokens, so later releases must read this one.
    @Test func aStoredTokenKeepsItsMeaning() {
        let text = "AQcAAAAAAAAALSkM5AQBAgNhAP8ECQP2__________8BAwAAAALT_f________8B06RxnA"
        #expect(token.description == text)
        for saved in [text, "\u{feff}\(text)\r\n", " \(text)\n"] { #expect(WatchToken(saved) == token) }
    }

    @Test func everyTypoAndTruncationIsRefused() {
        let text = Array(token.description)
        for index in text.indices {
            var typo = text
            typo[index] = text[index] == "A" ? "B" : "A"
            #expect(WatchToken(String(typo)) == nil && WatchToken(String(text[..<index])) == nil)
        }
    }
}
