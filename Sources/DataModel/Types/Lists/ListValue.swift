internal import Bytes

/// Rows: position (8 bytes, big-endian) -> element. The positions are consecutive from `head` on.
final class ListValue: Container {
    override class var type: ValueType { .list }

    private static let rewrittenBytesMax: Int = 32 << 20

    private var head: UInt64 = 1 << 63

    override func decodeFields(from reader: inout ByteReader) throws { head = try reader.fixed64() }
    override func encodeFields(to writer: inout ByteWriter) { writer.fixed64(head) }

    func suffix(_ index: Int) -> [UInt8] { bigEndianBytes(head &+ UInt64(index)) }

    /// Converts an index that may count from the end. Returns `nil` if it is out of range.
    func position(_ index: Int) -> Int? { (-count..<count).contains(index) ? (index + count) % count : nil }

    func element(at index: Int) throws -> [UInt8] {
        guard let element = try row(suffix(index)) else { throw CodingError("list with a missing element") }
        return element
    }

    func set(_ element: [UInt8], at index: Int) throws { try setRow(suffix(index), element) }

    func visit(_ range: Range<Int>, reverse: Bool = false, _ body: (_ index: Int, [UInt8]) throws -> Bool) throws {
        try visitRows(from: suffix(range.lowerBound), to: suffix(range.upperBound), reverse: reverse) {
            try body(Int(truncatingIfNeeded: $0.leadingNumber &- head), $1)
        }
    }

    func load(_ range: Range<Int>) throws -> [[UInt8]] {
        var found: [[UInt8]] = []
        try visit(range) { _, element in
            try elements.retain(element.count)
            found.append(element)
            return true
        }
        return found
    }

    /// Loads elements that will be written again. The write is charged for their memory.
    func loadToRewrite(_ range: Range<Int>) throws -> [[UInt8]] {
        let found = try load(range)
        for element in found { elements.budget.release(memory: element.count) }
        return found
    }

    func push(_ element: [UInt8], left: Bool) throws {
        if left { head &-= 1 }
        try set(element, at: left ? 0 : count)
        count += 1
    }

    func pop(_ wanted: Int, left: Bool) throws -> [[UInt8]] {
        try (0..<min(wanted, count)).map { _ in
            let element: [UInt8] = try element(at: left ? 0 : count - 1)
            try elements.retain(element.count)
            try drop(1, left: left)
            return element
        }
    }

    private func drop(_ dropped: Int, left: Bool) throws {
        for index in left ? 0..<dropped : count - dropped..<count { try setRow(suffix(index), nil) }
        if left { head &+= UInt64(dropped) }
        count -= dropped
    }

    /// Costs the smaller of the kept and the removed part.
    func trim(to range: Range<Int>) throws {
        guard count - range.count > max(2 * range.count, 64), let kept = try keptElements(range) else {
            try drop(count - range.upperBound, left: false)
            return try drop(range.lowerBound, left: true)
        }
        clear()
        for element in kept { try push(element, left: false) }
    }

    /// Returns `nil` if they are too large to rewrite.
    private func keptElements(_ range: Range<Int>) throws -> [[UInt8]]? {
        guard elements.budget.allowsBulk else { return try load(range) }
        var (kept, bytesLeft) = ([[UInt8]](), Self.rewrittenBytesMax)
        try visit(range) { _, element in
            kept.append(element)
            bytesLeft -= element.count + 2 * RequestBudget.rowOverhead
            return bytesLeft >= 0
        }
        return bytesLeft >= 0 ? kept : nil
    }

    /// Replaces a range, and shifts the shorter side of the list.
    func replace(_ range: Range<Int>, with replacement: [[UInt8]]) throws {
        let left: Bool = range.lowerBound < count - range.upperBound
        let shifted: [[UInt8]] = try loadToRewrite(left ? 0..<range.lowerBound : range.upperBound..<count)
        try drop(shifted.count + range.count, left: left)
        for element in left ? (shifted + replacement).reversed() : replacement + shifted {
            try push(element, left: left)
        }
    }
}
