internal import Bytes
internal import Keyspace

/// As a session's row keeps it (docs/reference/formats.md).
extension KeyReply {
    /// With the number before it: each is a byte and at most one number of 10.
    static let encodedBytesMax = 21

    func encode(to writer: inout ByteWriter) {
        switch self {
        case .put: writer.byte(0)
        case .appended(let length):
            writer.byte(1)
            writer.varint(length)
        case .deleted(let existed): writer.byte(existed ? 3 : 2)
        case .compared(let succeeded): writer.byte(succeeded ? 5 : 4)
        }
    }

    init?(code: UInt8, from reader: inout ByteReader) throws(CodingError) {
        switch code {
        case 0: self = .put
        case 1: self = .appended(length: Int(clamping: try reader.varint()))
        case 2: self = .deleted(existed: false)
        case 3: self = .deleted(existed: true)
        case 4: self = .compared(succeeded: false)
        case 5: self = .compared(succeeded: true)
        default: return nil
        }
    }
}
