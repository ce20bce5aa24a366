package import Bytes
package import Keyspace

/// A transaction as the log has it (docs/reference/formats.md).
extension KvTransaction {
    package func encode(to writer: inout ByteWriter) {
        let hasVersions: Bool = guards.contains { $0.absentSince > 0 }
        writer.byte((isAllOrNothing ? 1 : 0) | (hasVersions ? 2 : 0))
        writer.varint(guards.count)
        for expected in guards {
            writer.blob(expected.key)
            expected.condition.encode(to: &writer)
            if hasVersions { writer.varint(expected.absentSince) }
        }
        writer.varint(steps.count)
        for step in steps {
            writer.blob(step.key)
            step.action.encode(to: &writer)
        }
    }

    package init(from reader: inout ByteReader) throws(CodingError) {
        let flags: UInt8 = try reader.byte()
        guard flags <= 3 else { throw CodingError("transaction") }
        let (isAllOrNothing, hasVersions): (Bool, Bool) = (flags & 1 != 0, flags & 2 != 0)
        var guards: [KeyGuard] = []
        for _ in 0..<(try reader.count()) {
            guards.append(
                KeyGuard(
                    try reader.blob(), try KeyCondition(from: &reader),
                    absentSince: hasVersions ? try reader.varint() : 0))
        }
        var steps: [KeyStep] = []
        for _ in 0..<(try reader.count()) {
            steps.append(KeyStep(try reader.blob(), try KeyAction(from: &reader)))
        }
        self.init(steps, isAllOrNothing: isAllOrNothing, guards: guards)
    }

    /// Of one that gives a single key a value without an end, whatever it had, and keeps to the limits: where the two lie.
    static func replacement(
        from reader: inout ByteReader
    ) throws(CodingError) -> (key: Range<Int>, value: Range<Int>)? {
        _ = try reader.flag()
        guard try reader.count() == 0, try reader.count() == 1 else { return nil }
        let key = try reader.blobPlace()
        guard try reader.byte() == 1 else { return nil }
        let value = try reader.blobPlace()
        guard case .always = try KeyCondition(from: &reader), case .endless = try KeyLifetime(from: &reader),
            key.count <= Limits.keyBytesMax, value.count <= Limits.valueBytesMax
        else { return nil }
        return (key, value)
    }
}

/// What a transaction has answered, as its session's row keeps it.
extension KvOutcome {
    func encode(to writer: inout ByteWriter) {
        writer.byte(isCarriedOut ? 1 : 0)
        writer.varint(time)
        writer.varint(answers.count)
        for answer in answers {
            switch answer {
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

    init(from reader: inout ByteReader) throws(CodingError) {
        let isCarriedOut = try reader.flag()
        let time = try reader.varint()
        var answers: [KeyAnswer] = []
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
                answers.append(.pairs(pairs))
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
    fileprivate var code: UInt8 {
        switch self {
        case .notANumber: 16
        case .overflow: 17
        case .tooLong: 18
        case .noSuchKey: 19
        }
    }
}

extension ByteReader {
    fileprivate mutating func flag() throws(CodingError) -> Bool {
        switch try byte() {
        case 0: return false
        case 1: return true
        default: throw CodingError("transaction")
        }
    }
}

extension KeyAction {
    fileprivate func encode(to writer: inout ByteWriter) {
        switch self {
        case .read: writer.byte(0)
        case .set(let value, let condition, let lifetime):
            writer.byte(1)
            writer.blob(value)
            condition.encode(to: &writer)
            lifetime.encode(to: &writer)
        case .delete(let condition):
            writer.byte(2)
            condition.encode(to: &writer)
        case .append(let value):
            writer.byte(3)
            writer.blob(value)
        case .overwrite(let place, let value):
            writer.byte(4)
            writer.varint(UInt64(clamping: place))
            writer.blob(value)
        case .add(let number):
            writer.byte(5)
            writer.fixed64(UInt64(bitPattern: number))
        case .limit(let lifetime, let condition):
            writer.byte(6)
            lifetime.encode(to: &writer)
            writer.byte(condition.rawValue)
        case .rename(let other, let replaces):
            writer.byte(replaces ? 8 : 7)
            writer.blob(other)
        case .copy(let other, let replaces):
            writer.byte(replaces ? 10 : 9)
            writer.blob(other)
        case .addDecimal(let number):
            writer.byte(11)
            writer.blob(number)
        case .list(let start, let limit):
            writer.byte(12)
            writer.blob(start)
            writer.varint(limit)
        case .deleteAll(let limit):
            writer.byte(13)
            writer.varint(limit)
        case .check(let condition, let count):
            writer.byte(14)
            condition.encode(to: &writer)
            writer.varint(UInt64(clamping: count))
        case .deleteRange(let start, let end, let limit):
            writer.byte(15)
            writer.blob(start)
            writer.blob(end)
            writer.varint(limit)
        }
    }

    fileprivate init(from reader: inout ByteReader) throws(CodingError) {
        switch try reader.byte() {
        case 0: self = .read
        case 1:
            let value = try reader.blob()
            self = .set(value: value, if: try KeyCondition(from: &reader), try KeyLifetime(from: &reader))
        case 2: self = .delete(if: try KeyCondition(from: &reader))
        case 3: self = .append(try reader.blob())
        case 4: self = .overwrite(from: Int(clamping: try reader.varint()), try reader.blob())
        case 5: self = .add(Int64(bitPattern: try reader.fixed64()))
        case 6: self = .limit(try KeyLifetime(from: &reader), if: LifetimeCondition(rawValue: try reader.byte()))
        case 7: self = .rename(to: try reader.blob(), replaces: false)
        case 8: self = .rename(to: try reader.blob(), replaces: true)
        case 9: self = .copy(to: try reader.blob(), replaces: false)
        case 10: self = .copy(to: try reader.blob(), replaces: true)
        case 11: self = .addDecimal(try reader.blob())
        case 12: self = .list(from: try reader.blob(), limit: Int(clamping: try reader.varint()))
        case 13: self = .deleteAll(limit: Int(clamping: try reader.varint()))
        case 14: self = .check(try KeyCondition(from: &reader), orSkip: Int(clamping: try reader.varint()))
        case 15:
            self = .deleteRange(
                from: try reader.blob(), to: try reader.blob(), limit: Int(clamping: try reader.varint()))
        default: throw CodingError("transaction")
        }
    }
}

extension KeyCondition {
    fileprivate func encode(to writer: inout ByteWriter) {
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

    fileprivate init(from reader: inout ByteReader) throws(CodingError) {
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
    fileprivate func encode(to writer: inout ByteWriter) {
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

    fileprivate init(from reader: inout ByteReader) throws(CodingError) {
        switch try reader.byte() {
        case 0: self = .endless
        case 1: self = .kept
        case 2: self = .lasts(try reader.varint())
        case 3: self = .until(try reader.varint())
        default: throw CodingError("transaction")
        }
    }
}
