public import Keyspace

// Translates the released transaction API. New commands do not appear here.

extension Transaction {
    public convenience init(_ released: KvTransaction, isStrict: Bool = false) {
        self.init(
            released.steps.map { $0.command }, form: .transaction, isAllOrNothing: released.isAllOrNothing,
            guards: released.guards, isStrict: isStrict)
    }
}

extension KvTransaction {
    /// Returns `nil` if the released API cannot express one of the commands.
    public init?(_ transaction: Transaction) {
        var steps: [KeyStep] = []
        for command in transaction.commands {
            guard let action = KeyAction(command) else { return nil }
            steps.append(KeyStep(command.key, action))
        }
        self.init(steps, isAllOrNothing: transaction.isAllOrNothing, guards: transaction.guards)
    }
}

extension KeyStep {
    public var command: any KeyCommand {
        switch action {
        case .read: GetString(key)
        case .set(let value, let condition, let lifetime): SetString(key, value: value, if: condition, lifetime)
        case .delete(let condition): DeleteKey(key, if: condition)
        case .append(let suffix): AppendString(key, suffix)
        case .overwrite(let offset, let bytes): SetRange(key, offset: offset, bytes)
        case .add(let amount): Increment(key, by: amount)
        case .addDecimal(let amount): IncrementDecimal(key, by: amount)
        case .limit(let lifetime, let condition): ExpireKey(key, lifetime, if: condition)
        case .rename(let target, let replaces): RenameKey(key, to: target, replaces: replaces)
        case .copy(let target, let replaces): CopyKey(key, to: target, replaces: replaces)
        case .list(let start, let limit): ListKeys(key, from: start, limit: limit)
        case .deleteAll(let limit): DeletePrefix(key, limit: limit)
        case .deleteRange(let start, let end, let limit): DeleteRange(key, from: start, to: end, limit: limit)
        case .check(let condition, let skipped): CheckKey(key, condition, orSkip: skipped)
        }
    }
}

extension KeyAction {
    fileprivate init?(_ command: any KeyCommand) {
        switch command {
        case is GetString, is GetBeforeWrite: self = .read
        case let command as SetString: self = .set(value: command.value, if: command.condition, command.lifetime)
        case let command as DeleteKey: self = .delete(if: command.condition)
        case let command as AppendString: self = .append(command.suffix)
        case let command as SetRange: self = .overwrite(from: command.offset, command.bytes)
        case let command as Increment: self = .add(command.amount)
        case let command as IncrementDecimal: self = .addDecimal(command.amount)
        case let command as ExpireKey: self = .limit(command.lifetime, if: command.condition)
        case let command as RenameKey: self = .rename(to: command.target, replaces: command.replaces)
        case let command as CopyKey: self = .copy(to: command.target, replaces: command.replaces)
        case let command as ListKeys: self = .list(from: command.start, limit: command.limit)
        case let command as DeletePrefix: self = .deleteAll(limit: command.limit)
        case let command as DeleteRange: self = .deleteRange(from: command.start, to: command.end, limit: command.limit)
        case let command as CheckKey: self = .check(command.condition, orSkip: command.skipped)
        default: return nil
        }
    }
}
