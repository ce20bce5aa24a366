internal import FlotillaDataModel
internal import Keyspace

/// What one key is meant to do, or several that are changed together: the sequential specification that histories are held
/// against.
///
/// What the keys have is numbered as it comes up, so that equal states compare as numbers.
struct KeyModel {
    typealias State = Int

    /// What a key has.
    struct Held: Hashable {
        var value: [UInt8]
        /// From then on the key is absent, by its shard's time; `nil`: it doesn't end.
        var end: UInt64?

        func isOver(at time: UInt64) -> Bool { end.map { $0 <= time } ?? false }
    }

    /// What there is, by the names that `ObservedOperation.Call` gives the keys.
    typealias Contents = [[UInt8]: Held]

    private var numbers: [Contents: State] = [:]
    private var states: [Contents] = []

    /// The number of what the keys have.
    mutating func state(_ contents: Contents) -> State {
        if let known = numbers[contents] { return known }
        states.append(contents)
        numbers[contents] = states.count - 1
        return states.count - 1
    }

    func contents(_ state: State) -> Contents { states[state] }

    /// The state after the operation; `nil` if it can't have answered so in this state.
    mutating func apply(_ operation: ObservedOperation, in state: State) -> State? {
        var time: UInt64 = 0
        var areVersionsRight = true
        if case .transacted(let answers, let said, let isCarriedOut) = operation.outcome {
            // Histories don't have the versions of keys. Whether a version was right is judged by `ClusterModel`.
            (time, areVersionsRight) = (said, isCarriedOut || !answers.isEmpty)
        }
        let (after, outcome) = Self.execute(operation.call, on: states[state], at: time) { _ in areVersionsRight }
        // What nobody has heard is any answer.
        return operation.outcome == .unknown || operation.outcome == outcome ? self.state(after) : nil
    }

    /// - Parameters:
    ///   - time: the shard's, which transactions answer with. Keys that end are touched by nothing else.
    ///   - hasVersion: whether a key that is there has the version that a guard wants.
    static func execute(
        _ call: ObservedOperation.Call, on present: Contents, at time: UInt64, hasVersion: (KeyGuard) -> Bool
    ) -> (contents: Contents, outcome: ObservedOperation.Outcome) {
        switch call {
        case .get: return (present, .value(present[[]]?.value))
        case .write(let write):
            let (value, reply) = execute(write, on: present[[]]?.value)
            return (value.map { [[]: Held(value: $0)] } ?? [:], .written(reply))
        case .transact(let transaction):
            let before = present.filter { !$0.value.isOver(at: time) }
            for expected in transaction.guards {
                guard
                    expected.condition.holds(of: before[expected.key])
                        ?? (before[expected.key] != nil && hasVersion(expected))
                    // What is over by this time is so by every later one: it need not go now.
                else { return (present, .transacted([], time: time, isCarriedOut: false)) }
            }
            var (contents, answers): (Contents, [KeyAnswer]) = (before, [])
            while answers.count < transaction.steps.count {
                let step = transaction.steps[answers.count]
                let answer = execute(step, on: &contents, at: time)
                contents = contents.filter { !$0.value.isOver(at: time) }
                answers.append(answer)
                if transaction.isAllOrNothing, !answer.cameAbout, step.action != .delete() {
                    return (present, .transacted(answers, time: time, isCarriedOut: false))
                }
                if case .check(_, let count) = step.action, !answer.cameAbout {
                    answers += transaction.steps[answers.count...].prefix(count).map { _ in .done(false) }
                }
            }
            return (transaction.isRead ? present : contents, .transacted(answers, time: time))
        }
    }

    private static func execute(_ step: KeyStep, on contents: inout Contents, at time: UInt64) -> KeyAnswer {
        func named(_ prefix: [UInt8]) -> [[UInt8]] {
            contents.keys.filter { $0.starts(with: prefix) }.sorted { $0.lexicographicallyPrecedes($1) }
        }
        switch step.action {
        case .rename(let other, let replaces):
            guard let held = contents[step.key] else { return .refused(.noSuchKey) }
            guard other != step.key else { return .done(replaces) }
            guard replaces || contents[other] == nil else { return .done(false) }
            (contents[other], contents[step.key]) = (held, nil)
            return .done(true)
        case .copy(let other, let replaces):
            guard let held = contents[step.key], other != step.key, replaces || contents[other] == nil else {
                return .done(false)
            }
            contents[other] = held
            return .done(true)
        case .list(let start, let limit):
            let names = named(step.key).filter { !$0.lexicographicallyPrecedes(start) }.prefix(limit)
            return .pairs(names.map { KvPair(key: $0, value: contents[$0]?.value ?? []) })
        case .deleteAll(let limit):
            return execute(KeyStep(step.key, .deleteRange(from: [], to: [], limit: limit)), on: &contents, at: time)
        case .deleteRange(let start, let end, let limit):
            let names = named(step.key).drop { $0.lexicographicallyPrecedes(start) }
                .prefix { end.isEmpty || $0.lexicographicallyPrecedes(end) }.prefix(limit)
            for name in names { contents[name] = nil }
            return .number(Int64(names.count))
        default: return execute(step.action, on: &contents[step.key], at: time)
        }
    }

