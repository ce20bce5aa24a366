package import Engines
public import FlotillaTelemetry
public import Keyspace
public import RaftLog

/// How fast files of shards and snapshots go through a node, so that whoever uses it meanwhile notices little.
///
/// Nobody is asked how fast a disk or a processor is. While transfers are under way, what others wait for is compared with what
/// they waited for without: if a twentieth of them waits more than twice as long, the transfers get half of what they took,
/// and a quarter more each time it is well again. Without anybody to wait there is no limit.
///
/// Those who use a shard that is leaving aren't others: whatever they write while its copy waits has to follow it.
public struct TransferPace: Sendable {
    /// Bytes per second at low priority, while clients use the node and no core is idle.
    public static let crowdedRateMax: UInt64 = 128 << 20
    /// An export or a scan that has taken so long rests no more: whoever waits for it gives up after ten minutes.
    public static let restingMax: Milliseconds = 120_000
    /// Not looked at more often.
    public static let interval: Milliseconds = 250
    private static let quantile = 0.95
    /// With fewer, one that is slow decides.
    private static let countMin: UInt64 = 20
    /// What is quick may take longer by this, in nanoseconds, and nobody minds.
    private static let slack = 2_000_000.0
    /// Longer than that nobody waits at once; in milliseconds.
    private static let waitMax: Milliseconds = 1_000
    /// A transfer that an fsync or the scheduler has delayed may make up for so many milliseconds.
    private static let creditMax: Double = 20
    /// On a saturated machine, copies pause at the end of each period. The pause outlasts the batches in flight.
    private static let dutyCycle: (period: Milliseconds, pause: Milliseconds) = (600, 300)

    /// One kind of thing that others wait for.
    private struct Measure: Sendable {
        private var last: DurationHistogram?
        /// What the quantile was lately while nothing was transferred, in nanoseconds.
        private var usual: Double?
        /// Enough have waited since the last look to judge by.
        private(set) var isWaitedFor = false
        /// The quantile of the last interval that had any waits, in nanoseconds.
        private(set) var latest: Double = 0

        /// Whether it takes too long since the last look.
        mutating func isSlow(_ total: DurationHistogram, isBusy: Bool) -> Bool {
            defer { last = total }
            guard let last else { return false }
            let since = total.since(last)
            latest = since.quantile(quantile) ?? latest
            isWaitedFor = since.count >= countMin
            guard isWaitedFor, let now = since.quantile(quantile) else { return false }
            guard isBusy, let usual else {
                // Of a node that was never quiet the first look must do.
                self.usual = usual.map { $0 * 0.8 + now * 0.2 } ?? now
                return false
            }
            self.usual = min(usual, now)
            return now > usual * 2 + slack
        }
    }

    private var requests = Measure()
    private var syncs = Measure()
    /// Requests of each shard: so far, and between the last two looks.
    private var loads: (total: [UInt64], lately: [UInt64]) = ([], [])
    private var lookedAt: Milliseconds?
    /// Bytes since then.
    private var carried: UInt64 = 0
    /// In milliseconds, of which a piece may take less than one.
    private var freeAt = 0.0
    private var freeByLimitAt = 0.0
    /// Bytes a second for all transfers of the node together, whatever others feel.
    private let limit: UInt64?

    /// Bytes a second; `nil`: what they can.
    public private(set) var rate: UInt64?

    /// - Parameter limit: bytes a second; `nil`: only what others feel counts.
    public init(limit: UInt64? = nil) { self.limit = limit.map { max(1, $0) } }

    /// Shards that are on their way to another group.
    public var leaving: Set<ShardID> = []

    public var priority: MovePriority = .normal {
        didSet { if priority != oldValue { rate = nil } }
    }

    /// The bytes per second that transfers keep, however much they delay clients.
    public var rateMin: UInt64 { priority == .low ? 16 << 20 : 64 << 20 }

    /// The pause of bulk work while clients use the node.
    package var rest: SliceRest {
        switch priority {
        case .low: .long
        case .normal: .short
        case .high: .none
        }
    }

    /// How long a cutover may hold back the group's client writes. It needs four fsyncs and six round trips.
    package var cutoverHold: Milliseconds { priority == .low ? 0 : 30 + Milliseconds(5 * syncs.latest / 1e6) }

