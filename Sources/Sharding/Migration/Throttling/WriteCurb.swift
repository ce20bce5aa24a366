internal import RaftLog

/// What a `WriteCurb` leaves to writers in any case.
package struct CurbLimits: Sendable {
    let freeBytesMin: UInt64
    /// Bytes a second.
    let rateMin: Double

    package init(freeBytesMin: UInt64 = 1 << 20, rateMin: Double = Double(1 << 20)) {
        self.freeBytesMin = freeBytesMin
        self.rateMin = rateMin
    }
}

/// Slows the writers of a shard while its first copy is made, of which nobody can say yet how long it takes.
///
/// A row that follows costs several times what one in the copy does. So writers may change a sixteenth of the shard as fast as they
/// like; those who have done that while the copy, which waits for nobody else, is still under way get an eighth of their rate.
struct WriteCurb: Sendable {
    /// What isn't taken in so many milliseconds isn't saved up.
    private static let burst = 5.0
    private static let chargedDelayMax: Double = 1_000

    private let since: Milliseconds
    private let freeBytes: UInt64
    private let rateMin: Double
    private var taken: UInt64 = 0
    /// Bytes a millisecond, once the free ones are used up.
    private var rate: Double?
    /// The shard's count of changed bytes at which `taken` was 0.
    private var changedBefore: UInt64?
    private var freeAt = 0.0
    /// It is over then.
    var until: Milliseconds

    /// - Parameter size: of the shard, in bytes.
    init(size: UInt64, _ limits: CurbLimits, now: Milliseconds) {
        (since, until) = (now, now)
        freeBytes = max(limits.freeBytesMin, size / 16)
        rateMin = limits.rateMin
    }

    /// When the next write is taken.
    var opensAt: Milliseconds { min(until, Milliseconds(freeAt.rounded(.up))) }

    mutating func admits(_ bytes: Int, now: Milliseconds) -> Bool {
        guard freeAt <= Double(now) else { return false }
        take(UInt64(bytes), now: now)
        return true
    }

    /// Charges what the admitted writes have changed beyond their own size. That delays later writes by at most 1 s.
    mutating func charge(changed: UInt64, now: Milliseconds) {
        let before = changedBefore ?? changed - min(changed, taken)
        changedBefore = before
        guard changed > before + taken else { return }
        let latest = max(freeAt, Double(now) + Self.chargedDelayMax)
        take(changed - before - taken, now: now)
        freeAt = min(freeAt, latest)
    }

    private mutating func take(_ bytes: UInt64, now: Milliseconds) {
        taken += bytes
        if let rate {
            freeAt = max(freeAt, Double(now) - Self.burst) + Double(bytes) / rate
        } else if taken >= freeBytes {
            rate = max(rateMin / 1_000, Double(taken) / Double(max(1, now - min(now, since))) / 8)
        }
    }
}
