internal import Keyspace

/// Bit commands on strings. Bit 0 is the most significant bit of the first byte.
enum BitCommands {
    static let all: [CommandSpec] = [
        CommandSpec("getbit", 3, .v3, .read, "Returns a bit.") { call in
            let (key, offset): ([UInt8], Int) = (try call.next(), try BitField.offset(try call.next()))
            return .flag(try string(key, call)?.value[bit: offset] ?? false)
        },
        CommandSpec("setbit", 4, .v3, .update, "Sets a bit and returns its old value.", setBit),
        CommandSpec("bitcount", -2, .v3, .read, "Counts the set bits.", count),
        CommandSpec("bitpos", -3, .v3, .read, "Finds the first set or clear bit.", position),
        CommandSpec(
            "bitop", -4, .v3, .store, keys: .range(first: 1, last: -1), "Combines strings bit by bit.", combine),
        CommandSpec("bitfield", -2, .v3, .update, "Reads and writes integer fields of a string.", fields),
        CommandSpec("bitfield_ro", -2, .v3, .read, "Reads integer fields of a string.", fields),
    ]

    private static func string(_ key: [UInt8], _ call: Call) throws -> KeyRecord? {
        guard let record = try call.record(key) else { return nil }
        guard record.type == .string else { throw ReplyError.wrongType }
        // Bit operations cost far less per byte than reading rows.
        try call.rows.elements.charge(record.value.count / 16)
        return record
    }

    /// Extends a string to `bits` and changes it in place.
    private static func modify(_ key: [UInt8], bits: Int, _ call: Call, _ body: (inout [UInt8]) -> Void) throws {
        guard try call.record(key)?.type ?? .string == .string else { throw ReplyError.wrongType }
        guard bits <= 8 * Limits.valueBytesMax else {
            throw ReplyError("ERR bit offset is out of range; a value has at most \(Limits.valueBytesMax) bytes")
        }
        let old = try call.rows.events == nil ? nil : call.rows.record(key)?.value
        _ = try call.rows.update(key, event: nil) { record in
            var changed: KeyRecord = record.take() ?? KeyRecord(value: [])
            changed.value += repeatElement(0, count: max(0, (bits + 7) / 8 - changed.value.count))
            body(&changed.value)
            record = changed
            return .done(true)
        }
        if call.rows.events != nil, try call.rows.record(key)?.value != old { call.rows.notify("setbit", .string, key) }
    }

    private static func setBit(_ call: Call) throws -> Reply {
        let (key, offset): ([UInt8], Int) = (try call.next(), try BitField.offset(try call.next()))
        guard var bit = try? call.choose("1", or: "0") else {
            throw ReplyError("ERR bit is not an integer or out of range")
        }
        try modify(key, bits: offset + 1, call) { swap(&$0[bit: offset], &bit) }
        return .flag(bit)
    }

    /// Parses `[start [end [BYTE|BIT]]]` into a range of bits.
    private static func range(_ call: Call, bytes: Int, rejectsInverted: Bool) throws -> Range<Int> {
        let start: Int = call.remaining > 0 ? try call.integer() : 0
        let end: Int = call.remaining > 0 ? try call.integer() : -1
        if rejectsInverted, start < 0, start > end { return 0..<0 }
        let unit: Int = try call.remaining == 0 || call.choose("BYTE", or: "BIT") ? 8 : 1
        try call.finish()
        let total: Int = bytes * 8 / unit
        let range: Range<Int> = indexRange(start, max(end, -total), count: total)
        return range.lowerBound * unit..<range.upperBound * unit
    }

    /// Visits a range of bits in big-endian words, each with its first bit's offset and the mask of its bits in the range.
    @inline(__always)
    private static func visit(
        _ bits: Range<Int>, of value: [UInt8], _ body: (_ offset: Int, _ word: UInt64, _ mask: UInt64) -> Bool
    ) {
        value.withUnsafeBytes { bytes in
            var offset = bits.lowerBound / 8 * 8
            while offset < bits.upperBound {
                if offset >= bits.lowerBound, offset + 64 <= bits.upperBound {
                    let word = bytes.loadUnaligned(fromByteOffset: offset / 8, as: UInt64.self)
                    guard body(offset, word.bigEndian, .max) else { return }
                    offset += 64
                } else {
                    let head: UInt8 = 0xff &>> UInt8(max(0, bits.lowerBound - offset))
                    let tail: UInt8 = 0xff &<< UInt8(max(0, offset + 8 - bits.upperBound))
                    guard body(offset, UInt64(bytes[offset / 8]) << 56, UInt64(head & tail) << 56) else { return }
                    offset += 8
                }
            }
        }
    }

    private static func count(_ call: Call) throws -> Reply {
        guard let value = try string(try call.next(), call)?.value else { return .integer(0) }
        guard call.remaining != 1 else { throw ReplyError.syntax }
        var count: Int = 0
        visit(try range(call, bytes: value.count, rejectsInverted: true), of: value) { _, word, mask in
            count += (word & mask).nonzeroBitCount
            return true
        }
        return .integer(count)
    }

    private static func position(_ call: Call) throws -> Reply {
        let (key, bit): ([UInt8], Int) = (try call.next(), try call.integer())
        guard bit == 0 || bit == 1 else { throw ReplyError("ERR The bit argument must be 1 or 0.") }
        guard let value = try string(key, call)?.value else { return .integer(-bit) }
        let hasEnd: Bool = call.remaining > 1
        let bits: Range<Int> = try range(call, bytes: value.count, rejectsInverted: false)
        // Without an end, the string counts as padded with zeros.
        var found: Int = bit == 0 && !hasEnd && !bits.isEmpty ? bits.upperBound : -1
        visit(bits, of: value) { offset, word, mask in
            let matches = (bit == 1 ? word : ~word) & mask
            if matches != 0 { found = offset + matches.leadingZeroBitCount }
            return matches == 0
        }
        return .integer(found)
    }

