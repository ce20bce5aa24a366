public import Keyspace

/// Commands on keys of one slot that execute atomically and in order.
///
/// It is an immutable class, so that passing it between stages costs one reference count.
public final class Transaction: Sendable {
    /// The released request type that the transaction came from. It selects the log encoding and the response type.
    public enum Form: Sendable { case transaction, get, put, append, delete, compareAndSet }

    public let commands: [any KeyCommand]
    /// Preconditions. If one fails, no command runs.
    public let guards: [KeyGuard]
    /// The first command's key, which routes the transaction.
    public let key: [UInt8]
    public let slot: Int
    /// The size that limits and queues count.
    public let payloadBytes: Int
    /// The union of the commands' traits.
    public let traits: CommandTraits
    /// Aborts at the first command that fails.
    public let isAllOrNothing: Bool
    public let form: Form
    /// A type error refuses the whole transaction, because the native API has no result for it. Needs cluster version 3.
    public let isStrict: Bool

    public convenience init(_ commands: [any KeyCommand], isAllOrNothing: Bool = false, guards: [KeyGuard] = []) {
        self.init(commands, form: .transaction, isAllOrNothing: isAllOrNothing, guards: guards)
    }

    init(
        _ commands: [any KeyCommand], form: Form, isAllOrNothing: Bool = false, guards: [KeyGuard] = [],
        isStrict: Bool = false
    ) {
        self.isStrict = isStrict
        self.form = form
        var traits: CommandTraits = guards.isEmpty ? [] : .logged
        var bytes: Int = guards.reduce(0) { $0 + $1.key.count + $1.condition.payloadBytes + 16 }
        for command in commands {
            traits.formUnion(command.traits)
            bytes += command.key.count + command.argumentBytes + 16
        }
        self.commands = commands
        self.guards = guards
        self.isAllOrNothing = isAllOrNothing
        self.traits = traits
        payloadBytes = bytes
        key = commands.isEmpty ? [] : commands[0].key
        slot = Slot.of(key)
    }

    /// The same as one `GetString`, without its dynamic calls.
    public init(get key: [UInt8], form: Form = .get) {
        commands = [GetString(key)]
        guards = []
        self.key = key
        slot = Slot.of(key)
        payloadBytes = key.count + 16
        traits = GetString(key).traits
        isAllOrNothing = false
        isStrict = false
        self.form = form
    }

    /// It needs no log entry.
    @inlinable public var isRead: Bool { traits.isDisjoint(with: [.writes, .logged]) }

    /// It has exactly one result per command, so it can be part of a `CommandBatch`.
    @inlinable public var isBatchable: Bool {
        form == .transaction && guards.isEmpty && !isAllOrNothing && traits.isDisjoint(with: [.prefix, .script])
    }

    public var isInOneSlot: Bool {
        if commands.count == 1, guards.isEmpty, commands[0].accesses == nil { return true }
        func isInSlot(_ other: [UInt8]) -> Bool { other == key || Slot.of(other) == slot }
        return commands.allSatisfy { isInSlot($0.key) && ($0.accesses ?? []).allSatisfy { isInSlot($0.key) } }
            && guards.allSatisfy { isInSlot($0.key) }
    }

    public func adjustingExpiries(_ adjust: (KeyLifetime) -> KeyLifetime) -> Transaction {
        replacingCommands(commands.map { $0.adjustingExpiries(adjust) })
    }

    public func replacingCommands(_ commands: [any KeyCommand]) -> Transaction {
        Transaction(commands, form: form, isAllOrNothing: isAllOrNothing, guards: guards, isStrict: isStrict)
    }

    /// The commands, with script effects expanded.
    public var flattenedCommands: [any KeyCommand] {
        guard traits.contains(.scriptEffects) else { return commands }
        return commands.flatMap { ($0 as? ScriptEffects)?.steps.flatMap { $0.commands } ?? [$0] }
    }

    /// The keys that the transaction may change.
    public var writtenKeys: [[UInt8]] {
        flattenedCommands.flatMap { command -> [[UInt8]] in
            if let accesses = command.accesses { return accesses.filter { $0.writes }.map { $0.key } }
            return command.traits.contains(.writes) ? [command.key] : []
        }
    }

