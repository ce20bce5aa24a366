/// Decides which password attempts need the slow hash. It caches results, merges equal attempts and limits guesses.
package struct LoginTable<Waiter: Sendable>: Sendable {
    package enum Decision: Sendable, Equatable {
        case accepted
        case rejected
        /// Too many recent guesses for this user from this address.
        case throttled
        /// Too many hashes are pending.
        case busy
        /// Compute the hash, then call `finish`.
        case verify
        /// An equal attempt is pending, and `finish` will return this waiter too.
        case wait
    }

    private struct Source: Hashable {
        let address: String
        let user: String?
    }

    private var accepted: Set<[UInt8]> = []
    /// Repeating a wrong password is no new guess, so a client with an outdated one does not lock out its neighbors.
    private var rejected: Set<[UInt8]> = []
    private var pending: [[UInt8]: (source: Source, waiters: [Waiter])] = [:]
    /// The time at which each source has its full burst again.
    private var recoveredAt: [Source: UInt64] = [:]
    private var nextSweep: UInt64 = 0

    package init() {}

    /// - Parameters:
    ///   - fingerprint: a fast keyed hash of the user, the stored salt and the offered password.
    ///   - user: `nil` for all unknown users.
    ///   - now: monotonic milliseconds.
    package mutating func begin(
        _ fingerprint: [UInt8], user: String?, address: String, now: UInt64, waiter: Waiter
    ) -> Decision {
        if now >= nextSweep {
            recoveredAt = recoveredAt.filter { $0.value > now }
            nextSweep = now + LoginLimits.guessInterval
        }
        if rejected.contains(fingerprint) { return .rejected }
        let source: Source = Source(address: address, user: user)
        let debt: UInt64 = max(recoveredAt[source] ?? now, now) - now + LoginLimits.guessInterval
        // This precedes the cache of correct passwords, which would otherwise confirm guesses at full speed.
        guard debt <= LoginLimits.guessBurst * LoginLimits.guessInterval, recoveredAt.count < LoginLimits.sourcesMax
        else { return .throttled }
        if accepted.contains(fingerprint) { return .accepted }
        if let count = pending[fingerprint]?.waiters.count {
            guard count < LoginLimits.waitersMax else { return .busy }
            pending[fingerprint]?.waiters.append(waiter)
            return .wait
        }
        // A busy response also reveals a cache miss, so it counts as a guess.
        recoveredAt[source] = now + debt
        guard pending.count < LoginLimits.pendingMax,
            pending.values.count(where: { $0.source.address == address }) < LoginLimits.pendingPerAddressMax
        else { return .busy }
        pending[fingerprint] = (source, [waiter])
        return .verify
    }

    package mutating func finish(_ fingerprint: [UInt8], isCorrect: Bool) -> [Waiter] {
        func insert(into cache: inout Set<[UInt8]>) {
            if cache.count >= LoginLimits.cachedMax { cache.removeAll() }
            cache.insert(fingerprint)
        }
        if isCorrect { insert(into: &accepted) } else { insert(into: &rejected) }
        return pending.removeValue(forKey: fingerprint)?.waiters ?? []
    }
}

package enum LoginLimits {
    package static let guessBurst: UInt64 = 5
    /// Milliseconds between guesses after the burst.
    package static let guessInterval: UInt64 = 2_000
    package static let pendingMax: Int = 64
    package static let pendingPerAddressMax: Int = 16
    static let waitersMax: Int = 1_024
    static let sourcesMax: Int = 65_536
    /// More than the users that fit in a policy.
    static let cachedMax: Int = 8_192
}
