public import Keyspace

/// A row of the command table. The Redis API and scripts offer every row; nothing else needs to list it.
public final class CommandSpec: Sendable {
    /// The positions of the keys among the arguments, which exclude the command's name.
    public enum Keys: Sendable {
        case none
        /// `last` counts from the end if negative.
        case range(first: Int, last: Int, step: Int = 1)
        /// Their number is at `countAt`, and they follow it. With `hasDestination`, argument 0 is a key too.
        case counted(countAt: Int, hasDestination: Bool = false)
        case custom(@Sendable ([[UInt8]]) -> [Int])
        /// Sharded channels. `COMMAND` reports them as keys, because cluster clients route by them.
        case channels(last: Int)

        static let one: Keys = .range(first: 0, last: 0)
        static let two: Keys = .range(first: 0, last: 1)
        static let pairs: Keys = .range(first: 0, last: -1, step: 2)
        public static let all: Keys = .range(first: 0, last: -1)

        /// It may be empty if the arguments are invalid.
        public func positions(in arguments: [[UInt8]]) -> [Int] {
            switch self {
            case .none, .channels: return []
            case .range(let first, let last, let step):
                return indexRange(first, last, count: arguments.count).filter { ($0 - first) % step == 0 }
            case .counted(let index, let hasDestination):
                guard index < arguments.count, let count = Int64(decimal: arguments[index]), count > 0,
                    count < arguments.count - index
                else { return [] }
                return (hasDestination ? [0] : []) + Array(index + 1...index + Int(count))
            case .custom(let find): return find(arguments)
            }
        }
    }

    /// Gives the command's traits, and the access that its keys need unless the row has `access`.
    public enum Effect: Sendable {
        case none, read
        /// A read whose result depends on the current time, which only a log entry has.
        case timedRead
        case add, remove
        /// Writes, and returns stored data.
        case update
        case pop
        /// Writes its first key and reads the others. A single key is only read.
        case store
    }

    public enum Flag: Sendable {
        /// It accesses a few rows for each argument. `COMMAND` reports it, and a proxy may merge it with others.
        case fast
        /// It needs a seed.
        case random
        /// Its keys are independent, so a proxy may execute it slot by slot.
        case scatters
        /// Its reply depends on the key's expiry time.
        case revealsExpiry
    }

    /// The position of a blocking command's timeout.
    package enum Timeout: Sendable { case first, last, blockOption }

    enum Handler: Sendable {
        /// Logged by name and executed in apply. Use it for every new command.
        case run(@Sendable (Call) throws -> Reply)
        /// Logged under tags that are older than this table.
        case translate(@Sendable (ClientCommand) throws -> CommandPlan)
    }

    /// Finds an option that is newer than its command.
    package typealias OptionCheck = @Sendable ([[UInt8]]) -> VersionRequirement?
    package typealias ArgumentCheck = @Sendable ([[UInt8]]) -> Bool
    package typealias Rewrite = @Sendable (TypedCommand) throws -> TypedCommand

    /// In lower case. A subcommand is written as `xgroup|create`.
    public let name: String
    /// The number of words including the name, or the negated minimum.
    public let arity: Int
    /// The cluster version that introduced the command.
    public let version: ClusterVersion
    public let effect: Effect
    public let keys: Keys
    public let flags: [Flag]
    public let summary: String
    public let traits: CommandTraits
    public let nameLength: Int
    /// The keyspace event of each collection that the command changes: by default its name. Empty for none.
    let event: String
    let timeout: Timeout?
    let newerOption: OptionCheck?
    /// Set for a pop whose elements are requeued if its reply cannot be written.
    let pops: PopSource?
    /// Finds an option that makes a single-key write reveal stored data.
    let readsIf: ArgumentCheck?
    /// Replaces a client's command by one of another row, before it is authorized and logged.
    let rewrite: Rewrite?
    /// `nil` for a command that the connection or the node executes.
    let handler: Handler?
    /// `reads` and `writes` for each key. The last element also applies to all further keys.
    private let access: [CommandTraits]

