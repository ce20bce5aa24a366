internal import FlotillaClientCore
internal import Keyspace
internal import Synchronization

/// A held lock. It renews its TTL until it is released, lost or deinitialized.
///
/// A paused process cannot notice a loss. Pass `fencingToken` to the protected resource, which must refuse lower ones.
public final class FlotillaLock: Sendable {
    private final class Shared: Sendable {
        let claim: Mutex<LockClaim>

        init(_ claim: LockClaim) { self.claim = Mutex(claim) }

        var held: LockClaim? { claim.withLock { ClientClock.now < $0.lostAt ? $0 : nil } }
    }

    static let retryDelay: Duration = .milliseconds(100)

    /// The key's version at the acquisition. Every later holder gets a higher one.
    public let fencingToken: UInt64
    private let client: FlotillaClient
    private let shared: Shared
    private let renewals: Task<Void, Never>

    init(_ claim: LockClaim, fencingToken: UInt64, _ client: FlotillaClient) {
        let shared = Shared(claim)
        (self.fencingToken, self.client, self.shared) = (fencingToken, client, shared)
        renewals = Task { await Self.renew(shared, client) }
    }

    deinit { renewals.cancel() }

    /// False once the key has another owner, or three quarters of the TTL have passed without a renewal.
    public var isHeld: Bool { shared.held != nil }

    /// The time until another client can acquire the lock, counted from sending the last successful renewal.
    public var remaining: Duration { max(.zero, shared.claim.withLock { $0.expiresAt } - ClientClock.now) }

    /// Returns when `isHeld` is false, or the task is cancelled.
    public func waitUntilLost() async {
        // It checks local state only, and does not depend on the response to a renewal.
        while let claim = shared.held,
            await ClientClock.sleep(until: min(claim.lostAt, ClientClock.now + Self.retryDelay))
        {}
    }

    /// Deletes the key if this holder still owns it. If that fails, the key expires. It also works in a cancelled task.
    public func release() async {
        renewals.cancel()
        let remaining = isHeld ? remaining : .zero
        await client.release(
            shared.claim.withLock { claim in
                claim.end()
                return claim
            }, expiringIn: remaining)
    }

    private static func renew(_ shared: Shared, _ client: FlotillaClient) async {
        var sentAt = ClientClock.now
        while let claim = shared.held, await ClientClock.sleep(until: max(claim.renewAt, sentAt + retryDelay)),
            shared.held != nil
        {
            sentAt = ClientClock.now
            guard let outcome = try? await client.transact(claim.renewal, until: claim.lostAt) else { continue }
            shared.claim.withLock { $0.finishRenewal(outcome, sentAt: sentAt, now: ClientClock.now) }
        }
    }
}

/// The lock of `withLock` was lost before the body returned.
public struct LockLostError: Error, Sendable, Equatable, CustomStringConvertible {
    package init() {}

    public var description: String { "the lock was lost: it could not be renewed in time, or its key was changed" }
}
