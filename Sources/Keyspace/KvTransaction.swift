/// Steps on keys of one slot, taken together and in their order: nobody sees what is between two of them.
public struct KvTransaction: Sendable, Equatable {
    /// If one of them doesn't hold before the first step, no step is taken.
    public var guards: [KeyGuard]
    public var steps: [KeyStep]
    /// If one of them doesn't come about, none does. A delete without a condition always comes about.
    public var isAllOrNothing: Bool

    public init(_ steps: [KeyStep], isAllOrNothing: Bool = false, guards: [KeyGuard] = []) {
        self.steps = steps
        self.isAllOrNothing = isAllOrNothing
        self.guards = guards
    }

    /// It needs no entry in the log.
    public var isRead: Bool { guards.isEmpty && steps.allSatisfy(\.action.isRead) }
    /// Values are among its answers.
    public var readsValues: Bool { steps.contains(where: \.action.answersWithValue) }
    /// What it reads isn't told by its keys alone.
    public var listsKeys: Bool { steps.contains { if case .list = $0.action { true } else { false } } }
    /// It needs more room than it frees.
    public var addsData: Bool { steps.contains { $0.action.addsData } }
    /// As `KvRequest.payloadBytes`.
    public var payloadBytes: Int {
        steps.reduce(0) { $0 + $1.key.count + $1.action.payloadBytes + 16 }
            + guards.reduce(0) { $0 + $1.key.count + $1.condition.payloadBytes + 16 }
    }
}

extension KvTransaction {
    /// What is wrong with it, whatever the keys have; the keys must be of one slot.
    public var flaw: String? {
        guard let first = steps.first else { return "the transaction has no steps" }
        guard steps.count + guards.count <= Limits.transactionStepsMax else {
            return
                "the transaction has \(steps.count + guards.count) steps; the limit is \(Limits.transactionStepsMax); split it"
        }
        guard payloadBytes <= Limits.transactionPayloadMax else {
            return "the transaction has \(payloadBytes) bytes; the limit is \(Limits.transactionPayloadMax); split it"
        }
        if steps.count == 1, guards.isEmpty {
            switch first.action {
            // Most of what Redis' clients ask for.
            case .read, .set(_, _, .endless):
                do throws(KeyspaceError) { try Limits.check(key: first.key) } catch { return error.description }
                return nil
            default: break
            }
        }
        guard
            steps.count < Limits.transactionListsMax
                || steps.count(where: { $0.action.keysMax != nil }) <= Limits.transactionListsMax
        else { return "at most \(Limits.transactionListsMax) steps of a transaction list or delete many keys" }
        let slot = Slot.of(first.key)
        for expected in guards where expected.key.isEmpty || Slot.of(expected.key) != slot {
            return "the keys of a transaction must be in one slot; give them the same {tag}"
        }
        for step in steps {
            var names = [step.key]
            switch step.action {
            case .rename(let other, _), .copy(let other, _): names.append(other)
            default: break
            }
            for name in names {
                do throws(KeyspaceError) { try Limits.check(key: name) } catch { return error.description }
                guard Slot.of(name) == slot else {
                    return "the keys of a transaction must be in one slot; give them the same {tag}"
                }
            }
            if let time = step.action.time, time > Limits.timeMax {
                return "a TTL or expiry time must be at most \(Limits.timeMax) ms, not \(time)"
            }
            if case .check(_, let count) = step.action, !(0..<steps.count).contains(count) {
                return "a check can't skip \(count) of \(steps.count) steps"
            }
            if step.action.keysMax != nil {
                guard Slot.isFixed(byPrefix: step.key) else {
                    return
                        """
                        a prefix or range must include a whole {tag}, such as "{ann}", so that its keys are in \
                        one slot
                        """
                }
                if let error = step.action.rangeError { return error }
            }
        }
        return nil
    }
}

/// What must hold of a key for a transaction to come about.
public struct KeyGuard: Sendable, Equatable {
    public var key: [UInt8]
    public var condition: KeyCondition
    /// If not 0, a ``KvOutcome/readVersion`` at which the key was absent. The guard then also fails if the key was
    /// written since, even if it is absent again. It fails too after the shard has migrated, or its group has deleted
    /// 16,384 newer keys.
    public var absentSince: UInt64 = 0

