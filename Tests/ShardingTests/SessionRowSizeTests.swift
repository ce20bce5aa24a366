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

@Test func aSessionRowKeepsTheVersionsOfPuts() throws {
    var row = SessionRow(end: 1 << 40)
    for step in 0..<600 {
        let version = UInt64(1 << 20 + step * [1, 1, 40, 300][step / 20 % 4])
        row.record(step % 7 == 0 ? .key(.put) : .put(version: version), for: UInt64(step ^ 3))
        if step % 28 == 27 { row.forget(below: UInt64(step - step % 5)) }
        #expect(row.encodedBytes == row.encoded.count)
        #expect(try SessionRow(encoded: row.encoded) == row)
    }
}

@Test func versionsOfPipelinedPutsTakeNoFurtherBytes() throws {
    var row = SessionRow(end: 1)
    for (sequence, version) in [300, 301, 428, 556, 555].enumerated() {
        row.record(.put(version: UInt64(version)), for: UInt64(sequence + 1))
    }
    #expect(row.encoded == [1, 1, 0, 5, 1, 9, 0xac, 2, 1, 129, 1, 255, 1, 9, 0xac, 4, 1, 9, 0xab, 4])
}
