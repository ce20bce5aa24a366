public import Bytes
internal import Keyspace

/// The log encoding (docs/reference/formats.md).
extension Transaction {
    public func encode(to writer: inout ByteWriter) {
        let hasVersions: Bool = guards.contains { $0.absentSince > 0 }
        writer.byte((isAllOrNothing ? 1 : 0) | (hasVersions ? 2 : 0) | (isStrict ? 4 : 0))
        writer.varint(guards.count)
        for precondition in guards {
            writer.blob(precondition.key)
            precondition.condition.encode(to: &writer)
            if hasVersions { writer.varint(precondition.absentSince) }
        }
        writer.varint(commands.count)
        for command in commands {
            writer.blob(command.key)
            command.encode(to: &writer)
        }
    }

    /// - Parameter stepsMax: bounds the memory that untrusted input can allocate.
    public convenience init(from reader: inout ByteReader, stepsMax: Int = .max) throws(CodingError) {
        let flags: UInt8 = try reader.byte()
        let guardCount: Int = try reader.count()
        guard flags <= 7, guardCount <= stepsMax else { throw CodingError("transaction") }
        var guards: [KeyGuard] = []
        for _ in 0..<guardCount {
            guards.append(
                KeyGuard(
                    try reader.blob(), try KeyCondition(from: &reader),
                    absentSince: flags & 2 != 0 ? try reader.varint() : 0))
        }
        let commandCount: Int = try reader.count()
        guard commandCount <= stepsMax - guardCount else { throw CodingError("transaction") }
        var commands: [any KeyCommand] = []
        for _ in 0..<commandCount { commands.append(try reader.command()) }
        self.init(
            commands, form: .transaction, isAllOrNothing: flags & 1 != 0, guards: guards, isStrict: flags & 4 != 0)
    }

    /// Of one that gives a single key a value without an end, whatever it had, and keeps to the limits: where the two lie.
    public static func replacement(
        from reader: inout ByteReader
    ) throws(CodingError) -> (key: Range<Int>, value: Range<Int>)? {
        guard try reader.byte() & ~5 == 0, try reader.count() == 0, try reader.count() == 1 else { return nil }
        let key = try reader.blobPlace()
        guard try reader.byte() == LogTag.set.rawValue else { return nil }
        let value = try reader.blobPlace()
        guard case .always = try KeyCondition(from: &reader), case .endless = try KeyLifetime(from: &reader),
            key.count <= Limits.keyBytesMax, value.count <= Limits.valueBytesMax
        else { return nil }
        return (key, value)
    }
}
