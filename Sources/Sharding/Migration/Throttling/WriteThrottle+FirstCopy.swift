internal import RaftLog

extension WriteThrottle {
    /// The bytes and the rate that writers keep during any first copy.
    package struct Minimums: Sendable {
        let freeBytes: UInt64
        let bytesPerSecond: Double

        package init(freeBytes: UInt64 = 1 << 20, bytesPerSecond: Double = Double(1 << 20)) {
            (self.freeBytes, self.bytesPerSecond) = (freeBytes, bytesPerSecond)
        }
    }

    /// The limit during a copy of unknown length.
    ///
    /// A changed row costs several times as much as one in the export. Writers may therefore change a sixteenth of the
    /// shard at any rate, and then get an eighth of that rate.
    struct FirstCopy: Sendable {
        /// Unused time beyond this many milliseconds is lost.
        private static let burst: Double = 5
        private static let chargedDelayMax: Double = 1_000

        private let since: Milliseconds
        private let freeBytes: UInt64
        private let bytesPerSecondMin: Double
        private var taken: UInt64 = 0
        /// Bytes per millisecond, once the free ones are used up.
        private var rate: Double?
        /// The shard's count of changed bytes at which `taken` was 0.
        private var changedBefore: UInt64?
        private var dueAt: Double = 0
        var until: Milliseconds

        init(size: UInt64, _ minimums: Minimums, now: Milliseconds) {
            (since, until) = (now, now)
            (freeBytes, bytesPerSecondMin) = (max(minimums.freeBytes, size / 16), minimums.bytesPerSecond)
        }

        var nextAdmission: Milliseconds { min(until, Milliseconds(dueAt.rounded(.up))) }

        mutating func admits(_ bytes: Int, now: Milliseconds) -> Bool {
            guard dueAt <= Double(now) else { return false }
            take(UInt64(bytes), now: now)
            return true
        }

        /// It delays later writes by at most 1 s.
        mutating func charge(changed: UInt64, now: Milliseconds) {
            let before = changedBefore ?? changed - min(changed, taken)
            changedBefore = before
            guard changed > before + taken else { return }
            let latest = max(dueAt, Double(now) + Self.chargedDelayMax)
            take(changed - before - taken, now: now)
            dueAt = min(dueAt, latest)
        }

        private mutating func take(_ bytes: UInt64, now: Milliseconds) {
            taken += bytes
            if let rate {
                dueAt = max(dueAt, Double(now) - Self.burst) + Double(bytes) / rate
            } else if taken >= freeBytes {
                rate = max(bytesPerSecondMin / 1_000, Double(taken) / Double(max(1, now - min(now, since))) / 8)
            }
        }
    }
}
