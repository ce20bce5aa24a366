internal import Bytes
internal import Keyspace
public import RaftLog

/// What a user's key has, and what becomes of it.
public struct KeyRecord: Sendable, Equatable {
    public var value: [UInt8]
    /// From then on the key is absent, by its shard's time; `nil`: it doesn't end.
    public var end: Milliseconds?
    /// `KeyAnswer.value` says what it is; 0: it has none.
    public var version: UInt64

    public init(value: [UInt8], end: Milliseconds? = nil, version: UInt64 = 0) {
        self.value = value
        self.end = end
        self.version = version
    }

    public init(row: [UInt8]) {
        self.init(
            value: ShardRows.value(ofRecord: row), end: ShardRows.end(ofRecord: row),
            version: row.withUnsafeBytes { ShardRows.version(ofRecord: $0) })
    }

    var answer: KeyAnswer { .value(value, end: end, version: version) }
}

extension KeyAction {
    /// Takes the step on what a key has. Those that concern a second key are `TransactionRun`'s.
    ///
    /// - Parameters:
    ///   - record: `nil`: the key is absent, before or afterwards.
    ///   - now: the shard's time.
    ///   - version: of what is written.
    func take(on record: inout KeyRecord?, now: Milliseconds, version: UInt64) -> KeyAnswer {
        let answer = change(&record, now: now)
        if writes, answer.cameAbout { record?.version = version }
        guard case .addDecimal = self, let record, answer.cameAbout else { return answer }
        return record.answer
    }

    /// False: the key is as before, whatever is answered.
    var writes: Bool {
        switch self {
        case .read, .list, .check: false
        case .overwrite(_, let bytes): !bytes.isEmpty
        default: true
        }
    }

    private func change(_ record: inout KeyRecord?, now: Milliseconds) -> KeyAnswer {
        switch self {
        case .read: return record?.answer ?? .absent
        case .set(let value, let condition, let lifetime):
            guard condition.holds(of: record) else { return .done(false) }
            guard value.count <= Limits.valueBytesMax else { return .refused(.tooLong) }
            record = KeyRecord(value: value, end: lifetime.end(now: now, before: record?.end)).unlessOver(at: now)
            return .done(true)
        case .delete(let condition):
            guard record != nil, condition.holds(of: record) else { return .done(false) }
            record = nil
            return .done(true)
        case .append(let bytes): return Self.change(&record, from: record?.value.count ?? 0, bytes)
        case .overwrite(let place, let bytes):
            guard !bytes.isEmpty else { return .length(record?.value.count ?? 0) }
            return Self.change(&record, from: place, bytes)
        case .add(let number):
            guard let before = record.map({ Self.number($0.value) }) ?? 0 else { return .refused(.notANumber) }
            let (sum, overflows) = before.addingReportingOverflow(number)
            guard !overflows else { return .refused(.overflow) }
            record = KeyRecord(value: Array("\(sum)".utf8), end: record?.end)
            return .number(sum)
        case .limit(let lifetime, let condition):
            guard let present = record else { return .done(false) }
            let end = lifetime.end(now: now, before: present.end)
            guard condition.allows(end, after: present.end) else { return .done(false) }
            record = KeyRecord(value: present.value, end: end).unlessOver(at: now)
            return .done(true)
        case .addDecimal(let text):
            let before = record.map { DecimalNumber($0.value) } ?? DecimalNumber([0x30])
            guard let before, let number = DecimalNumber(text) else { return .refused(.notANumber) }
            guard let sum = before.adding(number) else { return .refused(.overflow) }
            record = KeyRecord(value: sum.text, end: record?.end)
            return .done(true)
        case .check(let condition, _): return .done(condition.holds(of: record))
        case .rename, .copy, .list, .deleteAll, .deleteRange: return .refused(.noSuchKey)
        }
    }

    private static func change(_ record: inout KeyRecord?, from place: Int, _ bytes: [UInt8]) -> KeyAnswer {
        guard place >= 0, place <= Limits.valueBytesMax - bytes.count else { return .refused(.tooLong) }
        var changed = record ?? KeyRecord(value: [])
        record = nil
        let (missing, end) = (place - changed.value.count, place + bytes.count)
        if missing > 0 { changed.value += repeatElement(0, count: missing) }
        changed.value.replaceSubrange(place..<min(end, changed.value.count), with: bytes)
        let length = changed.value.count
        record = changed
        return .length(length)
    }

    /// As Redis reads one: no plus sign, no zero before other digits, no spaces.
    static func number(_ text: [UInt8]) -> Int64? {
        let digits = text.first == UInt8(ascii: "-") ? text.dropFirst() : text[...]
        guard let first = digits.first, digits.count <= 19, digits.allSatisfy({ (0x30...0x39).contains($0) }),
            first != 0x30 || text.count == 1
        else { return nil }
        return Int64(String(decoding: text, as: UTF8.self))
    }
}

extension KeyRecord {
    fileprivate func unlessOver(at now: Milliseconds) -> KeyRecord? { end.map { $0 <= now } == true ? nil : self }
}

extension KeyCondition {
    func holds(of record: KeyRecord?) -> Bool {
        switch self {
        case .always: true
        case .absent: record == nil
        case .present: record != nil
        case .equal(let value): record?.value == value
        case .unchanged(let value, let end): record.map { $0.value == value && $0.end == end } ?? false
        case .version(let version): record?.version == version
        }
    }
}

extension KeyLifetime {
    fileprivate func end(now: Milliseconds, before: Milliseconds?) -> Milliseconds? {
        switch self {
        case .endless: nil
        case .kept: before
        case .lasts(let time): now.addingClamped(time)
        case .until(let end): end
        }
    }
}

extension LifetimeCondition {
    fileprivate func allows(_ end: Milliseconds?, after before: Milliseconds?) -> Bool {
        // What doesn't end is as if it ended after everything else.
        let isLater = end.map { end in before.map { end > $0 } ?? false } ?? (before != nil)
        let isEarlier = before.map { before in end.map { $0 < before } ?? false } ?? (end != nil)
        return
            !(contains(.isEndless) && before != nil || contains(.hasEnd) && before == nil
            || contains(.grows) && !isLater || contains(.shrinks) && !isEarlier)
    }
}
