internal import Bytes
internal import Engines
internal import Keyspace
internal import RaftLog

/// Takes the steps of a transaction, one after the other, on what is stored of their keys.
struct TransactionRun {
    struct Key {
        /// As the steps so far leave it.
        var record: KeyRecord?
        /// A row is there, even if the key has ended, and then its end.
        let isStored: Bool
        let storedEnd: Milliseconds?
        var isChanged = false
    }

    /// What is stored.
    protocol Store {
        /// A key's record, as its row.
        func row(of key: [UInt8]) throws(EngineError) -> [UInt8]?
        /// Keys that have rows, in order and at most so many, from one to below another.
        func keys(from lower: [UInt8], to upper: [UInt8], limit: Int) throws(EngineError) -> [[UInt8]]
    }

    /// Bytes that a step reads of many keys before it leaves the rest for later: one with a single large value still does its
    /// work.
    private static let manyBytesMax = 1 << 20
    private static let pageKeys = 256
    /// What looking at a key costs, in bytes: also one that has ended, or is known.
    private static let lookBytes = 64

    /// By the shard's time, at which all steps are taken.
    let now: Milliseconds
    /// What the keys have that are written.
    let version: UInt64
    private(set) var keys: [[UInt8]: Key] = [:]
    /// In the order in which the steps came to them.
    private(set) var order: [[UInt8]] = []
    private(set) var answers: [KeyAnswer] = []
    private var bytes = 0
    private var answerBytes = 0

    init(now: Milliseconds, version: UInt64) {
        self.now = now
        self.version = version
    }

    enum End {
        /// What `keys` says is to be written.
        case done
        /// A step has not come about, and so none has.
        case nothing
        case tooLarge
    }

    mutating func run(_ transaction: KvTransaction, on store: some Store) throws(EngineError) -> End {
        for expected in transaction.guards {
            let key = try find(expected.key, store)
            keys[expected.key] = key
            if bytes > Limits.transactionBytesMax { return .tooLarge }
            guard expected.condition.holds(of: key.record) else { return .nothing }
        }
        answers.reserveCapacity(transaction.steps.count)
        var skipped = 0
        for step in transaction.steps {
            let answer = skipped > 0 ? .done(false) : try take(step, store)
            if skipped > 0 {
                skipped -= 1
            } else if case .check(_, let count) = step.action, !answer.cameAbout {
                skipped = count
            }
            answers.append(answer)
            answerBytes += answer.payloadBytes
            if bytes + answerBytes > Limits.transactionBytesMax || answerBytes > Limits.transactionAnswersMax {
                return .tooLarge
            }
            // What is to be gone may have been.
            if transaction.isAllOrNothing, !answer.cameAbout, step.action != .delete() { return .nothing }
        }
        return .done
    }

    private mutating func take(_ step: KeyStep, _ store: some Store) throws(EngineError) -> KeyAnswer {
        switch step.action {
        case .list(let start, let limit):
            var pairs: [KvPair] = []
            try forEach(step.key, from: start, limit: limit, store) { name, key in
                pairs.append(KvPair(key: name, value: key.record?.value ?? []))
            }
            return .pairs(pairs)
        case .deleteAll(let limit):
            return try take(KeyStep(step.key, .deleteRange(from: [], to: [], limit: limit)), store)
        case .deleteRange(let start, let end, let limit):
            var count = 0
            try forEach(step.key, from: start, to: end, limit: limit, store) { _, key in
                (key.record, key.isChanged) = (nil, true)
                count += 1
            }
            return .number(Int64(count))
        case .rename(let other, let replaces), .copy(let other, let replaces):
            var key = try find(step.key, store)
            // It is looked for once more, as it is now.
            keys[step.key] = key
            var target = try find(other, store)
            let answer: KeyAnswer
            if case .rename = step.action {
                answer = rename(&key, &target, replaces: replaces, isSame: other == step.key)
            } else {
                answer = copy(key, &target, replaces: replaces, isSame: other == step.key)
            }
            bytes += target.record?.value.count ?? 0
            if other != step.key { keys[other] = target }
            keys[step.key] = key
            return answer
        default:
            var key = try find(step.key, store)
            let before = key.record?.value.count ?? 0
            let answer = step.action.take(on: &key.record, now: now, version: version)
            if answer.cameAbout, step.action.writes { key.isChanged = true }
            bytes += max(0, (key.record?.value.count ?? 0) - before)
            keys[step.key] = key
            return answer
        }
    }

    /// Takes the key out of the table, so that its value can be changed in place.
    private mutating func find(_ name: [UInt8], _ store: some Store) throws(EngineError) -> Key {
        if let known = keys.removeValue(forKey: name) { return known }
        order.append(name)
        guard let row = try store.row(of: name) else { return Key(record: nil, isStored: false, storedEnd: nil) }
        bytes += row.count
        let end = ShardRows.end(ofRecord: row)
        let isOver = end.map { $0 <= now } ?? false
        return Key(record: isOver ? nil : KeyRecord(row: row), isStored: true, storedEnd: end)
    }

    /// The keys that are there and begin so, as the steps before have left them.
    private mutating func forEach(
        _ prefix: [UInt8], from start: [UInt8], to end: [UInt8] = [], limit: Int, _ store: some Store,
        _ body: ([UInt8], inout Key) -> Void
    ) throws(EngineError) {
        var lower = start.lexicographicallyPrecedes(prefix) ? prefix : start
        // No other begins so: a prefix with a whole tag has a byte that another one can follow.
        guard var upper = successor(ofPrefix: prefix) else { return }
        if !end.isEmpty, end.lexicographicallyPrecedes(upper) { upper = end }
        guard lower.lexicographicallyPrecedes(upper) else { return }
        let bytesMax = bytes + Self.manyBytesMax
        var count = 0
        while true {
            let stored = try store.keys(from: lower, to: upper, limit: Self.pageKeys)
            let end = stored.count < Self.pageKeys ? upper : (stored.last ?? []) + [0]
            let own = keys.keys.filter { !$0.lexicographicallyPrecedes(lower) && $0.lexicographicallyPrecedes(end) }
            for name in Set(stored).union(own).sorted(by: { $0.lexicographicallyPrecedes($1) }) {
                // Where much has ended and waits to be removed, there may be nothing to show for it: then it is too large.
                guard count < limit, bytes < bytesMax || count == 0, bytes <= Limits.transactionBytesMax else { return }
                bytes += Self.lookBytes
                var key = try find(name, store)
                if key.record != nil {
                    count += 1
                    body(name, &key)
                }
                keys[name] = key
            }
            guard end != upper else { return }
            lower = end
        }
    }

    private func rename(_ key: inout Key, _ target: inout Key, replaces: Bool, isSame: Bool) -> KeyAnswer {
        guard key.record != nil else { return .refused(.noSuchKey) }
        guard !isSame else { return .done(replaces) }
        guard replaces || target.record == nil else { return .done(false) }
        (target.record, key.record) = (key.record, nil)
        target.record?.version = version
        (target.isChanged, key.isChanged) = (true, true)
        return .done(true)
    }

    private func copy(_ key: Key, _ target: inout Key, replaces: Bool, isSame: Bool) -> KeyAnswer {
        guard key.record != nil, !isSame, replaces || target.record == nil else { return .done(false) }
        target.record = key.record
        target.record?.version = version
        target.isChanged = true
        return .done(true)
    }
}

extension KvTransaction {
    static let tooLarge =
        """
        the transaction would read and write more than \(Limits.transactionBytesMax) bytes, or write and return \
        more than \(Limits.transactionAnswersMax) bytes; split it
        """
}
