internal import Bytes

/// Milliseconds in the upper half, and a sequence number in the lower half.
struct StreamID: Comparable {
    static let zero: StreamID = StreamID(bits: 0)
    static let max: StreamID = StreamID(bits: .max)
    static let invalid: ReplyError = ReplyError("ERR Invalid stream ID specified as stream command argument")

    let bits: UInt128

    var time: UInt64 { UInt64(bits >> 64) }
    var sequence: UInt64 { UInt64(truncatingIfNeeded: bits) }
    var next: StreamID? { self == .max ? nil : StreamID(bits: bits + 1) }
    var bytes: [UInt8] { withUnsafeBytes(of: bits.bigEndian) { Array($0) } }
    var text: [UInt8] { Array("\(time)-\(sequence)".utf8) }
    var reply: Reply { .bytes(text) }

    static func < (left: StreamID, right: StreamID) -> Bool { left.bits < right.bits }

    func encode(to writer: inout ByteWriter) {
        writer.varint(time)
        writer.varint(sequence)
    }
}

extension StreamID {
    init(time: UInt64, sequence: UInt64) { bits = UInt128(time) << 64 | UInt128(sequence) }
    init(from reader: inout ByteReader) throws { self.init(time: try reader.varint(), sequence: try reader.varint()) }
    init(endOf key: ArraySlice<UInt8>) {
        self.init(time: key.suffix(16).leadingNumber, sequence: key.suffix(8).leadingNumber)
    }

    init(_ text: some Collection<UInt8>, defaultSequence: UInt64 = 0) throws {
        let parts: [UInt64?] = text.excerpt.split(separator: "-", omittingEmptySubsequences: false).map { UInt64($0) }
        guard text.count < 128, parts.count <= 2, let time = parts[0],
            let sequence = parts.count == 2 ? parts[1] : defaultSequence
        else { throw Self.invalid }
        self.init(time: time, sequence: sequence)
    }

    /// Parses an end of a range, which may be `-`, `+` or exclusive, into an inclusive one.
    init(bound text: [UInt8], isUpper: Bool) throws {
        if text.isKeyword("-") || text.isKeyword("+") {
            self = text.isKeyword("-") ? .zero : .max
            return
        }
        let isExclusive: Bool = text.first == UInt8(ascii: "(")
        try self.init(text.dropFirst(isExclusive ? 1 : 0), defaultSequence: isUpper ? .max : 0)
        guard isExclusive else { return }
        guard self != (isUpper ? .zero : .max) else {
            throw ReplyError("ERR invalid \(isUpper ? "end" : "start") ID for the interval")
        }
        self = StreamID(bits: isUpper ? bits - 1 : bits + 1)
    }
}