    /// Creates a guard with ``absentSince``.
    public init(_ key: [UInt8], _ condition: KeyCondition, absentSince: UInt64) {
        self.init(key, condition)
        self.absentSince = absentSince
    }

    public init(_ key: [UInt8], _ condition: KeyCondition) {
        self.key = key
        self.condition = condition
    }
}

/// What is done to one key.
public struct KeyStep: Sendable, Equatable {
    public var key: [UInt8]
    public var action: KeyAction

    public init(_ key: [UInt8], _ action: KeyAction) {
        self.key = key
        self.action = action
    }
}

/// One step on a key. What has ended counts as absent.
public enum KeyAction: Sendable, Equatable {
    case read
    case set(value: [UInt8], if: KeyCondition = .always, KeyLifetime = .endless)
    case delete(if: KeyCondition = .always)
    /// An absent key counts as empty. The end stays as it is, here and in the next two.
    case append([UInt8])
    /// Writes into the value from a byte on; zeros fill what lies before, if it is shorter.
    case overwrite(from: Int, [UInt8])
    /// Adds to a whole number; an absent key counts as 0.
    case add(Int64)
    /// The same with decimals: `DecimalNumber`s as text. Answers with the new value.
    case addDecimal([UInt8])
    /// Changes when the key ends.
    case limit(KeyLifetime, if: LifetimeCondition = [])
    /// Gives the value and its end to another key, and leaves this one absent.
    case rename(to: [UInt8], replaces: Bool)
    case copy(to: [UInt8], replaces: Bool)
    /// The keys that begin with the step's key, and their values, in order: from the first one that isn't before `from`. A page
    /// may have fewer than there are; none is the end. The step's key has a whole `{tag}`, so that all are of its slot.
    case list(from: [UInt8], limit: Int)
    /// Deletes keys that begin with the step's key, the first ones first, and answers how many: 0 if there are none left.
    case deleteAll(limit: Int)
    /// The same for those of them with `from <= key < to`; an empty `to` means no end.
    case deleteRange(from: [UInt8], to: [UInt8], limit: Int)
    /// Answers whether the condition holds of the key, as the steps before have left it. If not, so many of the next steps aren't
    /// taken, and answer that they didn't come about.
    case check(KeyCondition, orSkip: Int)

    public var addsData: Bool {
        switch self {
        case .set, .append, .overwrite, .add, .addDecimal, .copy: true
        case .read, .delete, .limit, .rename, .list, .deleteAll, .deleteRange, .check: false
        }
    }

    fileprivate var isRead: Bool {
        switch self {
        case .read, .list: true
        default: false
        }
    }

    fileprivate var answersWithValue: Bool {
        switch self {
        case .read, .list, .addDecimal: true
        default: false
        }
    }

    /// Of a step that takes many.
    fileprivate var keysMax: Int? {
        switch self {
        case .list(_, let limit), .deleteAll(let limit), .deleteRange(_, _, let limit): limit
        default: nil
        }
    }

    /// Describes an invalid bound or limit of a step on many keys.
    package var rangeError: String? {
        guard let limit = keysMax else { return nil }
        if case .deleteRange(let start, let end, _) = self, max(start.count, end.count) > Limits.keyBytesMax + 1 {
            return "range bounds have at most \(Limits.keyBytesMax + 1) bytes"
        }
        return (1...Limits.transactionKeysMax).contains(limit)
            ? nil : "a step takes 1 to \(Limits.transactionKeysMax) keys, not \(limit)"
    }

    /// That is given for the key's end.
    fileprivate var time: UInt64? {
        switch self {
        case .set(_, _, .lasts(let time)), .set(_, _, .until(let time)), .limit(.lasts(let time), _),
            .limit(.until(let time), _):
            time
        default: nil
        }
    }

    package var payloadBytes: Int {
        switch self {
        case .read, .add, .limit, .deleteAll: 0
        case .deleteRange(let start, let end, _): start.count + end.count
        case .set(let value, let condition, _): value.count + condition.payloadBytes
        case .delete(let condition), .check(let condition, _): condition.payloadBytes
        case .append(let value), .overwrite(_, let value), .addDecimal(let value), .list(let value, _): value.count
        case .rename(let other, _), .copy(let other, _): other.count
        }
    }
}

