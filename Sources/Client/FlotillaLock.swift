internal import FlotillaClientCore
public import Keyspace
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
    /// A lock that is released sooner costs no watch. The watch's listing covers this time.
    private static let watchDelay: Duration = .milliseconds(250)
    private static let watchRetryDelay: Duration = .seconds(1)

    /// The key's version at the acquisition. Every later holder gets a higher one.
    public let fencingToken: UInt64
    private let client: FlotillaClient
    private let shared: Shared
    private let renewals: Task<Void, Never>

    init(_ claim: LockClaim, fencingToken: UInt64, _ client: FlotillaClient) {
        let shared = Shared(claim)
        (self.fencingToken, self.client, self.shared) = (fencingToken, client, shared)
        renewals = Task {
            // Leaving the scope cancels the watch.
            async let _ = Self.watch(shared, client)
            await Self.renew(shared, client)
        }
    }

    deinit { renewals.cancel() }

    /// Makes a transaction in the slot of the lock's key fail unless this holder still owns the lock.
    public var ownership: KeyGuard { shared.claim.withLock { $0.ownership } }

    /// False once the key was deleted or changed, or three quarters of the TTL have passed without a renewal.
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

    /// Notices a deleted or changed key before the next renewal does.
    private static func watch(_ shared: Shared, _ client: FlotillaClient) async {
        var delay = watchDelay
        while await ClientClock.sleep(until: ClientClock.now + delay), let key = shared.held?.key {
            delay = watchRetryDelay
            do {
                var isListed = false
                for try await update in client.watch(.key(key), initial: true) {
                    shared.claim.withLock { $0.observe(update, isListed: &isListed) }
                    guard shared.held != nil else { return }
                }
            } catch let error as ClientError where error.code != .unavailable {
                // The cluster refuses this watch, for example before its upgrade or on a full disk.
                delay = max(delay, (shared.held?.renewAt ?? .zero) - ClientClock.now)
            } catch {}
        }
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
