public import Bytes
internal import Keyspace

/// A command of the `CommandSpec` table with its arguments, in Redis syntax.
public final class TypedCommand: KeyCommand {
    private static let argumentOverhead: Int = 8
    /// Each may address an element of the largest size.
    private static let boundedArgumentsMax: Int = 12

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

    public let traits: CommandTraits
    public var requirement: VersionRequirement? { spec.newerOption?(arguments) ?? (spec.name, spec.version) }

    public init(
        _ spec: CommandSpec, _ arguments: [[UInt8]], keyPrefixLength: Int = 0, seed: UInt64 = 0, time: UInt64 = 0
    ) {
        (self.spec, self.arguments, self.keyPrefixLength) = (spec, arguments, keyPrefixLength)
        (self.seed, self.time) = (seed, min(time, Limits.timeMax))
        traits = spec.readsIf?(arguments) == true ? spec.traits.union(.reads) : spec.traits
        argumentBytes = arguments.reduce(0) { $0 + $1.count + Self.argumentOverhead }
        accesses = if case .range(0, 0, _) = spec.keys { nil } else { spec.accesses(in: arguments) }
        key = (accesses == nil ? arguments.first : accesses?.first?.key) ?? []
    }

    convenience init(from reader: inout ByteReader) throws(CodingError) {
        guard let spec = CommandSpec.named(try reader.string()), case .run? = spec.handler else {
            throw CodingError("command name")
        }
        self.init(
            spec, try reader.blobs(), keyPrefixLength: Int(try reader.byte()), seed: try reader.varint(),
            time: try reader.varint())
    }

    public func encode(to writer: inout ByteWriter) {
        writer.tag(.typed)
        writer.string(spec.name)
        writer.blobs(arguments)
        writer.byte(UInt8(clamping: keyPrefixLength))
        writer.varint(seed)
        writer.varint(time)
    }

    /// The second argument of a pop is a count.
    public var hasBoundedCost: Bool {
        spec.flags.contains(.fast) && arguments.count <= (spec.pops == nil ? Self.boundedArgumentsMax : 1)
    }

    public var validationError: String? {
        guard spec.accepts(wordCount: arguments.count + spec.nameLength) else { return spec.arityError }
        if accesses?.count ?? 0 > Limits.transactionStepsMax {
            return "a command has at most \(Limits.transactionStepsMax) keys"
        }
        return arguments.first { $0.count > Limits.valueBytesMax }.map {
            KeyspaceError.valueTooLarge(bytes: $0.count).description
        }
    }

    public func execute(on rows: inout RowView) throws -> CommandResult {
        let call: Call = Call(self, exchange(&rows, with: rows.blank))
        defer { swap(&rows, &call.rows) }
        do {
            guard case .run(let run)? = spec.handler else { throw ReplyError.syntax }
            let reply = try run(call)
            try call.save()
            return CommandResult(reply)
        } catch let error as ReplyError {
            return CommandResult(.error(error.text))
        }
    }

    /// Throws the command's own syntax error if its arguments name no key, since it then cannot be routed.
    func checkNamesKey() throws {
        guard accesses?.isEmpty == true else { return }
        var rows: RowView = RowView(
            BufferedRows(over: nil, time: 0), version: 0, isBuffered: true, RequestBudget(isLogged: true))
        guard case .error(let text)? = try? execute(on: &rows).reply else { throw ReplyError.syntax }
        throw ReplyError(text)
    }

    func with(_ spec: CommandSpec, arguments: [[UInt8]]) -> TypedCommand {
        TypedCommand(spec, arguments, keyPrefixLength: keyPrefixLength, seed: seed, time: time)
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
