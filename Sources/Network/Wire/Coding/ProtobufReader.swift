internal import Bytes

/// The fields of one message, in the order in which they stand. Every read checks its bounds.
struct ProtobufReader {
    struct Field {
        var number: UInt64
        var type: ByteWriter.WireType
    }

    private let bytes: UnsafeRawBufferPointer
    private(set) var position = 0

    init(_ bytes: UnsafeRawBufferPointer) { self.bytes = bytes }

    private static let malformed = CodingError("message")
    private static let groupStart: UInt64 = 3
    private static let groupDepthMax: Int = 100

    /// The next field's tag; `nil` at the end.
    mutating func next() throws(CodingError) -> Field? {
        while position < bytes.count {
            let tag = try varint()
            guard tag & 7 == Self.groupStart else { return try Self.field(tag) }
            try skipGroup(tag, depth: 0)
        }
        return nil
    }

    private static func field(_ tag: UInt64) throws(CodingError) -> Field {
        guard let type = ByteWriter.WireType(rawValue: tag & 7), tag >> 3 > 0 else { throw malformed }
        return Field(number: tag >> 3, type: type)
    }

    /// No message has a proto2 group, so it is an unknown field. The tag that ends it is its own plus 1.
    private mutating func skipGroup(_ start: UInt64, depth: Int) throws(CodingError) {
        guard start >> 3 > 0, depth < Self.groupDepthMax else { throw Self.malformed }
        while case let tag = try varint(), tag != start + 1 {
            if tag & 7 == Self.groupStart { try skipGroup(tag, depth: depth + 1) } else { try skip(Self.field(tag)) }
        }
    }

    mutating func varint() throws(CodingError) -> UInt64 {
        var value: UInt64 = 0
        for shift in stride(from: UInt64(0), to: 70, by: 7) {
            guard position < bytes.count else { break }
            let byte = bytes[position]
            position += 1
            value |= UInt64(byte & 0x7F) << shift
            if byte < 0x80 { return value }
        }
        throw Self.malformed
    }

    mutating func fixed64() throws(CodingError) -> UInt64 {
        guard bytes.count - position >= 8 else { throw Self.malformed }
        defer { position += 8 }
        return UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: position, as: UInt64.self))
    }

    /// Bytes, text or a message, where they stand.
    mutating func blob() throws(CodingError) -> UnsafeRawBufferPointer {
        let count = try varint()
        guard count <= UInt64(bytes.count - position) else { throw Self.malformed }
        defer { position += Int(count) }
        return UnsafeRawBufferPointer(rebasing: bytes[position..<position + Int(count)])
    }

    mutating func skip(_ field: Field) throws(CodingError) {
        switch field.type {
        case .varint: _ = try varint()
        case .fixed64: _ = try fixed64()
        case .bytes: _ = try blob()
        case .fixed32:
            guard bytes.count - position >= 4 else { throw Self.malformed }
            position += 4
        }
    }
}