    /// Refuses a command or option that is newer than the cluster.
    public func versionError(at active: ClusterVersion) -> KvError? {
        if let error = sizeError(at: active) { return error }
        guard traits.contains(.typed) || !guards.isEmpty else { return nil }
        let hasAbsence = guards.contains { $0.absentSince > 0 }
        var newest = hasAbsence ? ("absent_since", ClusterFeature.absenceGuards.version) : ("", active)
        for command in commands {
            if let requirement = command.requirement, requirement.version > newest.1 { newest = requirement }
        }
        return newest.1 > active ? .needsFinalize(newest.0, version: newest.1, active: active) : nil
    }

    /// Refuses a key length or a number of steps that needs a newer cluster version.
    package func sizeError(at active: ClusterVersion) -> KvError? {
        guard payloadBytes > Limits.shortKeyBytesMax else { return nil }
        let isTooLong = !active.supports(.longKeys) && hasLongKey
        guard isTooLong || !active.supports(.bulkCommands) && isBulk else { return nil }
        // Clients and forwarding nodes would retry a failed precondition until their deadline.
        let message = KvError.needsFinalize(isTooLong ? .longKeys : .bulkCommands, active: active).message
        return KvError(.invalidArgument, message)
    }

    private var hasLongKey: Bool {
        let limit = Limits.shortKeyBytesMax
        func isLong(_ command: any KeyCommand) -> Bool {
            if command.traits.contains(.prefix),
                case .deleteRange(let start, let end, _)? = (command as? KeyStep)?.action,
                max(start.count, end.count) > limit + 1
            {
                return true
            }
            return command.key.count > limit || command.accesses?.contains { $0.key.count > limit } == true
        }
        return commands.contains(where: isLong)
            || traits.contains(.scriptEffects) && flattenedCommands.contains(where: isLong)
    }

    private var isBulk: Bool {
        let limit = Limits.smallTransactionStepsMax
        return commands.count + guards.count > limit || commands.contains { $0.accesses?.count ?? 0 > limit }
    }

    /// Describes a violated limit. For the commands that `KvTransaction` can express, it agrees with `KvTransaction.flaw`.
    public var validationError: String? {
        if commands.count == 1, guards.isEmpty, traits.contains(.returnsRecord) { return Self.keyError(key) }
        guard form == .transaction else { return Self.keyError(key) ?? commands[0].validationError }
        guard !commands.isEmpty else { return "the transaction has no steps" }
        guard commands.count + guards.count <= Limits.transactionStepsMax else {
            return
                "the transaction has \(commands.count + guards.count) steps; the limit is \(Limits.transactionStepsMax); split it"
        }
        guard payloadBytes <= Limits.transactionPayloadMax else {
            return "the transaction has \(payloadBytes) bytes; the limit is \(Limits.transactionPayloadMax); split it"
        }
        if traits.contains(.prefix), commands.count(where: { $0.traits.contains(.prefix) }) > Limits.transactionListsMax
        {
            return "at most \(Limits.transactionListsMax) steps of a transaction list or delete many keys"
        }
        for command in commands {
            if let error = validationError(of: command) { return error }
        }
        guard isInOneSlot, guards.allSatisfy({ !$0.key.isEmpty }) else {
            return "the keys of a transaction must be in one slot; give them the same {tag}"
        }
        return nil
    }

    private func validationError(of command: any KeyCommand) -> String? {
        if let error = Self.keyError(command.key) { return error }
        for access in command.accesses ?? [] {
            if let error = Self.keyError(access.key) { return error }
        }
        switch command.expiry {
        case .lasts(let time)? where time > Limits.timeMax, .until(let time)? where time > Limits.timeMax:
            return "a TTL or expiry time must be at most \(Limits.timeMax) ms, not \(time)"
        default: break
        }
        guard commands.indices.contains(command.skipsOnFailure) else {
            return "a check can't skip \(command.skipsOnFailure) of \(commands.count) steps"
        }
        if command.traits.contains(.prefix), !Slot.isFixed(byPrefix: command.key) {
            return "a prefix or range must include a whole {tag}, such as \"{ann}\", so that its keys are in one slot"
        }
        return command.validationError
    }

    private static func keyError(_ key: [UInt8]) -> String? {
        do throws(KeyspaceError) { try Limits.check(key: key) } catch { return error.description }
        return nil
    }
}
