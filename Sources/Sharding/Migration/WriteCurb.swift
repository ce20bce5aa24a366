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

    private let since: Milliseconds
    private let freeBytes: UInt64
    private let rateMin: Double
    private var taken: UInt64 = 0
    /// Bytes a millisecond, once the free ones are used up.
    private var rate: Double?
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
        guard let rate else {
            taken += UInt64(bytes)
            let time = Double(max(1, now - min(now, since)))
            if taken >= freeBytes { rate = max(rateMin / 1_000, Double(taken) / time / 8) }
            return true
        }
        guard freeAt <= Double(now) else { return false }
        freeAt = max(freeAt, Double(now) - Self.burst) + Double(bytes) / rate
        return true
    }
}
