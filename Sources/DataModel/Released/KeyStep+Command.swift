public import Bytes
public import Keyspace

/// The steps of the native API, with log tags 0 to 15. The set is frozen; new commands are `CommandSpec` rows.
extension KeyStep: KeyCommand {
    public var command: any KeyCommand { if case .read = action { GetString(key) } else { self } }
    public var argumentBytes: Int { action.payloadBytes }
    public var skipsOnFailure: Int { if case .check(_, let skipped) = action { skipped } else { 0 } }

    public var traits: CommandTraits {
        switch action {
        case .read: GetString(key).traits
        case .set(_, let condition, _): condition.traits.union([.writes, .addsData])
        case .delete(.always): [.writes, .neverAborts]
        case .delete(let condition): condition.traits.union(.writes)
        case .append, .overwrite: [.writes, .addsData, .needsString]
        case .add: [.reads, .writes, .addsData, .needsString]
        case .addDecimal: [.reads, .writes, .addsData, .returnsValues, .needsString]
        case .limit: .writes
        case .rename: [.reads, .writes]
        case .copy: [.reads, .logged, .addsData]
        case .list: [.reads, .returnsValues, .prefix]
        case .deleteAll, .deleteRange: [.writes, .prefix]
        case .check(let condition, _): condition.traits.union(.logged)
        }
    }

    public var accesses: [KeyAccess]? {
        switch action {
        case .rename(let target, _), .copy(let target, _):
            let source = KeyAccess(key: key, reads: true, writes: traits.contains(.writes))
            return [source, KeyAccess(key: target, reads: false, writes: true)]
        default: return nil
        }
    }

    public var expiry: KeyLifetime? {
        get {
            switch action {
            case .set(_, _, .endless), .set(_, _, .kept), .limit(.endless, _), .limit(.kept, _): nil
            case .set(_, _, let lifetime), .limit(let lifetime, _): lifetime
            default: nil
            }
        }
        set {
            guard let newValue else { return }
            if case .set(let value, let condition, _) = action { action = .set(value: value, if: condition, newValue) }
            if case .limit(_, let condition) = action { action = .limit(newValue, if: condition) }
        }
    }

    public var blindWrite: [UInt8]? {
        if case .set(let value, .always, .endless) = action, value.count <= Limits.valueBytesMax { value } else { nil }
    }

    public var hasBoundedCost: Bool {
        switch action {
        case .set(_, let condition, _), .delete(let condition):
            condition == .always || condition == .absent || condition == .present
        case .add, .limit: true
        default: false
        }
    }

    public var validationError: String? { action.rangeError }
}

/// The step `read`. Unlike a `KeyStep`, it fits into `any KeyCommand` without an allocation.
public struct GetString: KeyCommand {
    public let key: [UInt8]
    /// For commands such as `GETDEL`: the following write is skipped if the key holds a collection.
    let guardsNext: Bool

    public var traits: CommandTraits {
        guardsNext ? [.reads, .returnsValues, .guardsNext, .consumes] : [.reads, .returnsValues, .returnsRecord]
    }

    public var hasBoundedCost: Bool { true }

    public init(_ key: [UInt8], guardsNext: Bool = false) { (self.key, self.guardsNext) = (key, guardsNext) }

    public func encode(to writer: inout ByteWriter) { writer.tag(guardsNext ? .readBeforeWrite : .read) }
    public func execute(on rows: inout RowView) throws -> CommandResult { try rows.record(key)?.answer ?? .absent }
}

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
        let steps = transaction.commands.compactMap { $0 is GetString ? KeyStep($0.key, .read) : $0 as? KeyStep }
        guard steps.count == transaction.commands.count else { return nil }
        self.init(steps, isAllOrNothing: transaction.isAllOrNothing, guards: transaction.guards)
    }
}