    /// What a step makes of a key, and what it answers.
    private static func execute(_ action: KeyAction, on held: inout Held?, at time: UInt64) -> KeyAnswer {
        func end(_ lifetime: KeyLifetime) -> UInt64? {
            switch lifetime {
            case .endless: nil
            case .kept: held?.end
            case .lasts(let duration): time + duration
            case .until(let end): end
            }
        }
        switch action {
        case .set(let value, let condition, let lifetime):
            guard condition.holds(of: held) == true else { return .done(false) }
            held = Held(value: value, end: end(lifetime))
            return .done(true)
        case .append(let bytes):
            held = Held(value: (held?.value ?? []) + bytes, end: held?.end)
            return .length(held?.value.count ?? 0)
        case .add(let number):
            guard let before = held.map({ Int64(String(decoding: $0.value, as: UTF8.self)) }) ?? 0 else {
                return .refused(.notANumber)
            }
            held = Held(value: Array("\(before + number)".utf8), end: held?.end)
            return .number(before + number)
        case .limit(let lifetime, let condition):
            guard let before = held, isAllowed(end(lifetime), after: before.end, condition) else { return .done(false) }
            let keepsExpiry = condition.contains(.renewal) && end(lifetime) ?? .max < before.end ?? .max
            held = Held(value: before.value, end: keepsExpiry ? before.end : end(lifetime))
            return .done(true)
        case .delete(let condition):
            guard held != nil, condition.holds(of: held) == true else { return .done(false) }
            held = nil
            return .done(true)
        case .overwrite(let place, let bytes):
            var value = held?.value ?? []
            guard !bytes.isEmpty else { return .length(value.count) }
            for (number, byte) in bytes.enumerated() {
                while value.count <= place + number { value.append(0) }
                value[place + number] = byte
            }
            held = Held(value: value, end: held?.end)
            return .length(value.count)
        case .addDecimal(let text):
            guard let before = halves(held?.value ?? [0x30]), let more = halves(text) else {
                return .refused(.notANumber)
            }
            let sum = before + more
            let value = Array("\(sum / 2)\(sum % 2 == 0 ? "" : ".5")".utf8)
            held = Held(value: value, end: held?.end)
            return .value(value, end: held?.end)
        case .check(let condition, _): return .done(condition.holds(of: held) == true)
        case .read, .rename, .copy, .list, .deleteAll, .deleteRange:
            return held.map { .value($0.value, end: $0.end) } ?? .absent
        }
    }

    /// As `EXPIRE` has it with `NX`, `XX`, `GT` and `LT`: a key without an end lasts longer than any.
    private static func isAllowed(_ end: UInt64?, after before: UInt64?, _ condition: LifetimeCondition) -> Bool {
        let (new, old) = (end ?? .max, before ?? .max)
        return !(condition.contains(.isEndless) && before != nil) && !(condition.contains(.hasEnd) && before == nil)
            && !(condition.contains(.grows) && new <= old) && !(condition.contains(.shrinks) && new >= old)
    }

    /// Twice the number: clients add halves to what is above 0, and nothing else.
    private static func halves(_ text: [UInt8]) -> Int64? {
        let string = String(decoding: text, as: UTF8.self)
        guard string.hasSuffix(".5") else { return Int64(string).map { $0 * 2 } }
        return Int64(string.dropLast(2)).map { $0 * 2 + 1 }
    }

    /// What a write makes of a value, and what it answers.
    private static func execute(_ write: KeyOperation, on present: [UInt8]?) -> (value: [UInt8]?, reply: KeyReply) {
        switch write {
        case .put(let value): return (value, .put)
        case .append(let value):
            let longer = (present ?? []) + value
            return (longer, .appended(length: longer.count))
        case .delete: return (nil, .deleted(existed: present != nil))
        case .compareAndSet(let expected, let value):
            return expected == present ? (value, .compared(succeeded: true)) : (present, .compared(succeeded: false))
        }
    }
}

extension KeyCondition {
    /// `nil`: that hangs on the key's version.
    fileprivate func holds(of held: KeyModel.Held?) -> Bool? {
        switch self {
        case .always: true
        case .absent: held == nil
        case .present: held != nil
        case .equal(let value): held?.value == value
        case .unchanged(let value, let end): held.map { $0.value == value && $0.end == end } ?? false
        case .version: nil
        }
    }
}
