internal import Bytes

/// Protocol Buffers by hand, for the few messages of which there are many
/// (https://protobuf.dev/programming-guides/encoding). As in proto3, a field with its default value is left out.
extension ByteWriter {
    enum WireType: UInt64 {
        case varint = 0
        case fixed64 = 1
        case bytes = 2
        case fixed32 = 5
    }

    private mutating func tag(_ field: UInt64, _ type: WireType) { varint(field << 3 | type.rawValue) }

    mutating func field(_ number: UInt64, _ value: UInt64) {
        guard value != 0 else { return }
        tag(number, .varint)
        varint(value)
    }

    mutating func field(_ number: UInt64, _ value: Bool) { field(number, value ? 1 : 0) }

    mutating func field(_ number: UInt64, fixed value: UInt64) {
        guard value != 0 else { return }
        tag(number, .fixed64)
        fixed64(value)
    }

    mutating func field(_ number: UInt64, _ value: [UInt8]) {
        if !value.isEmpty { optionalField(number, value) }
    }

    /// Of a field that knows whether it was set.
    mutating func optionalField(_ number: UInt64, _ value: [UInt8]) {
        tag(number, .bytes)
        blob(value)
    }

    mutating func optionalField(_ number: UInt64, _ value: UInt64) {
        tag(number, .varint)
        varint(value)
    }

    mutating func field(_ number: UInt64, _ value: String) {
        guard !value.isEmpty else { return }
        tag(number, .bytes)
        string(value)
    }

    /// A message in the message; also an empty one is there.
    /// - Parameter expected: about how long it becomes: if its length takes as many bytes as this, nothing is moved.
    mutating func field(_ number: UInt64, expecting expected: Int = 0, _ body: (inout ByteWriter) -> Void) {
        tag(number, .bytes)
        let (start, room) = (bytes.count, Self.width(of: expected))
        for _ in 0..<room { bytes.append(0) }
        body(&self)
        let length = bytes.count - start - room
        let width = Self.width(of: length)
        if width > room {
            bytes.insert(contentsOf: repeatElement(0, count: width - room), at: start)
        } else if width < room {
            bytes.removeSubrange(start..<start + room - width)
        }
        var rest = length
        for place in start..<start + width {
            bytes[place] = UInt8(truncatingIfNeeded: rest & 0x7F) | (place < start + width - 1 ? 0x80 : 0)
            rest >>= 7
        }
    }

    /// Bytes of a length.
    private static func width(of length: Int) -> Int {
        var (width, rest) = (1, length >> 7)
        while rest > 0 {
            width += 1
            rest >>= 7
        }
        return width
    }
}
