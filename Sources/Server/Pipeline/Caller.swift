internal import FlotillaAuth
internal import Keyspace
internal import RaftHost
internal import Synchronization

/// The gRPC call or Redis connection that a request arrived on.
public final class Caller: Sendable {
    /// Sessions are counted per origin.
    let origin: SessionOrigin
    /// In `HostClock.nanoseconds`.
    private let deadline: UInt64?
    private let isCancelled: Atomic<Bool> = Atomic(false)

    private let identity: Mutex<Principal>
    private let lastToken: Mutex<(token: [UInt8], mask: SessionMask, masked: [UInt8])?> = Mutex(nil)

    init(_ principal: Principal = .anonymous, origin: SessionOrigin, timeoutNanoseconds: UInt64? = nil) {
        identity = Mutex(principal)
        self.origin = origin
        deadline = timeoutNanoseconds.map { HostClock.nanoseconds() + min($0, 1 << 62) }
    }

    /// A Redis connection changes it only while it has no request in flight.
    var principal: Principal {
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

    func cancel() { isCancelled.store(true, ordering: .relaxed) }

    var hasExpired: Bool { deadline.map { $0 <= HostClock.nanoseconds() } ?? false }

    /// Nobody would receive a response.
    var isGone: Bool { isCancelled.load(ordering: .relaxed) || hasExpired }

    var remainingTime: Duration? { deadline.map { .nanoseconds($0 - min($0, HostClock.nanoseconds())) } }
}
