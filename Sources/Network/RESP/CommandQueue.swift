package import FlotillaDataModel
package import Keyspace

/// Orders the key commands of one Redis connection.
///
/// Commands run in rounds, one round at a time. A round is usually one `CommandBatch`, which needs one fsync or one
/// ReadIndex. Local writes that cannot be batched run as concurrent requests instead, because the log orders them.
package struct CommandQueue: Sendable {
    /// The node's view of the cluster. A stale view costs extra rounds, but never reorders commands.
    package struct Topology: Sendable {
        let map: ShardMap?
        let ledGroup: GroupID?
        let logsBatches: Bool
        let batchesScripts: Bool

        package init(map: ShardMap?, ledGroup: GroupID?, logsBatches: Bool, batchesScripts: Bool = false) {
            self.batchesScripts = batchesScripts
            (self.map, self.ledGroup, self.logsBatches) = (map, ledGroup, logsBatches)
        }

        fileprivate func shard(_ slot: Int) -> ShardID { Slot.shard(ofSlot: slot, shardCount: map?.shardCount ?? 0) }
        fileprivate func owner(_ slot: Int) -> GroupID? { map?.row(shard(slot))?.gid }
    }

    package struct Request: Sendable {
        package let batch: CommandBatch
        package let session: SessionStamp?
        package let forwards: Bool
        /// No later command of the connection starts before its result.
        package let isAlone: Bool
    }

    package enum Completion: Sendable {
        /// The command's results are `outcome.answers[range]`.
        case executed(number: Int, outcome: CommandOutcome, range: Range<Int>)
        case failed(number: Int, slot: Int, KvError)
    }

    private struct Entry: Sendable {
        let number: Int
        let transaction: Transaction
        let session: SessionStamp?

        func isBatchable(after first: Transaction) -> Bool { session == nil && transaction.isBatchable(after: first) }
    }

    private static let windowMin: Int = 16
    private static let abandoned: KvError = KvError(
        .busy, "not executed, because an earlier write has an unknown outcome")

    private let isProxy: Bool
    /// The commands of the current round come first.
    private var entries: [Entry] = []
    /// The transactions in the current round's batch, or 0 if its requests are concurrent.
    private var batchCount: Int = 0
    /// One for each request of the current round.
    private var results: [Result<CommandOutcome, KvError>?] = []
    private var pendingResults: Int = 0
    /// Limits the next batch. It shrinks when only short prefixes are executed, so that resubmitting stays linear.
    private var window: Int = CommandBatch.countMax
    /// The first command was refused in a concurrent round, and may now be forwarded.
    private var retriesAlone: Bool = false
    package private(set) var payloadBytes: Int = 0

    package init(isProxy: Bool) { self.isProxy = isProxy }

    package var count: Int { entries.count }
    package var canStartRound: Bool { results.isEmpty && !entries.isEmpty }
    package var startsWithScript: Bool { entries.first?.transaction.traits.contains(.script) ?? false }

    package mutating func append(_ transaction: Transaction, session: SessionStamp?, number: Int) {
        entries.append(Entry(number: number, transaction: transaction, session: session))
        payloadBytes += transaction.payloadBytes
    }

    /// Removes commands that are not in the current round, and returns their numbers.
    package mutating func removeWaiting(where isRemoved: (_ number: Int) -> Bool) -> [Int] {
        let started = results.isEmpty ? 0 : max(batchCount, results.count)
        var removed: [Int] = []
        for (index, entry) in exchange(&entries, with: []).enumerated() {
            if index >= started, isRemoved(entry.number) {
                removed.append(entry.number)
                payloadBytes -= entry.transaction.payloadBytes
            } else {
                entries.append(entry)
            }
        }
        return removed
    }

    /// Starts a round. Requires `canStartRound`.
    ///
    /// - Parameter submit: gets each request with its index. It returns false if a later request could overtake this one.
    package mutating func startRound(in topology: Topology, submit: (Int, Request) -> Bool) {
        let head: Entry = entries[0]
        let isBatchable = (!startsWithScript || topology.batchesScripts) && head.isBatchable(after: head.transaction)
        let isBatch: Bool = head.transaction.isRead || isBatchable && topology.logsBatches
        let concurrent: Int = exchange(&retriesAlone, with: false) || isBatch ? 1 : concurrentWrites(in: topology)
        if concurrent > 1 {
            batchCount = 0
            for entry in entries[..<concurrent] {
                results.append(nil)
                let request: Request = Request(
                    batch: CommandBatch(entry.transaction), session: entry.session, forwards: false, isAlone: false)
                guard submit(results.count - 1, request) else { break }
            }
        } else {
            batchCount = isBatch && isBatchable ? batchLength(in: topology) : 1
            results.append(nil)
            let batch: CommandBatch = CommandBatch(
                head.transaction, rest: entries[1..<batchCount].map { $0.transaction })
            _ = submit(0, Request(batch: batch, session: head.session, forwards: isProxy, isAlone: true))
        }
        pendingResults = results.count
    }

    private func batchLength(in topology: Topology) -> Int {
        guard entries.count > 1 else { return 1 }
        let head: Transaction = entries[0].transaction
        let hasOneGroup: Bool = topology.map?.groups.count == 1
        let owner: GroupID? = topology.owner(head.slot)
        var (length, bytes, commands): (Int, Int, Int) = (1, head.payloadBytes, head.commands.count)
        for index in 1..<min(entries.count, window) {
            let entry: Entry = entries[index]
            bytes += entry.transaction.payloadBytes
            commands += entry.transaction.commands.count
            guard entry.isBatchable(after: head), bytes <= CommandBatch.payloadBytesMax,
                commands <= CommandBatch.commandsMax,
                hasOneGroup || topology.owner(entry.transaction.slot) == owner
            else { break }
            // Reads between writes go through the log. Those after the last write need not.
            if entry.transaction.isRead == head.isRead { length = index + 1 } else if head.isRead { break }
        }
        return length
    }

    private func concurrentWrites(in topology: Topology) -> Int {
        let slot: Int = entries[0].transaction.slot
        // A script reaches the log later than the writes after it, and pops are forwarded.
        let excluded: CommandTraits = isProxy ? [.script, .consumes] : .script
        let writes: ArraySlice<Entry> = entries.prefix {
            !$0.transaction.isRead && $0.transaction.traits.isDisjoint(with: excluded) && $0.transaction.pop == nil
        }
        guard isProxy else { return writes.count }
        guard let map = topology.map, let row = map.row(topology.shard(slot)), row.gid == topology.ledGroup,
            row.move?.phase != .moving
        else { return 1 }
        // A refused write can be forwarded only if no later one was executed, and a freeze refuses only one shard.
        return writes.prefix {
            map.groups.count == 1 || topology.shard($0.transaction.slot) == topology.shard(slot)
        }.count
    }

    /// Records a request's result. Once the round is complete, it returns the finished commands in order.
    package mutating func finish(_ index: Int, _ result: Result<CommandOutcome, KvError>) -> [Completion] {
        results[index] = result
        pendingResults -= 1
        guard pendingResults == 0 else { return [] }
        var completions: [Completion] = batchCount > 0 ? completeBatch(result) : completeConcurrentWrites()
        // A write with an unknown outcome may still execute, after any command that started now.
        for case .failure(let error)? in results where error.code == .outcomeUnknown {
            completions += entries[completions.count...].map { Self.fail($0, Self.abandoned) }
        }
        for index in completions.indices { payloadBytes -= entries[index].transaction.payloadBytes }
        entries.removeFirst(completions.count)
        if entries.isEmpty, entries.capacity > 4 * Self.windowMin { entries = [] }
        results.removeAll(keepingCapacity: results.count == 1)
        return completions
    }

    private mutating func completeBatch(_ result: Result<CommandOutcome, KvError>) -> [Completion] {
        var completions: [Completion] = []
        completions.reserveCapacity(batchCount)
        switch result {
        case .success(let outcome) where batchCount == 1:
            completions.append(.executed(number: entries[0].number, outcome: outcome, range: outcome.answers.indices))
        case .success(let outcome):
            var start: Int = 0
            for index in 0..<batchCount {
                let end: Int = start + entries[index].transaction.commands.count
                guard end <= outcome.answers.count || index == 0 else { break }
                completions.append(
                    .executed(
                        number: entries[index].number, outcome: outcome, range: start..<min(end, outcome.answers.count))
                )
                start = end
            }
        case .failure(let error):
            // Trying the others one by one would repeat the wait for a leader or a migration for each of them.
            let affectsAll: Bool =
                error.code == .outcomeUnknown
                || error.code.isTransient && error.code != .wrongGroup
                    && error.message != CommandRefusal.scriptConflict.message
            completions += entries[..<(affectsAll ? batchCount : 1)].map { Self.fail($0, error) }
        }
        window = min(
            max(2 * (completions.count < batchCount ? completions.count : window), Self.windowMin),
            CommandBatch.countMax)
        return completions
    }

    private mutating func completeConcurrentWrites() -> [Completion] {
        var count: Int = results.count
        while isProxy, count > 0, case .failure(let error)? = results[count - 1], error.code.isTransient { count -= 1 }
        retriesAlone = count < results.count
        return zip(entries, results[..<count].compactMap { $0 }).map { entry, result in
            switch result {
            case .success(let outcome):
                .executed(number: entry.number, outcome: outcome, range: outcome.answers.indices)
            case .failure(let error): Self.fail(entry, error)
            }
        }
    }

    private static func fail(_ entry: Entry, _ error: KvError) -> Completion {
        .failed(number: entry.number, slot: entry.transaction.slot, error)
    }
}
