public import Bytes
internal import Keyspace

/// A Lua script on its way to the leader, which runs it and logs `ScriptEffects` in its place.
public final class ScriptCall: KeyCommand {
    public static let sourceBytesMax: Int = 1 << 20

    public let source: [UInt8]
    /// As the client named them, without `keyPrefix`.
    public let keys: [[UInt8]]
    public let arguments: [[UInt8]]
    /// The prefix of a standalone database, or empty.
    public let keyPrefix: [UInt8]
    public let isReadOnly: Bool
    public let key: [UInt8]
    /// Permissions are checked for each command that the script issues.
    public let accesses: [KeyAccess]?

    /// Without a slot, the script runs on the node that received it and cannot access keys.
    public var hasSlot: Bool { !keys.isEmpty || !keyPrefix.isEmpty }
    package var storedKeys: [[UInt8]] { keys.map { keyPrefix + $0 } }
    public var traits: CommandTraits { [.script, .typed, .logged, .returnsValues, isReadOnly ? [] : .consumes] }
    public var requirement: VersionRequirement? { ClusterFeature.scripts.requirement }
    public var argumentBytes: Int { [keys, arguments].joined().reduce(source.count) { $0 + $1.count + 8 } }
    public var validationError: String? { Self.sizeError(of: source) }

    static func sizeError(of source: [UInt8]) -> String? {
        source.count > sourceBytesMax
            ? "the script has \(source.count) bytes; the limit is \(sourceBytesMax); pass its data as arguments" : nil
    }

    public init(source: [UInt8], keys: [[UInt8]], arguments: [[UInt8]], keyPrefix: [UInt8], isReadOnly: Bool) {
        (self.source, self.keys, self.arguments, self.keyPrefix, self.isReadOnly) = (
            source, keys, arguments, keyPrefix, isReadOnly
        )
        key = keyPrefix.isEmpty ? keys.first ?? [0] : keyPrefix
        accesses = keyPrefix.isEmpty ? keys.map { KeyAccess(key: $0, reads: false, writes: false) } : []
    }

    convenience init(from reader: inout ByteReader) throws(CodingError) {
        self.init(
            source: try reader.blob(), keys: try reader.blobs(), arguments: try reader.blobs(),
            keyPrefix: try reader.blob(),
            isReadOnly: try reader.flag())
    }

    public func encode(to writer: inout ByteWriter) {
        writer.tag(.scriptCall)
        writer.blob(source)
        writer.blobs(keys)
        writer.blobs(arguments)
        writer.blob(keyPrefix)
        writer.byte(isReadOnly ? 1 : 0)
    }

    public func execute(on rows: inout RowView) throws -> CommandResult {
        throw CommandRefusal(message: "replicas do not run scripts; the leader must log a script's effects")
    }
}