    /// The `access` of a command that moves an element from its first key to its second.
    static let moveAccess: [CommandTraits] = [[.reads, .writes], .writes]

    public var mayBlock: Bool { timeout != nil }

    package convenience init(
        _ name: String, _ arity: Int, _ version: ClusterVersion, _ effect: Effect, keys: Keys = .one,
        access: [CommandTraits]? = nil, timeout: Timeout? = nil, flags: [Flag] = [], adding extra: CommandTraits = [],
        newerOption: OptionCheck? = nil, pops: PopSource? = nil, readsIf: ArgumentCheck? = nil, event: String? = nil,
        rewrite: Rewrite? = nil, _ summary: String,
        _ run: @escaping @Sendable (Call) throws -> Reply
    ) {
        self.init(
            name, arity, version, effect, keys, access, timeout, flags, extra, newerOption, summary, .run(run), pops,
            readsIf, event, rewrite)
    }

    /// Options may change the access, as `GET` does for `SET`. Authorization therefore checks the translation.
    static func translated(
        _ name: String, _ arity: Int, _ version: ClusterVersion, _ effect: Effect, keys: Keys = .one,
        access: [CommandTraits]? = nil, flags: [Flag] = [], _ summary: String,
        _ translate: @escaping @Sendable (ClientCommand) throws -> CommandPlan
    ) -> CommandSpec {
        CommandSpec(name, arity, version, effect, keys, access, nil, flags, [], nil, summary, .translate(translate))
    }

    public convenience init(unlogged name: String, _ arity: Int, keys: Keys, _ summary: String) {
        self.init(name, arity, .v2, .none, keys, nil, nil, [], [], nil, summary, nil)
    }

    private init(
        _ name: String, _ arity: Int, _ version: ClusterVersion, _ effect: Effect, _ keys: Keys,
        _ access: [CommandTraits]?, _ timeout: Timeout?, _ flags: [Flag], _ extra: CommandTraits,
        _ newerOption: OptionCheck?, _ summary: String, _ handler: Handler?, _ pops: PopSource? = nil,
        _ readsIf: ArgumentCheck? = nil, _ event: String? = nil, _ rewrite: Rewrite? = nil
    ) {
        (self.name, self.arity, self.version, self.effect, self.keys) = (name, arity, version, effect, keys)
        (self.timeout, self.flags, self.newerOption) = (timeout, flags, newerOption)
        (self.summary, self.handler, self.pops, self.readsIf) = (summary, handler, pops, readsIf)
        self.rewrite = rewrite
        self.event = event ?? name.split(separator: "|").joined(separator: "-")
        nameLength = name.utf8.contains(UInt8(ascii: "|")) ? 2 : 1
        let traits: CommandTraits =
            switch effect {
            case .none: []
            case .read: [.reads, .returnsValues]
            case .timedRead: [.reads, .returnsValues, .logged]
            case .add, .store: [.writes, .addsData]
            case .remove: .writes
            case .update: [.reads, .writes, .addsData]
            case .pop: [.reads, .writes, .returnsValues, .consumes]
            }
        self.traits = traits.union(extra).union(.typed)
        self.access = access ?? (effect == .store ? [.writes, .reads] : [self.traits])
    }

    public func accepts(wordCount count: Int) -> Bool { arity < 0 ? count >= -arity : count == arity }

    public var arityError: String { "wrong number of arguments for '\(name)' command" }

    public func accesses(in arguments: [[UInt8]]) -> [KeyAccess] {
        let positions = keys.positions(in: arguments)
        return positions.enumerated().map { index, position in
            let mode = effect == .store && positions.count == 1 ? .reads : access[min(index, access.count - 1)]
            return KeyAccess(key: arguments[position], reads: mode.contains(.reads), writes: mode.contains(.writes))
        }
    }
}
