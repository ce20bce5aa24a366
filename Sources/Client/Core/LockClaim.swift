internal import Bytes
package import Keyspace

/// One owner's claim to a lock: its transactions, and the times at which it must renew or stop.
///
/// A lock is a key with a TTL. Its value is the owner's random ID in hexadecimal, a colon and the owner's label.
package struct LockClaim: Sendable {
    package enum Attempt: Sendable, Equatable {
        case acquired(fencingToken: UInt64)
        case heldByOther
        /// The response came too late to rely on. Another attempt refreshes the claim.
        case late
        case notALock
    }

    package static let idBytes: Int = 16

    package let key: [UInt8]
    private let value: [UInt8]
    private let ttl: Duration
    /// When the last successful acquisition or renewal was sent. The TTL cannot have started earlier.
    private var confirmedAt: Duration?
    private var acquiredVersion: UInt64 = 0

    package init(_ key: [UInt8], id: [UInt8], label: [UInt8], ttl: Duration) {
        (self.key, self.ttl, value) = (key, ttl, Array("\(id.hexadecimal):".utf8) + label)
    }

    /// The owner's label, or `nil` if the value is not that of a lock.
    package static func label(in value: [UInt8]) -> String? {
        guard value.firstIndex(of: UInt8(ascii: ":")) == 2 * idBytes else { return nil }
        return String(decoding: value.dropFirst(2 * idBytes + 1), as: UTF8.self)
    }

    package var renewAt: Duration { confirmedAt.map { $0 + ttl / 4 } ?? .zero }
    /// The lock counts as lost from then on, which leaves a quarter of the TTL to stop.
    package var lostAt: Duration { confirmedAt.map { $0 + ttl * 3 / 4 } ?? .zero }
    /// Another owner may hold the lock from then on.
    package var expiresAt: Duration { confirmedAt.map { $0 + ttl } ?? .zero }

    /// It also succeeds if an earlier attempt with an unknown outcome has.
    package var acquisition: KvTransaction {
        let lifetime = KeyLifetime.lasts(ttl.wholeMilliseconds)
        return KvTransaction([
            KeyStep(key, .set(value: value, if: .equal(value), lifetime)),
            KeyStep(key, .set(value: value, if: .absent, lifetime)), KeyStep(key, .read),
        ])
    }

    /// It adds no data, so it works on a nearly full disk.
    package var renewal: KvTransaction { .renewal(of: key, value: value, ttl: ttl) }

    package var ownership: KeyGuard { KeyGuard(key, .equal(value)) }

    package var release: KvTransaction { KvTransaction([KeyStep(key, .delete(if: .equal(value)))]) }

    package mutating func finishAcquisition(_ outcome: KvOutcome, sentAt: Duration, now: Duration) -> Attempt {
        guard case .value(let found, _?, let version)? = outcome.answers.last, Self.label(in: found) != nil else {
            return .notALock
        }
        guard found == value else { return .heldByOther }
        (confirmedAt, acquiredVersion) = (sentAt, version)
        return now < lostAt ? .acquired(fencingToken: version) : .late
    }

    /// A lost lock stays lost.
    package mutating func finishRenewal(_ outcome: KvOutcome, sentAt: Duration, now: Duration) {
        guard outcome.isCarriedOut else { return end() }
        if now < lostAt { confirmedAt = sentAt }
    }

    /// Takes the updates of a watch of the key, which must start with a listing after the acquisition.
    ///
    /// - Parameter isListed: false for each new watch.
    package mutating func observe(_ update: WatchUpdate, isListed: inout Bool) {
        if !update.events.isEmpty { isListed = true }
        let isTaken = update.events.contains { $0.position.version >= acquiredVersion && $0.value != value }
        if isTaken || update.isCaughtUp && !isListed { end() }
    }

    /// Call it before sending `release`.
    package mutating func end() { confirmedAt = nil }
}

extension KvTransaction {
    /// Renews a key if it has this value. A TTL that was removed is set again, or the key would outlive its owner.
    package static func renewal(of key: [UInt8], value: [UInt8], ttl: Duration) -> KvTransaction {
        let lifetime = KeyLifetime.lasts(ttl.wholeMilliseconds)
        let steps = [KeyStep(key, .limit(lifetime, if: .renewal)), KeyStep(key, .limit(lifetime, if: .isEndless))]
        return KvTransaction(steps, guards: [KeyGuard(key, .equal(value))])
    }
}
