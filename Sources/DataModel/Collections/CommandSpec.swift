/// A row of the table of collection commands. The Redis API offers every row; nothing else needs to list it.
///
/// The log refers to a command by its name, so a new row needs a new cluster version.
public final class CommandSpec: Sendable {
    /// The positions of the keys among the arguments, which exclude the command's name.
    public enum Keys: Sendable {
        /// `last` counts from the end if negative.
        case range(first: Int, last: Int)
        /// Their number is at `countAt`, and they follow it. With `hasDestination`, argument 0 is a key too.
        case counted(countAt: Int, hasDestination: Bool = false)
        case custom(@Sendable ([[UInt8]]) -> [Int])

        static let one: Keys = .range(first: 0, last: 0)
        static let two: Keys = .range(first: 0, last: 1)
        static let all: Keys = .range(first: 0, last: -1)

        /// It may be empty if the arguments are invalid.
        public func positions(in arguments: [[UInt8]]) -> [Int] {
            switch self {
            case .range(let first, let last):
                return Array(indexRange(first, last, count: arguments.count))
            case .counted(let index, let hasDestination):
                guard index < arguments.count, let count = Int64(decimal: arguments[index]), count > 0,
                    count < arguments.count - index
                else { return [] }
                return (hasDestination ? [0] : []) + Array(index + 1...index + Int(count))
            case .custom(let find):
                return find(arguments)
            }
        }
    }

    enum Effect: Sendable {
        case read
        /// A read whose result depends on the current time, which only a log entry has.
        case timedRead
        case add, remove
        /// Writes, and returns stored data.
        case update
        case pop
        /// Writes its first key and reads the others.
        case store
    }

    /// The position of a blocking command's timeout.
    enum Timeout: Sendable { case first, last, blockOption }

    /// In lower case. A subcommand is written as `xgroup|create`.
    public let name: String
    /// The number of words including the name, or the negated minimum.
    public let arity: Int
    public let keys: Keys
    public let summary: String
    public let traits: CommandTraits
    public let isRandom: Bool
    let effect: Effect
    let timeout: Timeout?
    let nameLength: Int
    let run: @Sendable (Call) throws -> Reply

    public var mayBlock: Bool { timeout != nil }

    init(
        _ name: String, _ arity: Int, _ effect: Effect, keys: Keys = .one, timeout: Timeout? = nil,
        isRandom: Bool = false,
        adding extra: CommandTraits = [], _ summary: String, _ run: @escaping @Sendable (Call) throws -> Reply
    ) {
        (self.name, self.arity, self.effect, self.keys, self.timeout) = (name, arity, effect, keys, timeout)
        (self.isRandom, self.summary, self.run) = (isRandom, summary, run)
        nameLength = name.utf8.contains(UInt8(ascii: "|")) ? 2 : 1
        let traits: CommandTraits =
            switch effect {
            case .read: [.reads, .returnsValues]
            case .timedRead: [.reads, .returnsValues, .logged]
            case .add, .store: [.writes, .addsData]
            case .remove: .writes
            case .update: [.reads, .writes, .addsData]
            case .pop: [.reads, .writes, .returnsValues, .consumes]
            }
        self.traits = traits.union(extra).union(.typed)
    }
}