    /// The machine has no processor time to spare.
    public var isCrowded = false

    /// Somebody used the node at the last look: files go to the disk bit by bit.
    public var isShared: Bool { requests.isWaitedFor || syncs.isWaitedFor }

    /// Clients used the node, and none but those of shards that are leaving. A few are enough: they may be so few because they wait.
    public var servesOnlyLeaving: Bool {
        let own = leaving.reduce(0) { $0 + (loads.lately.indices.contains($1.index) ? loads.lately[$1.index] : 0) }
        return own >= Self.countMin && loads.lately.reduce(0, +) == own
    }

    /// Exports and scans rest between their slices.
    public var yields: Bool { isShared && !servesOnlyLeaving }

    /// How long the copy of a serving shard waits before its next batch.
    ///
    /// It follows the wall clock, so that a sender and its receivers pause together instead of in turn.
    package func copyDelay(atWallTime time: Milliseconds) -> Milliseconds {
        guard priority != .high, isCrowded, yields else { return 0 }
        let remaining = Self.dutyCycle.period - time % Self.dutyCycle.period
        return remaining <= Self.dutyCycle.pause ? remaining : 0
    }

    /// A look at what the node has counted since it began: how long its clients waited, and its log for the disk.
    ///
    /// - Parameter loads: requests of each shard, by its number.
    public mutating func look(
        requests: DurationHistogram, syncs: DurationHistogram, loads: [UInt64] = [], now: Milliseconds
    ) {
        let since = now - min(now, lookedAt ?? now)
        guard lookedAt == nil || since >= Self.interval else { return }
        let before = self.loads.total
        self.loads = (loads, loads.indices.map { loads[$0] - min(loads[$0], $0 < before.count ? before[$0] : 0) })
        let isBusy = carried > 0
        let areRequestsSlow = self.requests.isSlow(requests, isBusy: isBusy)
        let areSyncsSlow = self.syncs.isSlow(syncs, isBusy: isBusy)
        let took = since == 0 ? 0 : carried * 1000 / since
        (lookedAt, carried) = (now, 0)
        if servesOnlyLeaving || priority == .high {
            rate = nil
        } else if areRequestsSlow || areSyncsSlow {
            rate = max(rateMin, min(rate ?? .max, took) / 2)
        } else if let limit = rate {
            // Where less comes than is allowed, nothing needs a limit.
            rate = took < limit / 2 ? nil : limit + limit / 4
        }
    }

    /// So many bytes have gone through. How many milliseconds to wait before the next ones.
    ///
    /// - Parameter receivers: how many replicas read the same export. Each gets the whole rate, but they share the limit.
    public mutating func carry(_ bytes: UInt64, receivers: Int = 1, now: Milliseconds) -> Milliseconds {
        let share = bytes / UInt64(max(1, receivers))
        carried += share
        let rate = priority == .low && isCrowded && yields ? min(rate ?? .max, Self.crowdedRateMax) : rate
        freeAt = Self.end(of: share, after: freeAt, at: rate, credit: Self.creditMax, now: now)
        return max(
            waitByLimit(bytes, now: now), Milliseconds(max(0, min(Double(Self.waitMax), freeAt - Double(now)))))
    }

    /// The same for changes that a copy follows, of which only the limit holds: the slower they come, the more their writers are slowed.
    /// A source slows those only as long as it hears of the copy (`WriteBrake`), so a page never waits for long: files make up for it.
    public mutating func carry(changes bytes: UInt64, now: Milliseconds) -> Milliseconds {
        min(Self.waitMax, waitByLimit(bytes, now: now))
    }

    private mutating func waitByLimit(_ bytes: UInt64, now: Milliseconds) -> Milliseconds {
        freeByLimitAt = Self.end(of: bytes, after: freeByLimitAt, at: limit, now: now)
        return Milliseconds(max(0, freeByLimitAt - Double(now)))
    }

    /// A wait is of whole milliseconds, and what it has lacked or had too much is made up for.
    private static func end(
        of bytes: UInt64, after last: Double, at rate: UInt64?, credit: Double = 1, now: Milliseconds
    ) -> Double {
        rate.map { max(last, Double(now) - credit) + Double(bytes) * 1000 / Double($0) } ?? 0
    }
}
