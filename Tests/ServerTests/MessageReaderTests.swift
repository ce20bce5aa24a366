import GRPCCore
import NIOCore
import Testing
import Wire

@Suite struct MessageReaderTests {
    private func message(_ bytes: Int) -> [UInt8] {
        [0] + (0..<4).map { UInt8(truncatingIfNeeded: bytes >> (24 - 8 * $0)) } + [UInt8](repeating: 9, count: bytes)
    }

    @Test func eachMessageIsAdmittedAndReadOnceWhereverTheBytesAreCut() throws {
        let sizes = [0, 1, 300, 70_000, 5, 0]
        let bytes = sizes.flatMap { message($0) }
        for step in [1, 2, 3, 4, 5, 7, 64, 1_000, bytes.count] {
            var reader = MessageReader(bytesMax: 70_000)
            var (admitted, found): ([Int], [ByteBuffer]) = ([], [])
            for start in stride(from: 0, to: bytes.count, by: step) {
                reader.add(ByteBuffer(bytes: bytes[start..<min(start + step, bytes.count)]))
                while let message = try reader.next(admit: { admitted.append($0) }) { found.append(message) }
                reader.settle()
            }
            #expect(admitted == sizes && reader.isEmpty)
            #expect(found == sizes.map { ByteBuffer(repeating: 9, count: $0) })
        }
    }

    @Test func aMessageThatHasBegunIsMissingTheRest() throws {
        var reader = MessageReader(bytesMax: 100)
        reader.add(ByteBuffer(bytes: message(100).prefix(25)))
        let found = try reader.next { _ in }
        #expect(found == nil && reader.length == 100 && !reader.isEmpty)
    }

    @Test(arguments: [[0, 0, 0, 0, 101], [1, 0, 0, 0, 1]] as [[UInt8]])
    func whatIsTooLongOrCompressedIsRefusedBeforeItIsAdmitted(prefix: [UInt8]) {
        var reader = MessageReader(bytesMax: 100)
        reader.add(ByteBuffer(bytes: prefix))
        #expect(throws: RPCError.self) { try reader.next { _ in Issue.record("admitted") } }
    }
}
