import FlotillaDataModel
import FlotillaSharding
import Keyspace
import Testing

/// The size decides which results a row keeps, so it is an apply rule.
@Test func aSessionRowTracksItsEncodedSize() throws {
    var row = SessionRow(end: 1 << 40)
    for step in 0..<600 {
        let outcome = CommandOutcome([.encodedReply(Array(repeating: 1, count: step * 7 % 1_200))], time: 1 << 41)
        let answers: [SessionAnswer] = [.key(.put), .key(.appended(length: step)), .transacted(outcome), .spilled]
        row.record(answers[step % (step / 50 % 2 == 0 ? 4 : 2)], for: UInt64(100 * (step ^ 1)))
        if step % 26 == 25 { row.forget(below: UInt64(100 * (step + 1 - step % 3))) }
        if step % 70 == 0 { row = try SessionRow(encoded: row.encoded) }
        #expect(row.encodedBytes == row.encoded.count)
    }
}
