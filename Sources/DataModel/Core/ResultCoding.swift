public import Bytes
internal import Keyspace

/// What a transaction has answered, as its session's row keeps it.
extension CommandOutcome {
    public func encode(to writer: inout ByteWriter) {
        writer.byte(isCarriedOut ? 1 : 0)
        writer.varint(time)
        writer.varint(answers.count)
        for answer in answers {
            switch KeyAnswer(answer) {
            case .absent: writer.byte(0)
            case .value(let value, let end, let version):
                writer.byte(version == 0 ? 1 : 6)
                writer.blob(value)
                writer.optional(end) { $0.varint($1) }
                if version != 0 { writer.varint(version) }
            case .pairs(let pairs):
                writer.byte(7)
                writer.varint(pairs.count)
                for pair in pairs {
                    writer.blob(pair.key)
                    writer.blob(pair.value)
                }
            case .done(let isDone): writer.byte(isDone ? 3 : 2)
            case .length(let length):
                writer.byte(4)
                writer.varint(length)
            case .number(let number):
                writer.byte(5)
                writer.fixed64(UInt64(bitPattern: number))
            case .refused(let obstacle): writer.byte(obstacle.code)
            }
        }
    }

    public init(from reader: inout ByteReader) throws(CodingError) {
        let isCarriedOut = try reader.flag()
        let time = try reader.varint()
        var answers: [CommandResult] = []
        for _ in 0..<(try reader.count()) {
            let code = try reader.byte()
            switch code {
            case 0: answers.append(.absent)
            case 1, 6:
                let value = try reader.blob()
                let end = try reader.optional { (reader) throws(CodingError) in try reader.varint() }
                answers.append(.value(value, end: end, version: code == 6 ? try reader.varint() : 0))
            case 7:
                var pairs: [KvPair] = []
                for _ in 0..<(try reader.count()) {
                    pairs.append(KvPair(key: try reader.blob(), value: try reader.blob()))
                }
                answers.append(CommandResult(released: .pairs(pairs)))
            case 2: answers.append(.done(false))
            case 3: answers.append(.done(true))
            case 4: answers.append(.length(Int(clamping: try reader.varint())))
            case 5: answers.append(.number(Int64(bitPattern: try reader.fixed64())))
            default:
                guard let obstacle = KeyObstacle.allCases.first(where: { $0.code == code }) else {
                    throw CodingError("transaction's answer")
                }
                answers.append(.refused(obstacle))
            }
        }
        self.init(answers, time: time, isCarriedOut: isCarriedOut)
    }
}

extension KeyObstacle {
    var code: UInt8 {
        switch self {
        case .notANumber: 16
        case .overflow: 17
        case .tooLong: 18
        case .noSuchKey: 19
        }
    }
}

extension ByteReader {
    mutating func flag() throws(CodingError) -> Bool {
        switch try byte() {
        case 0: return false
        case 1: return true
        default: throw CodingError("transaction")
        }
    }
}

extension CommandOutcome {
    /// An upper bound on the encoded size without the results, including a tag.
    public static let encodedHeaderBytesMax: Int = 16
}

extension CommandResult {
    /// An upper bound on the encoded size.
    public var encodedBytesMax: Int {
        switch self {
        case .absent, .done, .refused: 1
        case .length, .number: 9
        case .value(let value, let expiry, let version) where value.count < 128:
            value.count + 4 + (64 - version.leadingZeroBitCount) / 7 + (expiry == nil ? 0 : 10)
        case .value, .pairs, .encodedReply, .wrongType: payloadBytes + 2
        }
    }
}
