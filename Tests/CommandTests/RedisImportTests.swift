import ArgumentParser
import FlotillaClientCommands
import FlotillaDataModel
import FlotillaOperations
import Keyspace
import Testing

@Suite struct RedisImportTests {
    private struct Random: RandomNumberGenerator {
        var state: UInt64

        mutating func next() -> UInt64 {
            state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
            return state ^ state >> 32
        }
    }

    /// A stream with one entry, group, consumer and pending entry, in the replies of Redis 6.
    private let stream: [UInt8] = Array(
        """
        *4 $6 length :1 $17 last-generated-id $3 5-0 \
        *1 *2 $3 5-0 *2 $1 f $1 v \
        *1 *4 $4 name $1 g $17 last-delivered-id $3 5-0 \
        *1 *4 $4 name $1 c $4 idle :10 \
        *1 *4 $3 5-0 $1 c :30 :2
        """.split(separator: " ").flatMap { "\($0)\r\n".utf8 })

    private func decode(_ bytes: [UInt8], count: Int, chunk: Int = 7, bytesMax: Int = 1 << 20) throws -> [Reply?] {
        var decoder = ReplyDecoder(expecting: count, bytesMax: bytesMax)
        for start in stride(from: 0, to: bytes.count, by: chunk) {
            try bytes[start...].prefix(chunk).withUnsafeBytes { try decoder.consume($0) }
        }
        return decoder.replies
    }

    private func items(_ replies: [Reply?], type: ValueType, count: Int = 9) throws -> [CollectionPage.Item] {
        var cursor = ValueCursor([1], type: type)
        return try replies.flatMap { cursor.isFinished ? [] : try cursor.advance($0 ?? .null, count: count, now: 100) }
    }

    @Test func aStreamOfRedis6GetsDefaultCounters() throws {
        let found = try items(decode(stream, count: 5), type: .stream)
            .map { String(decoding: Array($0.joined(separator: [0x20])), as: UTF8.self) }
        #expect(
            found == ["state 5-0 0-0 1", "entry 5-0 f v", "group g 5-0 -1", "consumer g c 90", "pending g c 5-0 70 2"])
    }

    @Test func aVanishedKeyDiffersFromAFailedServer() throws {
        #expect(try items([.null], type: .string).isEmpty)
        #expect(throws: ImportError.self) { try items([.error("ERR no such key")], type: .stream) }
        #expect(throws: RedisSourceError.self) { try items([.error("LOADING")], type: .stream) }
    }

    @Test func aReplyOverTheBudgetIsSkipped() throws {
        let text = "+OK\r\n*2\r\n:1\r\n$999\r\n\(String(repeating: "\n", count: 999))\r\n$0\r\n\r\n$-1\r\n"
        #expect(try decode(Array(text.utf8), count: 4, bytesMax: 500) == [.status("OK"), nil, .bytes([]), .null])
        #expect(try decode(Array("*\(Int.max)\r\n$\(Int.max)\r\nx".utf8), count: 1).isEmpty)
    }

    @Test(arguments: [
        "HTTP/1.1 400\r\n", "$-2\r\n", "$1\r\nab\r\n", ":1\n", ":1\r\n:2\r\n", String(repeating: "*1\r\n", count: 17),
    ]) func malformedRepliesAreRefused(text: String) {
        #expect(throws: RedisSourceError.self) { try decode(Array(text.utf8), count: 1) }
    }

    @Test func mutatedRepliesDecodeAlikeInAnyChunks() {
        var random = Random(state: 1)
        let alphabet = Array("*$:+-\r\n0123459x".utf8)
        for _ in 0..<5_000 {
            var bytes = stream
            for _ in 0..<Int.random(in: 1...2, using: &random) {
                let start = Int.random(in: bytes.indices, using: &random)
                let byte = alphabet[.random(in: alphabet.indices, using: &random)]
                let count = [0, 1, 1, 18][.random(in: 0..<4, using: &random)]
                bytes.replaceSubrange(start...start, with: repeatElement(byte, count: count))
            }
            let whole = try? decode(bytes, count: 5, chunk: bytes.count)
            let chunked = try? decode(bytes, count: 5, chunk: .random(in: 1...20, using: &random))
            #expect(whole == chunked)
            for type in ValueType.allCases {
                _ = try? ValueDigest(type, items(whole ?? [], type: type, count: .random(in: 1...2, using: &random)))
            }
        }
    }

    @Test func digestsIgnoreTheFormatOfScores() {
        func digest(_ score: String) -> ValueDigest { ValueDigest(.sortedSet, [[[1], Array(score.utf8)]]) }
        #expect(digest("0.1") == digest("0.10000000000000001") && digest("0.1") != digest("0.2"))
    }

    @Test func urlsAreParsed() throws {
        let url = try RedisURL("rediss://ann:p%2F:@/x@[::1]/3")
        #expect(url.usesTLS && url.address == Address(host: "::1", port: 6379) && url.database == 3)
        #expect(url.user == Array("ann".utf8) && url.password == Array("p/:@/x".utf8))
        for text in ["localhost:1", "redis://", "redis://h:0", "redis://h/-1", "redis://%@h", "redis://h?db=1"] {
            #expect(throws: ImportError.self) { try RedisURL(text) }
        }
    }
}
