public import Bytes
public import Keyspace

/// The requests of one stream to a node that are without an answer: who waits for which, until when, and which of them
/// may have left this process.
///
/// Requests get their ids here and are queued by the caller, who says what is taken from the queue to be sent. Whoever
/// comes back from an input is told what became of the request, and is told once: an answer reaches whoever asked, and
/// nobody else.
///
/// A node that goes on answering others is alive, and what it has not answered waits there: to send it again, to this
/// node or another one, would only add to what it has to do. So a request is given up when the node has said nothing for
/// its patience, or at its end.
///
/// What each request passes is inlinable, so that it is made for the caller's waiters.
///
/// - Parameter Waiter: whatever the caller resumes.
@usableFromInline
package struct SessionWindow<Waiter: Sendable>: Sendable {
    /// A request's id, and when time must be told at the latest; `nil`: as was said before.
    @usableFromInline
    package struct Ticket {
        @usableFromInline package var id: UInt64
        @usableFromInline package var alarm: Duration?

        @inlinable init(id: UInt64, alarm: Duration?) { (self.id, self.alarm) = (id, alarm) }
    }

    @usableFromInline package typealias Told = (waiter: Waiter, outcome: AskOutcome)

    @usableFromInline
    struct Waiting: Sendable {
        @usableFromInline var waiter: Waiter
        @usableFromInline var deadline: Duration
        @usableFromInline var patience: Patience
        @usableFromInline var isAbandoned: (@Sendable () -> Bool)?
        @usableFromInline var isWithdrawn: Bool = false

        @inlinable init(
            _ waiter: Waiter, deadline: Duration, _ patience: Patience, _ isAbandoned: (@Sendable () -> Bool)?
        ) {
            (self.waiter, self.deadline, self.patience, self.isAbandoned) = (waiter, deadline, patience, isAbandoned)
        }
    }

    @usableFromInline var nextID: UInt64 = 1
    @usableFromInline var waiting: [UInt64: Waiting] = [:]
    /// Requests up to this id may have been handed to the network: callers take ids and queue in any order, so what
    /// counts is the largest id that was taken from the queue.
    @usableFromInline var takenThrough: UInt64 = 0
    /// When time is told next: never after the earliest deadline, and often before it, since most requests have their
    /// answer long before. `nil`: not before the next request.
    @usableFromInline var alarm: Duration?
    /// When the last answer came.
    @usableFromInline var heardAt: Duration?
    /// The stream has ended: nothing is sent or answered any more.
    @usableFromInline package private(set) var isBroken = false

    @usableFromInline var isConnecting: Bool

    /// - Parameter isConnecting: requests wait only briefly until `connected` is called.
    package init(isConnecting: Bool = false) { self.isConnecting = isConnecting }

    /// The node has completed the handshake. Waiting requests get their full patience from now.
    package mutating func connected(now: Duration) { (isConnecting, heardAt) = (false, now) }

    /// A powered-off host must leave time for the other nodes. The connection attempt continues, so a slow node is
    /// reached in a later round.
    @usableFromInline
    static func connectWait(_ patience: Patience, now: Duration) -> Duration {
        min(patience.silence, .milliseconds(500), max(.milliseconds(50), (patience.end - now) / 6))
    }

    /// Takes a request; `nil` once broken: it was not sent.
    ///
    /// - Parameter isAbandoned: if it returns true when the request leaves the queue, the request is not sent.
    @inlinable
    package mutating func send(
        _ waiter: Waiter, _ patience: Patience, withdrawIf isAbandoned: (@Sendable () -> Bool)? = nil, now: Duration
    ) -> Ticket? {
        guard !isBroken else { return nil }
        let id = nextID
        nextID += 1
        invariant(waiting[id] == nil, "request \(id) of a session waits already")
        let wait: Duration = isConnecting ? Self.connectWait(patience, now: now) : patience.silence
        let deadline = min(now + wait, patience.end)
        waiting[id] = Waiting(waiter, deadline: deadline, patience, isAbandoned)
        if let alarm, alarm <= deadline { return Ticket(id: id, alarm: nil) }
        alarm = deadline
        return Ticket(id: id, alarm: deadline)
    }

    package func isWaiting(_ id: UInt64) -> Bool { waiting[id] != nil }

    /// The queue had no room for the request: whoever waits for it, if he does still.
    package mutating func refused(_ id: UInt64) -> Waiter? { waiting.removeValue(forKey: id)?.waiter }

    /// What was taken from the queue to be sent: what is still waited for. The rest was given up, and its callers were
    /// told that it never left.
    @inlinable
    package mutating func taken(_ queued: [KvRequest]) -> [KvRequest] {
        let requests = queued.allSatisfy { isWanted($0.id) } ? queued : queued.filter { isWanted($0.id) }
        for request in requests { takenThrough = max(takenThrough, request.id) }
        return requests
    }

    /// A request that is withdrawn here is given up at its deadline, even if the node answers others.
    @inlinable
    mutating func isWanted(_ id: UInt64) -> Bool {
        guard let index = waiting.index(forKey: id), !waiting.values[index].isWithdrawn else { return false }
        guard waiting.values[index].isAbandoned?() == true else { return true }
        waiting.values[index].isWithdrawn = true
        return false
    }

    /// Answers that came. Those that nobody waits for any more are dropped.
    @inlinable
    package mutating func received(_ responses: [KvResponse], now: Duration) -> [Told] {
        heardAt = now
        var told: [Told] = []
        told.reserveCapacity(responses.count)
        for response in responses {
            guard let waiting = waiting.removeValue(forKey: response.id) else { continue }
            told.append((waiting.waiter, .answered(response)))
        }
        return told
    }

    /// Gives up what is late, and says when time must be told again; `nil`: not before the next request.
    package mutating func time(_ now: Duration) -> (told: [Told], alarm: Duration?) {
        var late: [UInt64] = []
        for (id, row) in waiting where row.deadline <= now {
            let silentUntil = heardAt.map { $0 + row.patience.silence } ?? now
            if !row.isWithdrawn, now < row.patience.end, now < silentUntil {
                waiting[id]?.deadline = min(silentUntil, row.patience.end)
            } else {
                late.append(id)
            }
        }
        let told = late.sorted().compactMap { giveUp($0) }
        alarm = waiting.values.map(\.deadline).min()
        return (told, alarm)
    }

    /// The stream has ended.
    package mutating func failed() -> [Told] {
        isBroken = true
        alarm = nil
        return waiting.keys.sorted().compactMap { giveUp($0) }
    }

    private mutating func giveUp(_ id: UInt64) -> Told? {
        guard let waiting = waiting.removeValue(forKey: id) else { return nil }
        return (waiting.waiter, id <= takenThrough && !waiting.isWithdrawn ? .lost : .notSent)
    }
}
