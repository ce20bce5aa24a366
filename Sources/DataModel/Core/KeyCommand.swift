public import Bytes
public import Keyspace

/// A command in its logged form: a released `KeyStep`, a `TypedCommand` for a row of the command table, or a script.
///
/// Execution must be deterministic. A released command never changes its encoding or its effect.
public protocol KeyCommand: Sendable {
    /// The key, or the common prefix of all keys if `traits` has `prefix`.
    var key: [UInt8] { get }
    /// All keys of a command that has several. If it is not `nil`, it replaces `key` in checks.
    var accesses: [KeyAccess]? { get }
    var traits: CommandTraits { get }
    /// The cluster version that can decode and apply the command. `nil` if every supported version can.
    var requirement: VersionRequirement? { get }
    /// The size of the variable-length arguments other than `key`.
    var argumentBytes: Int { get }
    /// The TTL or expiry time that the command sets. The caller may adjust it for clock uncertainty.
    var expiry: KeyLifetime? { get set }
    /// The number of following commands that are skipped if this one fails.
    var skipsOnFailure: Int { get }
    /// The new value, if the effect does not depend on the key's old record, which then need not be read.
    var blindWrite: [UInt8]? { get }
    /// It accesses a few rows of one key, so it cannot exceed a `RequestBudget` whatever the stored data.
    var hasBoundedCost: Bool { get }
    /// Describes an argument that is invalid whatever the stored data.
    var validationError: String? { get }

    /// Writes the tag and the arguments. The transaction has written `key`.
    func encode(to writer: inout ByteWriter)
    /// Throws the errors of the view's `RowSource`, or a `CommandRefusal`.
    func execute(on rows: inout RowView) throws -> CommandResult
}

extension KeyCommand {
    public var requirement: VersionRequirement? { nil }
    public var accesses: [KeyAccess]? { nil }
    public var argumentBytes: Int { 0 }
    public var expiry: KeyLifetime? {
        get { nil }
        set {}
    }
    public var skipsOnFailure: Int { 0 }
    public var blindWrite: [UInt8]? { nil }
    public var hasBoundedCost: Bool { false }
    public var validationError: String? { nil }
}

/// A key of a command, and the permissions that it needs.
public struct KeyAccess: Sendable, Hashable {
    public let key: [UInt8]
    public let reads: Bool
    public let writes: Bool
}

/// A command or option, and the cluster version that introduced it.
public typealias VersionRequirement = (name: String, version: ClusterVersion)

extension ClusterFeature {
    var requirement: VersionRequirement { (name, version) }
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
    /// It fails if `key` holds a collection.
    @inlinable public static var needsString: Self { Self(rawValue: 1 << 8) }
    /// It returns a `Reply`, and has a `requirement`.
    @inlinable public static var typed: Self { Self(rawValue: 1 << 9) }
    /// Its result may hold the only copy of the elements that it removed.
    @inlinable public static var consumes: Self { Self(rawValue: 1 << 10) }
    /// A `ScriptCall`, which the leader replaces by its effects.
    @inlinable public static var script: Self { Self(rawValue: 1 << 11) }
    /// `ScriptEffects`, which no client may send.
    @inlinable public static var scriptEffects: Self { Self(rawValue: 1 << 12) }
    /// If `key` holds a collection, the next command is skipped.
    @inlinable public static var guardsNext: Self { Self(rawValue: 1 << 13) }
}

/// Refuses a whole transaction during its execution. Nothing is written.
public struct CommandRefusal: Error, Equatable {
    public let message: String
    /// The message without its remedy, if a `RequestBudget` was exceeded.
    var exceededLimit: String?

    public init(message: String) { self.message = message }

    /// A command of a script returned another result than during the script's run. The leader runs the script again.
    public static let scriptConflict: CommandRefusal = CommandRefusal(
        message: "the script's keys kept changing; retry later")

    /// The caller of a read has disconnected, or its deadline has passed.
    public static let abandoned: CommandRefusal = CommandRefusal(
        message: "the request was cancelled or its deadline passed")
}

extension KeyCondition {
    /// A comparison reveals whether a guessed value is right.
    var traits: CommandTraits {
        switch self {
        case .equal, .unchanged: [.reads, .needsString]
        case .always, .absent, .present, .version: []
        }
    }
}
