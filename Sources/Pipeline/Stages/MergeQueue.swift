/// Groups commands into batches, and decides when each batch is forwarded. Times are in nanoseconds.
///
/// A prompt client sends its next command as soon as it has a reply. Such clients settle into two or more sets that take
/// turns, and each set pays for a Raft round. So a batch waits for a large batch of prompt clients that is in flight, as it
/// would at the leader, and then for their next commands. The second wait is no longer than the round that it saves.
///
///     free ──large batch sent──> in flight ──response──> returning ──most are back, or timeout──> free
package struct MergeQueue<Key: Hashable & Sendable, Command: Sendable>: Sendable {
    package struct Batch: Sendable {
        package let key: Key
        package fileprivate(set) var commands: [Command] = []
        fileprivate var promptCount: Int = 0

        /// Later commands wait for it. Call `noteSent` and `noteResponse` for such a batch.
        package var isAwaited: Bool { promptCount >= MergeQueue.promptCountMin }
    }

    /// The prompt commands that a key's next batch can expect.
    private struct Expectation: Sendable {
        var inFlight: Int = 0
        /// The value of `promptArrivals` once the clients that have their replies are back.
        var arrivals: Int = 0
        var deadline: UInt64 = 0
    }

    /// A command is prompt if it starts this soon after its connection's last result.
    package static var promptNanosecondsMax: UInt64 { 2_000_000 }
    /// Fewer commands are not worth a wait.
    private static var promptCountMin: Int { 6 }
    /// So many commands make the cost of a round small, and never wait.
    private static var heldCountMax: Int { 96 }
    private static var heldNanosecondsMax: UInt64 { 5_000_000 }

    private let countMax: Int
    private var batches: [(batch: Batch, since: UInt64)] = []
    /// The index of each key's last batch.
    private var open: [Key: Int] = [:]
    private var expectations: [Key: Expectation] = [:]
    /// Counts commands of all keys, because a client may follow a write with a read.
    private var promptArrivals: Int = 0
    private var isCheckDue: Bool = false
    private var timer: UInt64?

    package init(countMax: Int) { self.countMax = countMax }

    /// Returns true if `takeDue` must be called after the event loop's turn.
    package mutating func append(_ command: Command, key: Key, isPrompt: Bool, now: UInt64) -> Bool {
        // Most commands belong to the batch of their predecessor, which saves hashing.
        var index = batches.last?.batch.key == key ? batches.count - 1 : open[key] ?? batches.count
        if index == batches.count || batches[index].batch.commands.count == countMax {
            (index, open[key]) = (batches.count, batches.count)
            batches.append((Batch(key: key), now))
        }
        batches[index].batch.commands.append(command)
        if isPrompt {
            batches[index].batch.promptCount += 1
            promptArrivals += 1
        }
        return !exchange(&isCheckDue, with: true)
    }

    /// - Parameter firedTimer: the time of the timer that caused this call, if any.
    /// - Returns: the batches to forward, and the time of a timer to start.
    package mutating func takeDue(now: UInt64, firedTimer: UInt64? = nil) -> (batches: [Batch], timer: UInt64?) {
        isCheckDue = false
        if firedTimer == timer { timer = nil }
        var (due, next) = ([Batch](), UInt64.max)
        open.removeAll(keepingCapacity: true)
        for waiting in exchange(&batches, with: []) {
            guard let end = endOfWait(of: waiting.batch, since: waiting.since), now < end else {
                due.append(waiting.batch)
                continue
            }
            (open[waiting.batch.key], next) = (batches.count, min(next, end))
            batches.append(waiting)
        }
        guard next < timer ?? .max else { return (due, nil) }
        timer = next
        return (due, next)
    }

    private func endOfWait(of batch: Batch, since: UInt64) -> UInt64? {
        guard let expected = expectations[batch.key], batch.commands.count < Self.heldCountMax else { return nil }
        // The last few clients may have nothing more to send.
        let missing = expected.inFlight + max(0, expected.arrivals - promptArrivals)
        return 8 * missing > batch.commands.count ? min(expected.deadline, since + Self.heldNanosecondsMax) : nil
    }

    package mutating func noteSent(_ batch: Batch, now: UInt64) {
        if expectations[batch.key] == nil {
            expectations = expectations.filter { $0.value.inFlight > 0 || now < $0.value.deadline }
        }
        let inFlight = expectations[batch.key]?.inFlight ?? 0
        expectations[batch.key] = Expectation(
            inFlight: inFlight + batch.promptCount, deadline: now + Self.heldNanosecondsMax)
    }

    /// Returns true if `takeDue` must be called after the event loop's turn.
    package mutating func noteResponse(to batch: Batch, sentAt: UInt64, now: UInt64) -> Bool {
        guard var expected = expectations[batch.key] else { return false }
        expected.inFlight -= batch.promptCount
        expected.arrivals = max(now < expected.deadline ? expected.arrivals : 0, promptArrivals) + batch.promptCount
        expected.deadline = now + min(now - sentAt, Self.promptNanosecondsMax)
        expectations[batch.key] = expected
        return !batches.isEmpty && !exchange(&isCheckDue, with: true)
    }
}
