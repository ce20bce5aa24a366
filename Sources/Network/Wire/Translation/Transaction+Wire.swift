public import Keyspace

#if canImport(FoundationEssentials)
    import FoundationEssentials
#else
    import Foundation
#endif

extension KvTransaction {
    /// `nil`: it has a step or a condition that this program doesn't know.
    public init?(_ wire: Flotilla_V1_Transaction) {
        var guards: [KeyGuard] = []
        for one in wire.guards {
            guard let condition = KeyCondition(one.condition) else { return nil }
            guards.append(KeyGuard(one.key.array, condition, absentSince: one.absentSince))
        }
        var steps: [KeyStep] = []
        steps.reserveCapacity(wire.steps.count)
        for one in wire.steps {
            guard let action = KeyAction(one) else { return nil }
            steps.append(KeyStep(one.key.array, action))
        }
        self.init(steps, isAllOrNothing: wire.allOrNothing, guards: guards)
    }

    public var wire: Flotilla_V1_Transaction {
        var wire = Flotilla_V1_Transaction()
        wire.allOrNothing = isAllOrNothing
        wire.guards = guards.map { one in
            var row = Flotilla_V1_KeyGuard()
            row.key = Data(one.key)
            row.absentSince = one.absentSince
            if let condition = one.condition.wire { row.condition = condition }
            return row
        }
        wire.steps = steps.map { step in
            var row = Flotilla_V1_KeyStep()
            row.key = Data(step.key)
            row.action = step.action.wire
            return row
        }
        return wire
    }
}

extension KeyAction {
    fileprivate init?(_ wire: Flotilla_V1_KeyStep) {
        switch wire.action {
        case .read: self = .read
        case .set(let set):
            guard let condition = KeyCondition(set.if),
                let lifetime = KeyLifetime(set.lifetime)
            else { return nil }
            self = .set(value: set.value.array, if: condition, lifetime)
        case .delete(let delete):
            guard let condition = KeyCondition(delete.if) else { return nil }
            self = .delete(if: condition)
        case .append(let value): self = .append(value.array)
        case .overwrite(let overwrite):
            self = .overwrite(from: Int(clamping: overwrite.from), overwrite.value.array)
        case .add(let number): self = .add(number)
        case .limit(let limit):
            guard let lifetime = KeyLifetime(limit.lifetime) else { return nil }
            var condition: LifetimeCondition = []
            if limit.ifEndless { condition.insert(.isEndless) }
            if limit.ifItHasEnd { condition.insert(.hasEnd) }
            if limit.ifLater { condition.insert(.grows) }
            if limit.ifEarlier { condition.insert(.shrinks) }
            if limit.renewal { condition.insert(.renewal) }
            self = .limit(lifetime, if: condition)
        case .rename(let other): self = .rename(to: other.key.array, replaces: other.replaces)
        case .copy(let other): self = .copy(to: other.key.array, replaces: other.replaces)
        case .addDecimal(let number): self = .addDecimal(number.array)
        case .list(let list): self = .list(from: list.from.array, limit: Int(list.limit))
        case .deleteAll(let delete): self = .deleteAll(limit: Int(delete.limit))
        case .deleteRange(let range):
            self = .deleteRange(from: range.from.array, to: range.to.array, limit: Int(range.limit))
        case .check(let check):
            guard let condition = KeyCondition(check.if) else { return nil }
            self = .check(condition, orSkip: Int(check.orSkip))
        case nil: return nil
        }
    }

    fileprivate var wire: Flotilla_V1_KeyStep.OneOf_Action {
        func other(_ key: [UInt8], _ replaces: Bool) -> Flotilla_V1_OtherKey {
            var other = Flotilla_V1_OtherKey()
            other.key = Data(key)
            other.replaces = replaces
            return other
        }
        switch self {
        case .read: return .read(Flotilla_V1_ReadKey())
        case .set(let value, let condition, let lifetime):
            var set = Flotilla_V1_SetKey()
            set.value = Data(value)
            if let condition = condition.wire { set.if = condition }
            if let lifetime = lifetime.wire { set.lifetime = lifetime }
            return .set(set)
        case .delete(let condition):
            var delete = Flotilla_V1_DeleteKey()
            if let condition = condition.wire { delete.if = condition }
            return .delete(delete)
        case .append(let value): return .append(Data(value))
        case .overwrite(let place, let value):
            var overwrite = Flotilla_V1_Overwrite()
            overwrite.from = UInt64(clamping: place)
            overwrite.value = Data(value)
            return .overwrite(overwrite)
        case .add(let number): return .add(number)
        case .limit(let lifetime, let condition):
            var limit = Flotilla_V1_LimitKey()
            if let lifetime = lifetime.wire { limit.lifetime = lifetime }
            limit.ifEndless = condition.contains(.isEndless)
            limit.ifItHasEnd = condition.contains(.hasEnd)
            limit.ifLater = condition.contains(.grows)
            limit.ifEarlier = condition.contains(.shrinks)
            limit.renewal = condition.contains(.renewal)
            return .limit(limit)
        case .rename(let key, let replaces): return .rename(other(key, replaces))
        case .copy(let key, let replaces): return .copy(other(key, replaces))
        case .addDecimal(let number): return .addDecimal(Data(number))
        case .list(let start, let limit):
            var list = Flotilla_V1_ListKeys()
            (list.from, list.limit) = (Data(start), UInt32(clamping: limit))
            return .list(list)
        case .deleteAll(let limit):
            var delete = Flotilla_V1_DeleteKeys()
            delete.limit = UInt32(clamping: limit)
            return .deleteAll(delete)
        case .deleteRange(let start, let end, let limit):
            var range = Flotilla_V1_DeleteRange()
            (range.from, range.to, range.limit) = (Data(start), Data(end), UInt32(clamping: limit))
            return .deleteRange(range)
        case .check(let condition, let count):
            var check = Flotilla_V1_CheckKey()
            if let condition = condition.wire { check.if = condition }
            check.orSkip = UInt32(clamping: count)
            return .check(check)
        }
    }
}

