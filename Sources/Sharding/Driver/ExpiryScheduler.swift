internal import RaftLog

/// Makes an idle leader log the time, so that expired keys and client sessions are deleted without a write.
struct ExpiryScheduler: Sendable {
    private static let interval: Milliseconds = 10_000
    /// One log entry deletes a limited number of rows.
    private static let backlogInterval: Milliseconds = 100

    private(set) var wakeAt: Milliseconds
    private var hasLoggedTime: Bool = false

    init(now: Milliseconds) { wakeAt = now + Self.interval }

    mutating func run(leads: Bool, _ requests: inout PendingRequests, now: Milliseconds) {
        guard now >= wakeAt else { return }
        if leads, !requests.has(.expiry) { requests.send(.sessions(isBehind: hasLoggedTime), for: .expiry, now: now) }
        (wakeAt, hasLoggedTime) = (now + Self.interval, false)
    }

    mutating func handle(_ response: DriverResponse, _ requests: inout PendingRequests, now: Milliseconds) {
        if response == .sessionIsDue(true) { requests.send(.command(.passTime), for: .expiry, now: now) }
        if response == .done { (wakeAt, hasLoggedTime) = (min(wakeAt, now + Self.backlogInterval), true) }
    }
}
