internal import Bytes
internal import Keyspace

extension KeyCondition {
    func encode(to writer: inout ByteWriter) {
        switch self {
        case .always: writer.byte(0)
        case .absent: writer.byte(1)
        case .present: writer.byte(2)
        case .equal(let value):
            writer.byte(3)
            writer.blob(value)
        case .unchanged(let value, let end):
            writer.byte(4)
            writer.blob(value)
            writer.optional(end) { $0.varint($1) }
        case .version(let version):
            writer.byte(5)
            writer.varint(version)
        }
    }

    init(from reader: inout ByteReader) throws(CodingError) {
        switch try reader.byte() {
        case 0: self = .always
        case 1: self = .absent
        case 2: self = .present
        case 3: self = .equal(try reader.blob())
        case 4:
            let value = try reader.blob()
            self = .unchanged(value, end: try reader.optional { (reader) throws(CodingError) in try reader.varint() })
        case 5: self = .version(try reader.varint())
        default: throw CodingError("transaction")
        }
    }
}

extension KeyLifetime {
    func encode(to writer: inout ByteWriter) {
        switch self {
        case .endless: writer.byte(0)
        case .kept: writer.byte(1)
        case .lasts(let time):
            writer.byte(2)
            writer.varint(time)
        case .until(let end):
            writer.byte(3)
            writer.varint(end)
        }
    }

    init(from reader: inout ByteReader) throws(CodingError) {
        switch try reader.byte() {
        case 0: self = .endless
        case 1: self = .kept
        case 2: self = .lasts(try reader.varint())
        case 3: self = .until(try reader.varint())
        default: throw CodingError("transaction")
        }
    }
}

extension KeyCondition {
    var operandBytes: Int {
        switch self {
        case .equal(let value), .unchanged(let value, _): value.count
        case .always, .absent, .present, .version: 0
        }
    }
}