/// What must hold of a key, before a step or a whole transaction.
public enum KeyCondition: Sendable, Equatable {
    case always, absent, present
    /// Whenever it ends.
    case equal([UInt8])
    /// It has what `KeyAnswer.value` said, and ends when that said.
    case unchanged([UInt8], end: UInt64?)
    /// Nothing has written to it since `KeyAnswer.value` said this.
    case version(UInt64)

    package var payloadBytes: Int {
        switch self {
        case .always, .absent, .present, .version: 0
        case .equal(let value), .unchanged(let value, _): value.count
        }
    }
}

/// How long a key is there, by its shard's time.
public enum KeyLifetime: Sendable, Equatable {
    case endless
    /// As the key had it before.
    case kept
    /// In milliseconds, from the step on.
    case lasts(UInt64)
    /// In Unix milliseconds. What lies in the past removes the key.
    case until(UInt64)
}

/// What must hold of a key's end for `KeyAction.limit` to come about; all of it.
public struct LifetimeCondition: OptionSet, Sendable {
    public let rawValue: UInt8
    public init(rawValue: UInt8) { self.rawValue = rawValue }

    /// It has none.
    public static let isEndless = LifetimeCondition(rawValue: 1)
    public static let hasEnd = LifetimeCondition(rawValue: 2)
    /// The new one is later. None is later than any.
    public static let grows = LifetimeCondition(rawValue: 4)
    public static let shrinks = LifetimeCondition(rawValue: 8)
    /// The step never shortens the TTL, keeps the key's version and sends no event. It fails if the key is absent.
    /// Before cluster version 5, this option is ignored.
    public static let renewal: LifetimeCondition = LifetimeCondition(rawValue: 16)
}

/// What came of a step.
public enum KeyAnswer: Sendable, Equatable {
    /// The key is absent.
    case absent
    /// - Parameters:
    ///   - end: in Unix milliseconds of the shard's time; `nil`: it has none.
    ///   - version: grows with every write to the key, wherever its shard is; 0: it was written before there were versions.
    case value([UInt8], end: UInt64?, version: UInt64 = 0)
    /// Whether a step that has a condition, or that needs the key, came about.
    case done(Bool)
    /// Bytes of the value afterwards.
    case length(Int)
    case number(Int64)
    case pairs([KvPair])
    case refused(KeyObstacle)

    /// False: a transaction that is all or nothing ends here.
    public var cameAbout: Bool {
        switch self {
        case .done(let isDone): isDone
        case .refused: false
        case .absent, .value, .length, .number, .pairs: true
        }
    }

    /// As `KvResponse.payloadBytes`.
    public var payloadBytes: Int {
        switch self {
        case .value(let value, _, _): value.count + 24
        case .pairs(let pairs): pairs.reduce(16) { $0 + $1.key.count + $1.value.count + 8 }
        case .absent, .done, .length, .number, .refused: 16
        }
    }
}

/// Why a step changed nothing, whatever its conditions.
public enum KeyObstacle: Sendable, Equatable, CaseIterable {
    /// The value is no whole number of 64 bits, or no number at all where decimals are taken.
    case notANumber
    /// The sum is none.
    case overflow
    /// The value would have more than `Limits.valueBytesMax` bytes.
    case tooLong
    /// There is nothing to rename or to copy.
    case noSuchKey
}

/// What came of a transaction.
public struct KvOutcome: Sendable, Equatable {
    /// False: nothing was done. A guard didn't hold, or a step of one that is all or nothing didn't come about.
    public var isCarriedOut: Bool
    /// One for each step that was tried, up to the one that didn't come about; none if a guard didn't hold.
    public var answers: [KeyAnswer]
    /// The shard's time, in Unix milliseconds: a key whose end is not later has ended.
    public var time: UInt64
    /// For ``KeyGuard/absentSince``. It is set by a read-only transaction that found a key absent, from cluster
    /// version 3 on, and is 0 otherwise.
    public var readVersion: UInt64 = 0

    public init(_ answers: [KeyAnswer], time: UInt64, isCarriedOut: Bool = true) {
        self.isCarriedOut = isCarriedOut
        self.answers = answers
        self.time = time
    }
}