    private static func combine(_ call: Call) throws -> Reply {
        enum Operation { case and, or, xor, not }
        let operation: Operation =
            call.accept("AND") ? .and : call.accept("OR") ? .or : try call.choose("XOR", or: "NOT") ? .xor : .not
        let key: [UInt8] = try call.next()
        guard operation != .not || call.remaining == 1 else {
            throw ReplyError("ERR BITOP NOT must be called with a single source key.")
        }
        let inputs: [[UInt8]] = try call.rest().map { try string($0, call)?.value ?? [] }
        let length: Int = inputs.map { $0.count }.max() ?? 0
        try call.rows.elements.charge(length * inputs.count / 8)
        call.rows.budget.recordBytes += length
        var result: [UInt8] = Array(repeating: operation == .and || operation == .not ? 0xff : 0, count: length)
        for input in inputs {
            switch operation {
            case .and: for index in 0..<length { result[index] &= index < input.count ? input[index] : 0 }
            case .or: for index in input.indices { result[index] |= input[index] }
            case .xor, .not: for index in input.indices { result[index] ^= input[index] }
            }
        }
        let existed = try call.rows.record(key) != nil
        try call.rows.store(length == 0 ? nil : KeyRecord(value: result), at: key)
        if length > 0 {
            if !existed { call.rows.notify("new", .newKey, key) }
            call.rows.notify("set", .string, key)
        } else if existed {
            call.rows.notify("del", .generic, key)
        }
        return .integer(length)
    }

    private static func fields(_ call: Call) throws -> Reply {
        let key: [UInt8] = try call.next()
        var (fields, overflow): ([BitField], BitField.Overflow) = ([], .wrap)
        while call.remaining > 0 {
            guard call.remaining > 1, call.accept("OVERFLOW") else {
                fields.append(try BitField(call, overflow))
                continue
            }
            guard
                let mode: BitField.Overflow = call.accept("WRAP")
                    ? .wrap : call.accept("SAT") ? .saturate : call.accept("FAIL") ? .fail : nil
            else { throw ReplyError("ERR Invalid OVERFLOW type specified") }
            overflow = mode
        }
        guard let end = fields.filter({ $0.action != .get }).map({ $0.bits.upperBound }).max() else {
            var value: [UInt8] = try string(key, call)?.value ?? []
            return .array(fields.map { $0.apply(to: &value) })
        }
        guard call.spec.effect != .read else {
            throw ReplyError("ERR BITFIELD_RO only supports the GET subcommand")
        }
        var replies: [Reply] = []
        try modify(key, bits: end, call) { value in replies = fields.map { $0.apply(to: &value) } }
        return .array(replies)
    }
}

/// One operation of `BITFIELD`.
private struct BitField {
    enum Action { case get, set, increment }
    enum Overflow { case wrap, saturate, fail }

    let action: Action
    let bits: Range<Int>
    private let isSigned: Bool
    private let operand: Int
    private let overflow: Overflow

    static func offset(_ text: [UInt8], scale: Int = 1) throws -> Int {
        guard let number = Int64(decimal: text), number >= 0, number < (1 << 32) / Int64(scale) else {
            throw ReplyError("ERR bit offset is not an integer or out of range")
        }
        return Int(number) * scale
    }

    init(_ call: Call, _ overflow: Overflow) throws {
        self.overflow = overflow
        action = call.accept("GET") ? .get : try call.choose("SET", or: "INCRBY") ? .set : .increment
        let (type, position): ([UInt8], [UInt8]) = (try call.next(), try call.next())
        let isSigned: Bool = type.first == UInt8(ascii: "i")
        guard isSigned || type.first == UInt8(ascii: "u"),
            let width = Int64(decimal: Array(type.dropFirst())).map({ Int($0) }),
            (1...(isSigned ? 64 : 63)).contains(width)
        else { throw ReplyError("ERR Invalid bitfield type. Use i1 to i64, or u1 to u63.") }
        let start: Int =
            position.first == UInt8(ascii: "#")
            ? try Self.offset(Array(position.dropFirst()), scale: width) : try Self.offset(position)
        (self.isSigned, bits) = (isSigned, start..<start + width)
        operand = action == .get ? 0 : try call.integer()
    }

    func apply(to value: inout [UInt8]) -> Reply {
        let span: Int128 = 1 << bits.count
        let lowest: Int128 = isSigned ? -span / 2 : 0
        func wrapped(_ number: Int128) -> Int128 { ((number - lowest) & (span - 1)) + lowest }
        let old: Int128 = wrapped(bits.reduce(0) { (sum: Int128, bit: Int) in sum << 1 | (value[bit: bit] ? 1 : 0) })
        guard action != .get else { return .integer(Int(old)) }
        var new: Int128 =
            action == .increment
            ? old + Int128(operand) : isSigned ? Int128(operand) : Int128(UInt(bitPattern: operand))
        if new != wrapped(new) {
            guard overflow != .fail else { return .null }
            new = overflow == .wrap ? wrapped(new) : min(max(new, lowest), lowest + span - 1)
        }
        for (shift, bit) in bits.reversed().enumerated() { value[bit: bit] = (new >> shift) & 1 == 1 }
        return .integer(Int(action == .set ? old : new))
    }
}

extension [UInt8] {
    fileprivate subscript(bit bit: Int) -> Bool {
        get { bit / 8 < count && self[bit / 8] & (0x80 >> UInt8(bit % 8)) != 0 }
        set { if newValue != self[bit: bit] { self[bit / 8] ^= 0x80 >> UInt8(bit % 8) } }
    }
}
