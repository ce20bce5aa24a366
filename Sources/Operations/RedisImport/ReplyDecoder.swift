package import FlotillaDataModel

/// Decodes the RESP2 replies to one pipeline, in bounded memory.
///
/// Redis pages by elements, so the size of a reply is unknown in advance. A reply that exceeds the remaining budget is
/// skipped, and the caller can ask again for less.
package struct ReplyDecoder {
    /// The memory of a value, without its bytes.
    static let valueOverhead: Int = 64
    private static let lineBytesMax: Int = 64 << 10
    private static let depthMax: Int = 16

    private enum State { case header, string(missing: Int), stringEnd }

    /// `nil` for a skipped reply.
    package private(set) var replies: [Reply?] = []
    private let expected: Int
    private var budget: Int
    /// The size of the current reply, or `nil` while it is being skipped.
    private var cost: Int? = 0
    private var state: State = .header
    private var line: [UInt8] = []
    private var string: [UInt8] = []
    private var arrays: [(missing: Int, items: [Reply])] = []

    package init(expecting count: Int, bytesMax: Int) { (expected, budget) = (count, bytesMax) }

    package var isComplete: Bool { replies.count == expected }

    package mutating func consume(_ bytes: UnsafeRawBufferPointer) throws(RedisSourceError) {
        var offset = 0
        while offset < bytes.count {
            guard !isComplete, line.count < Self.lineBytesMax else { throw .malformed }
            if case .string(let missing) = state {
                let part = UnsafeRawBufferPointer(rebasing: bytes[offset...].prefix(missing))
                if cost != nil { string += part }
                offset += part.count
                state = part.count == missing ? .stringEnd : .string(missing: missing - part.count)
            } else {
                if bytes[offset] == UInt8(ascii: "\n") { try endLine() } else { line.append(bytes[offset]) }
                offset += 1
            }
        }
    }

    private mutating func endLine() throws(RedisSourceError) {
        defer { line.removeAll(keepingCapacity: true) }
        guard line.popLast() == UInt8(ascii: "\r") else { throw .malformed }
        if case .stringEnd = state {
            guard line.isEmpty else { throw .malformed }
            state = .header
            return finish(.bytes(exchange(&string, with: [])))
        }
        charge(Self.valueOverhead + line.count)
        let text = String(decoding: line.dropFirst(), as: UTF8.self)
        switch (Unicode.Scalar(line.first ?? 0), Int(text)) {
        case ("+", _): finish(.status(text))
        case ("-", _): finish(.error(text))
        case (":", let number?): finish(.integer(number))
        case ("$", -1), ("*", -1): finish(.null)
        case ("*", 0): finish(.array([]))
        case ("*", let count?) where count > 0 && arrays.count < Self.depthMax: arrays.append((count, []))
        case ("$", let count?) where count >= 0:
            charge(count)
            if cost != nil { string.reserveCapacity(count) }
            state = .string(missing: count)
        default: throw .malformed
        }
    }

    private mutating func charge(_ bytes: Int) { cost = cost.flatMap { bytes <= budget - $0 ? $0 + bytes : nil } }

    private mutating func finish(_ value: Reply) {
        guard let last = arrays.indices.last else {
            replies.append(cost == nil ? nil : value)
            (budget, cost) = (budget - (cost ?? 0), 0)
            return
        }
        if cost != nil { arrays[last].items.append(value) }
        arrays[last].missing -= 1
        if arrays[last].missing == 0 { finish(.array(arrays.removeLast().items)) }
    }
}
