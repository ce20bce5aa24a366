internal import Synchronization

/// Decides the steps of a graceful stop. The replica runs until the end.
///
///     grace ──no recent pop──> draining ──connections and requeues ended──> finishing ──all answered──> stop
///
/// A worker may store a popped job again with its next command, as Sidekiq's scheduler and Celery do. The grace period
/// therefore stops only consuming commands. While draining, the node accepts only forwarded requests, and a leader
/// transfers leadership as soon as no write depends on it. While finishing, it accepts no request.
package struct Shutdown: Sendable {
    package enum Step: Sendable, Equatable {
        /// Close the listeners and send GOAWAY, while requests are still accepted.
        case redirectClients
        /// Stop the Redis listener, and call `CommandScheduler.stop` for each connection.
        case drainConnections
        case transferLeadership
        /// Close the remaining Redis connections, which requeues their undelivered elements.
        case closeConnections
        case stop(isComplete: Bool)
    }

    /// All times are in milliseconds. `advance` must be called at this interval.
    package static let pollInterval: UInt64 = 5
    private static let grace: UInt64 = 1_000
    private static let transferInterval: UInt64 = 500
    /// If all nodes stop together, they keep their quorum for each other's grace periods.
    private static let redisLinger: UInt64 = grace + 400
    /// The latest time of each step. The last is below the 10 s after which Docker sends SIGKILL.
    package static let deadlines: (drain: UInt64, transfer: UInt64, close: UInt64, stop: UInt64) = (
        2_000, 3_000, 5_000, 7_000
    )

    private let work: OpenWork
    private let linger: UInt64
    private var redirectsClients: Bool
    private var start: UInt64?
    private var nextTransfer: UInt64 = 0
    private var (hasClosed, isFinishing): (Bool, Bool) = (false, false)

    /// - Parameter redirectsClients: false for a replica, whose gRPC listener also serves Raft.
    package init(_ work: OpenWork, hasRedisPeers: Bool, redirectsClients: Bool = false) {
        self.redirectsClients = redirectsClients
        (self.work, linger) = (work, hasRedisPeers ? Self.redisLinger : 0)
    }

    package mutating func advance(now: UInt64, isLeader: Bool) -> Step? {
        guard let elapsed = start.map({ now - $0 }) else {
            start = now
            work.admit(.nonConsuming)
            return nil
        }
        if work.admitsClients {
            let last = work.lastConsumption.load(ordering: .relaxed)
            guard last == 0 || now >= last + Self.grace || elapsed >= Self.deadlines.drain else { return nil }
            if exchange(&redirectsClients, with: false) { return .redirectClients }
            work.admit(.forwarded)
            return .drainConnections
        }
        let hasWrites = work.count(.leaderWrite) > 0
        if isFinishing, !hasWrites, work.count(.request) == 0 { return .stop(isComplete: true) }
        if elapsed >= Self.deadlines.stop { return .stop(isComplete: false) }
        if isLeader, elapsed >= nextTransfer, !hasWrites || elapsed >= Self.deadlines.transfer {
            nextTransfer = elapsed + Self.transferInterval
            return .transferLeadership
        }
        if elapsed >= Self.deadlines.close, !exchange(&hasClosed, with: true) { return .closeConnections }
        if elapsed >= linger, work.count(.client) == 0 {
            isFinishing = true
            work.admit(.none)
        }
        return nil
    }
}
