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

    init(origin: SessionOrigin, timeoutNanoseconds: UInt64? = nil) {
        self.origin = origin
        deadline = timeoutNanoseconds.map { HostClock.nanoseconds() + min($0, 1 << 62) }
    }

    func cancel() { isCancelled.store(true, ordering: .relaxed) }

    var hasExpired: Bool { deadline.map { $0 <= HostClock.nanoseconds() } ?? false }

    /// Nobody would receive a response.
    var isGone: Bool { isCancelled.load(ordering: .relaxed) || hasExpired }

    var remainingTime: Duration? { deadline.map { .nanoseconds($0 - min($0, HostClock.nanoseconds())) } }
}
