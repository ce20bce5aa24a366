public import Bytes
public import Keyspace

/// One operation on keys. To add a command, define it in its data type's file and list it in `CommandTable`.
///
/// Execution must be deterministic. A released command never changes its encoding or its effect.
public protocol KeyCommand: Sendable {
    /// The key, or the common prefix of all keys if `traits` has `prefix`.
    var key: [UInt8] { get }
    /// A second key that the command writes.
    var destination: [UInt8]? { get }
    var traits: CommandTraits { get }
    /// The size of the variable-length arguments other than `key`.
    var argumentBytes: Int { get }
    /// The TTL or expiry time that the command sets. The caller may adjust it for clock uncertainty.
    var expiry: KeyLifetime? { get set }
    /// The number of following commands that are skipped if this one fails.
    var skipsOnFailure: Int { get }
    /// The new value, if the effect does not depend on the key's old record, which then need not be read.
    var blindWrite: [UInt8]? { get }
    /// Describes an argument that is invalid whatever the stored data.
    var validationError: String? { get }

    /// Writes the tag and the arguments. The transaction has written `key`.
    func encode(to writer: inout ByteWriter)
    /// Throws the errors of the view's `RowSource`, or a `CommandRefusal`.
    func execute(on rows: inout RowView) throws -> KeyAnswer
}

extension KeyCommand {
    public var destination: [UInt8]? { nil }
    public var argumentBytes: Int { 0 }
    public var expiry: KeyLifetime? {
        get { nil }
        set {}
    }
    public var skipsOnFailure: Int { 0 }
    public var blindWrite: [UInt8]? { nil }
    public var validationError: String? { nil }
}

/// A command that `CommandTable` decodes.
protocol DecodableCommand: KeyCommand {
    static var tags: [UInt8] { get }
    init(tag: UInt8, key: [UInt8], from reader: inout ByteReader) throws(CodingError)
}

/// The properties of a command that authorization, admission and routing depend on.
public struct CommandTraits: OptionSet, Sendable {
    public let rawValue: UInt16

    @inlinable public init(rawValue: UInt16) { self.rawValue = rawValue }

    /// The result or the destination reveals the value of `key`, or part of it.
    @inlinable public static var reads: Self { Self(rawValue: 1 << 0) }
    /// It may change `key`.
    @inlinable public static var writes: Self { Self(rawValue: 1 << 1) }
    /// It needs a log entry although it does not change `key`.
    @inlinable public static var logged: Self { Self(rawValue: 1 << 2) }
    /// It may need more disk space than it frees.
    @inlinable public static var addsData: Self { Self(rawValue: 1 << 3) }
    /// The result may be as large as a value.
    @inlinable public static var returnsValues: Self { Self(rawValue: 1 << 4) }
    /// `key` is a prefix.
    @inlinable public static var prefix: Self { Self(rawValue: 1 << 5) }
    /// Its failure does not abort an all-or-nothing transaction.
    @inlinable public static var neverAborts: Self { Self(rawValue: 1 << 6) }
    /// It only returns the key's record.
    @inlinable public static var returnsRecord: Self { Self(rawValue: 1 << 7) }
}

/// Refuses a whole transaction during its execution. Nothing is written.
public struct CommandRefusal: Error, Equatable {
    public let message: String
}

extension KeyCondition {
    /// A comparison reveals whether a guessed value is right.
    var traits: CommandTraits {
        switch self {
        case .equal, .unchanged: .reads
        case .always, .absent, .present, .version: []
        }
    }
}