extension Flotilla_V1_KeyRecord {
    fileprivate init(_ value: [UInt8], end: UInt64?, version: UInt64 = 0) {
        self.init()
        self.value = Data(value)
        self.version = version
        endMs = end ?? 0
    }

    fileprivate var end: UInt64? { endMs == 0 ? nil : endMs }
}

extension KeyCondition {
    /// `nil`: a condition that this program doesn't know, which must not be taken for none.
    fileprivate init?(_ wire: Flotilla_V1_KeyCondition) {
        switch wire.holds {
        case .present(let isPresent): self = isPresent ? .present : .absent
        case .equal(let value): self = .equal(value.array)
        case .unchanged(let record): self = .unchanged(record.value.array, end: record.end)
        case .version(let version): self = .version(version)
        case nil where wire.unknownFields.data.isEmpty: self = .always
        case nil: return nil
        }
    }

    /// `nil`: none.
    fileprivate var wire: Flotilla_V1_KeyCondition? {
        var wire = Flotilla_V1_KeyCondition()
        switch self {
        case .always: return nil
        case .absent: wire.present = false
        case .present: wire.present = true
        case .equal(let value): wire.equal = Data(value)
        case .unchanged(let value, let end): wire.unchanged = Flotilla_V1_KeyRecord(value, end: end)
        case .version(let version): wire.version = version
        }
        return wire
    }
}

extension KeyLifetime {
    /// `nil`: one that this program doesn't know.
    fileprivate init?(_ wire: Flotilla_V1_KeyLifetime) {
        switch wire.lasts {
        case .kept(true): self = .kept
        case .kept(false): self = .endless
        case .milliseconds(let time): self = .lasts(time)
        case .untilMs(let end): self = .until(end)
        case nil where wire.unknownFields.data.isEmpty: self = .endless
        case nil: return nil
        }
    }

    /// `nil`: it is endless.
    fileprivate var wire: Flotilla_V1_KeyLifetime? {
        var wire = Flotilla_V1_KeyLifetime()
        switch self {
        case .endless: return nil
        case .kept: wire.kept = true
        case .lasts(let time): wire.milliseconds = time
        case .until(let end): wire.untilMs = end
        }
        return wire
    }
}

extension KvOutcome {
    /// `nil`: an answer that this program doesn't know is among them.
    public init?(_ wire: Flotilla_V1_TransactionResult) {
        var answers: [KeyAnswer] = []
        answers.reserveCapacity(wire.steps.count)
        for step in wire.steps {
            switch step.result {
            case .record(let record):
                answers.append(.value(record.value.array, end: record.end, version: record.version))
            case .pairs(let list):
                answers.append(.pairs(list.pairs.map { KvPair(key: $0.key.array, value: $0.value.array) }))
            case .absent: answers.append(.absent)
            case .done(let isDone): answers.append(.done(isDone))
            case .length(let length): answers.append(.length(Int(clamping: length)))
            case .number(let number): answers.append(.number(number))
            case .refused(.notANumber): answers.append(.refused(.notANumber))
            case .refused(.overflow): answers.append(.refused(.overflow))
            case .refused(.tooLong): answers.append(.refused(.tooLong))
            case .refused(.noSuchKey): answers.append(.refused(.noSuchKey))
            case .refused, nil: return nil
            }
        }
        self.init(answers, time: wire.timeMs, isCarriedOut: wire.carriedOut)
        readVersion = wire.readVersion
    }

    public var wire: Flotilla_V1_TransactionResult {
        var wire = Flotilla_V1_TransactionResult()
        wire.readVersion = readVersion
        wire.timeMs = time
        wire.carriedOut = isCarriedOut
        wire.steps = answers.map { answer in
            var row = Flotilla_V1_StepResult()
            switch answer {
            case .absent: row.absent = true
            case .value(let value, let end, let version):
                row.record = Flotilla_V1_KeyRecord(value, end: end, version: version)
            case .pairs(let pairs):
                row.pairs.pairs = pairs.map { pair in
                    var wire = Flotilla_V1_Pair()
                    (wire.key, wire.value) = (Data(pair.key), Data(pair.value))
                    return wire
                }
            case .done(let isDone): row.done = isDone
            case .length(let length): row.length = UInt64(length)
            case .number(let number): row.number = number
            case .refused(.notANumber): row.refused = .notANumber
            case .refused(.overflow): row.refused = .overflow
            case .refused(.tooLong): row.refused = .tooLong
            case .refused(.noSuchKey): row.refused = .noSuchKey
            }
            return row
        }
        return wire
    }
}
