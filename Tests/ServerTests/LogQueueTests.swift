import FlotillaServer
import Glibc
import Testing

struct LogQueueTests {
    @Test(arguments: [0, O_NONBLOCK]) func aFullPipeDropsAndCountsOlderLines(flags: Int32) throws {
        var ends: [Int32] = [0, 0]
        try #require(pipe(&ends) == 0 && fcntl(ends[1], F_SETFL, flags) == 0)
        defer { for end in ends { close(end) } }
        let queue = LogQueue(descriptor: ends[1], bytesMax: 100_000)
        for number in 0..<5_000 { queue.append(String(repeating: " ", count: 1_000) + "\(number)\n") }
        queue.append(String(repeating: " ", count: 70_000) + "5000\n")
        #expect(!queue.flush(within: .milliseconds(1)))
        var (text, buffer) = ("", [UInt8](repeating: 0, count: 65_536))
        while !text.hasSuffix("5000\n") {
            let count = read(ends[0], &buffer, buffer.count)
            text += String(decoding: buffer.prefix(max(0, count)), as: UTF8.self)
        }
        #expect(queue.flush(within: .seconds(60)))
        let numbers = text.split(whereSeparator: \.isWhitespace).compactMap { Int($0) }
        #expect(numbers == numbers.sorted() && numbers.count < 300)
        #expect(numbers.count + Int(queue.droppedLines) == 5_001)
    }
}
