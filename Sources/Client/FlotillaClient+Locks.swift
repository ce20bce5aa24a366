internal import FlotillaClientCore
internal import Keyspace

/// Locks and elections. A lock is the key `name`, with a TTL. Waiters are not served in order.
extension FlotillaClient {
    package static let lockTTLs: ClosedRange<Duration> = .seconds(1) ... .seconds(86_400)
    private static let labelBytesMax: Int = 512
    private static let releaseTimeoutMin: Duration = .seconds(2)

    /// Waits for a lock by watching it. Once it waits, it outlasts outages. Cancellation throws `unavailable`.
    ///
    /// - Parameters:
    ///   - ttl: how long the lock outlives a dead holder, from 1 s to 24 h.
    ///   - label: identifies the holder to `leader(of:)`, in at most 512 bytes.
    public func lock(_ name: String, ttl: Duration = .seconds(15), label: String = "") async throws(ClientError)
        -> FlotillaLock
    {
        try await lock(key: Array(name.utf8), ttl: ttl, label: label)
    }

    /// Returns `nil` at once if another client holds the lock.
    public func tryLock(_ name: String, ttl: Duration = .seconds(15), label: String = "") async throws(ClientError)
        -> FlotillaLock?
    {
        try await tryLock(key: Array(name.utf8), ttl: ttl, label: label)
    }

    /// Runs `body` with the lock's fencing token. If the lock is lost, it cancels `body` and throws `LockLostError`.
    public func withLock<Value: Sendable>(
        _ name: String, ttl: Duration = .seconds(15), label: String = "",
        _ body: @escaping @Sendable (UInt64) async throws -> Value
    ) async throws -> Value {
        let lock = try await lock(name, ttl: ttl, label: label)
        let work = Task { try await body(lock.fencingToken) }
        let monitor = Task {
            await lock.waitUntilLost()
            work.cancel()
        }
        let result = await withTaskCancellationHandler {
            await work.result
        } onCancel: {
            work.cancel()
        }
        monitor.cancel()
        let wasHeld = lock.isHeld
        await lock.release()
        guard wasHeld else { throw LockLostError() }
        return try result.get()
    }

    /// Waits until this candidate leads an election. Release the lock to resign.
    public func campaign(in election: String, as candidate: String, ttl: Duration = .seconds(15))
        async throws(ClientError) -> FlotillaLock
    {
        try await lock(election, ttl: ttl, label: candidate)
    }

    /// The leading candidate, or the label of a lock's holder.
    public func leader(of election: String) async throws(ClientError) -> String? {
        try await get(Array(election.utf8)).flatMap(LockClaim.label)
    }

    /// The current leader, and then each change of leader.
    public func leaders(of election: String) -> LeaderStream {
        LeaderStream(watch: watch(.key(election), initial: true))
    }

    package func tryLock(key: [UInt8], ttl: Duration, label: String) async throws(ClientError) -> FlotillaLock? {
        try await acquire(newClaim(key, ttl: ttl, label: label))
    }

    package func lock(key: [UInt8], ttl: Duration, label: String) async throws(ClientError) -> FlotillaLock {
        let claim = try newClaim(key, ttl: ttl, label: label)
        if let lock = try await acquire(claim) { return lock }
        var isRetry = false
        repeat {
            do {
                // The nodes may have no capacity for another watcher.
                if exchange(&isRetry, with: true), let lock = try await acquire(claim) { return lock }
                // The lock may have been released before the watch started.
                var isFirst = true
                for try await update in watch(.key(key)) {
                    guard exchange(&isFirst, with: false) || update.events.last?.kind ?? .put != .put else { continue }
                    if let lock = try await acquire(claim) { return lock }
                }
            } catch let error as ClientError where error.code != .unavailable && error.code != .outcomeUnknown {
                throw error
            } catch {
                // After an outage or an expired watch, it starts over.
            }
        } while await ClientClock.sleep(until: ClientClock.now + FlotillaLock.retryDelay)
        throw ClientError(.unavailable, "waiting for the lock was cancelled")
    }

    /// Tries until the client's deadline, unless the key expires before it.
    func release(_ claim: LockClaim, expiringIn remaining: Duration) async {
        let timeout = max(Self.releaseTimeoutMin, min(options.deadline, remaining))
        _ = await Task { try? await transact(claim.release, until: ClientClock.now + timeout) }.value
    }

    private func newClaim(_ key: [UInt8], ttl: Duration, label: String) throws(ClientError) -> LockClaim {
        guard Self.lockTTLs.contains(ttl) else {
            throw ClientError(.invalidArgument, "a lock's TTL is from 1 s to 24 h")
        }
        guard label.utf8.count <= Self.labelBytesMax else {
            throw ClientError(.invalidArgument, "a lock's label has at most \(Self.labelBytesMax) bytes")
        }
        return LockClaim(key, id: RandomBytes.make(LockClaim.idBytes), label: Array(label.utf8), ttl: ttl)
    }

    private func acquire(_ new: LockClaim) async throws(ClientError) -> FlotillaLock? {
        var claim = new
        let end = ClientClock.now + options.deadline
        while true {
            let sentAt = ClientClock.now
            let outcome = try await transact(claim.acquisition, until: end)
            switch claim.finishAcquisition(outcome, sentAt: sentAt, now: ClientClock.now) {
            case .acquired(let token): return FlotillaLock(claim, fencingToken: token, self)
            case .heldByOther: return nil
            case .late: continue
            case .notALock:
                throw ClientError(.failedPrecondition, "the key exists and is not a lock; choose another name")
            }
        }
    }
}

/// The leaders of an election. An element is `nil` while there is none. Short terms may be skipped.
public struct LeaderStream: AsyncSequence, Sendable {
    fileprivate let watch: WatchStream

    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(watch) }

    public struct AsyncIterator: AsyncIteratorProtocol {
        private let watch: WatchStream
        private var updates: WatchStream.AsyncIterator
        /// The key's value, which is empty while it is absent.
        private var value: [UInt8] = []
        private var reported: [UInt8]?

        fileprivate init(_ watch: WatchStream) { (self.watch, updates) = (watch, watch.makeAsyncIterator()) }

        public mutating func next() async throws -> String?? {
            while true {
                do {
                    guard let update = try await updates.next() else { return .none }
                    value = update.events.last?.value ?? value
                    guard update.isCaughtUp, exchange(&reported, with: value) != value else { continue }
                    return .some(LockClaim.label(in: value))
                } catch is WatchExpiredError {
                    (updates, value) = (watch.makeAsyncIterator(), [])
                }
            }
        }
    }
}
