import FlotillaRESP
import Keyspace
import Testing

@Suite struct LimitTests {
    @Test func otherScansDoNotInvalidateACursor() {
        var cursors = ScanCursors(seed: .max)
        let position = ScanCursors.Position(shard: 1023, after: [7])
        let (first, second) = (cursors.keep(position), cursors.keep(position))
        for _ in 0..<2 * ScanCursors.countMax { _ = cursors.resume(cursors.keep(.init(shard: 0, after: [1]))) }
        let afterLongScan = [cursors.resume(first), cursors.resume(first), cursors.resume(12_345)]
        #expect(afterLongScan == [position, position, nil] && first < 1 << 53)
        for _ in 0..<ScanCursors.countMax { _ = cursors.keep(position) }
        let afterAbandonedScans = cursors.resume(second)
        #expect(afterAbandonedScans == .init(shard: 1023, after: []))
    }

    @Test func anOversizedCommandIsDiscardedWithoutBuffering() {
        var decoder = CommandDecoder()
        var results: [String] = []
        let megabyte = [UInt8](repeating: 10, count: 1 << 20)
        let tail = "\r\n$2\r\nNX\r\nPING\r\n".utf8.map { [$0] }
        for piece in [Array("*3\r\n$3\r\nSET\r\n$\(9 << 20)\r\n".utf8)] + Array(repeating: megabyte, count: 9) + tail {
            piece.withUnsafeBytes { decoder.receive($0) }
            do {
                if let words = try decoder.next() { results.append(String(decoding: words[0], as: UTF8.self)) }
            } catch {
                results.append(error.isRecoverable ? String(error.message.suffix(13)) : "fatal")
            }
            #expect(decoder.heldBytes < 100)
        }
        #expect(results == ["8388608 bytes", "PING"])
    }
}
