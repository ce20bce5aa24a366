package import FlotillaAuth
package import Keyspace
internal import Synchronization

/// The gRPC call or Redis connection that a request arrived on.
package final class Caller: Sendable {
    /// Sessions are counted per origin.
    package let origin: SessionOrigin
    /// In the nanoseconds of `clock`.
    private let deadline: UInt64?
    private let clock: @Sendable () -> UInt64
    private let isCancelled: Atomic<Bool> = Atomic(false)
    private let timeout: Atomic<UInt64> = Atomic(.max)
    private let isWatched: Atomic<Bool> = Atomic(false)
    private let parent: Caller?

    private let identity: Mutex<Principal>
    private let lastToken: Mutex<(token: [UInt8], mask: SessionMask, masked: [UInt8])?> = Mutex(nil)

    package init(
        _ principal: Principal = .anonymous, origin: SessionOrigin, deadline: UInt64? = nil,
        clock: @escaping @Sendable () -> UInt64 = { 0 }
    ) {
        identity = Mutex(principal)
        (self.origin, self.deadline, self.clock, parent) = (origin, deadline, clock, nil)
    }

    /// For one request of `parent`, which can be cancelled by itself.
    package init(within parent: Caller) {
        identity = Mutex(parent.principal)
        (origin, deadline, clock, self.parent) = (parent.origin, parent.deadline, parent.clock, parent)
    }

    /// A Redis connection changes it only while it has no request in flight.
    package var principal: Principal {
        get { identity.withLock { $0 } }
        set { identity.withLock { $0 = newValue } }
    }

    /// A client keeps its token for many writes, which then share one allocation.
    func masking(_ token: [UInt8], with mask: SessionMask) -> [UInt8] {
        guard token.count == SessionStamp.tokenBytes else { return token }
        return lastToken.withLock { last in
            if let last, last.mask == mask, last.token == token { return last.masked }
            var masked: [UInt8] = token
            mask.apply(to: &masked)
            last = (token, mask, masked)
            return masked
        }
    }

    package func cancel() { isCancelled.store(true, ordering: .relaxed) }

    /// A Redis client has waited this long for a reply and then closed, as it does after a timeout.
    func giveUp(after nanoseconds: UInt64) { timeout.store(nanoseconds, ordering: .relaxed) }

    /// Whether its client has given up on a command that began at `start`, and may have written newer values since.
    func hasGivenUp(onCommandFrom start: UInt64, now: UInt64) -> Bool {
        now - min(now, start) > timeout.load(ordering: .relaxed)
    }

    /// Its Redis connection is open and is being read, so a close would be noticed.
    var isKnownToWait: Bool {
        get { isWatched.load(ordering: .relaxed) }
        set { isWatched.store(newValue, ordering: .relaxed) }
    }

    package var hasExpired: Bool { deadline.map { $0 <= clock() } ?? false }

    /// Nobody would receive a response.
    package var isGone: Bool { isCancelled.load(ordering: .relaxed) || parent?.isGone ?? hasExpired }

    package var remainingTime: Duration? { deadline.map { .nanoseconds($0 - min($0, clock())) } }
}
