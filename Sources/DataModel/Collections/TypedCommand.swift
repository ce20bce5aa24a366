public import Bytes
public import Keyspace

/// A command of the `CommandSpec` table with its arguments, in Redis syntax.
public final class TypedCommand: KeyCommand {
    static let tags: [UInt8] = [33]
    private static let argumentOverhead: Int = 8

    public let spec: CommandSpec
    /// Without the command's name.
    public let arguments: [[UInt8]]
    /// Empty if the arguments are too malformed to name a key.
    public let key: [UInt8]
    public let accesses: [KeyAccess]?
    public let argumentBytes: Int
    /// The length of the database prefix, which error messages omit.
    let keyPrefixLength: Int
    let seed: UInt64
    /// The time at which a script issued the command, in Unix milliseconds. 0 means the time of the log entry.
    let time: UInt64

    public var traits: CommandTraits { spec.traits }

    public init(
        _ spec: CommandSpec, _ arguments: [[UInt8]], keyPrefixLength: Int = 0, seed: UInt64 = 0, time: UInt64 = 0
    ) {
        (self.spec, self.arguments, self.keyPrefixLength) = (spec, arguments, keyPrefixLength)
        (self.seed, self.time) = (seed, min(time, Limits.timeMax))
        argumentBytes = arguments.reduce(0) { $0 + $1.count + Self.argumentOverhead }
        if case .range(0, 0) = spec.keys {
            (key, accesses) = (arguments.first ?? [], nil)
            return
        }
        let keys: [[UInt8]] = spec.keys.positions(in: arguments).map { arguments[$0] }
        key = keys.first ?? []
        accesses = keys.enumerated().map { index, key in
            guard spec.effect == .store else {
                return KeyAccess(key: key, reads: spec.traits.contains(.reads), writes: spec.traits.contains(.writes))
            }
            let isDestination: Bool = index == 0 && keys.count > 1
            return KeyAccess(key: key, reads: !isDestination, writes: isDestination)
        }
    }

    public func encode(to writer: inout ByteWriter) {
        writer.byte(Self.tags[0])
        writer.string(spec.name)
        writer.blobs(arguments)
        writer.byte(UInt8(clamping: keyPrefixLength))
        writer.varint(seed)
        writer.varint(time)
    }

    public var validationError: String? {
        let count: Int = arguments.count + spec.nameLength
        guard spec.arity < 0 ? count >= -spec.arity : count == spec.arity else {
            return "wrong number of arguments for '\(spec.name)' command"
        }
        if accesses?.count ?? 0 > Limits.transactionStepsMax {
            return "a command has at most \(Limits.transactionStepsMax) keys"
        }
        return arguments.first { $0.count > Limits.valueBytesMax }.map {
            KeyspaceError.valueTooLarge(bytes: $0.count).description
        }
    }

    public func execute(on rows: inout RowView) throws -> KeyAnswer {
        let call: Call = Call(self, exchange(&rows, with: rows.blank))
        defer { swap(&rows, &call.rows) }
        do {
            let reply: Reply = try spec.run(call)
            try call.save()
            return KeyAnswer(reply)
        } catch let error as ReplyError {
            return KeyAnswer(.error(error.text))
        }
    }

    /// The error reply of a command whose arguments name no key, so that it cannot be routed.
    public var syntaxError: Reply? {
        guard accesses?.isEmpty == true else { return nil }
        var rows: RowView = RowView(BufferedRows(over: nil, time: 0), version: 0, isBuffered: true, isLogged: true)
        guard case .error(let text)? = try? execute(on: &rows).reply else { return .error(ReplyError.syntax.text) }
        return .error(text)
    }

    func with(arguments: [[UInt8]], time: UInt64) -> TypedCommand {
        TypedCommand(spec, arguments, keyPrefixLength: keyPrefixLength, seed: seed, time: time)
    }
}

extension ByteWriter {
    mutating func blobs(_ blobs: [[UInt8]]) {
        varint(blobs.count)
        for bytes in blobs { blob(bytes) }
    }
}

extension ByteReader {
    mutating func blobs() throws(CodingError) -> [[UInt8]] {
        let count: Int = try count()
        guard count <= Limits.transactionPayloadMax / 8 else { throw CodingError("argument list") }
        var blobs: [[UInt8]] = []
        blobs.reserveCapacity(count)
        for _ in 0..<count { blobs.append(try blob()) }
        return blobs
    }
}
