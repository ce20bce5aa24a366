package import Engines
package import FlotillaTelemetry
package import Keyspace
package import RaftLog

/// Decides how a node's transfers yield to its clients.
///
/// The policy: a copy yields to the clients of other shards, and the writers of a migrating shard yield to its copy
/// (`WriteThrottle`), because their writes must be copied too. Each shared resource has one rule:
///
///     disk and network    `delay(after:)`    the rate halves while latency is twice the usual one
///     CPU                 `pause`            the copy pauses while no core is idle
///     the engine's writer `loadRest`         a load rests between slices while clients write
///     the log             `cutoverHold`      client writes wait for a cutover
package struct CopyThrottle: Sendable {
    /// A scan that has taken this long stops pausing, because its caller times out after ten minutes.
    package static let pausingMax: Milliseconds = 120_000
    package static let sampleInterval: Milliseconds = 250
    /// Fewer requests in an interval decide nothing.
    private static let countMin: UInt64 = 20
    private static let delayMax: Milliseconds = 1_000
    /// An export expires while its receiver is silent for longer. Later batches make up for the rest.
    private static let limitDelayMax: Milliseconds = 30_000
    /// A transfer that an fsync or the scheduler has delayed may make up for this many milliseconds.
    private static let creditMax: Double = 20
    /// Copies pause at the end of each period. The pause outlasts the batches in flight.
    private static let period: Milliseconds = 600

    /// The 95th percentile of one kind of latency, in nanoseconds.
    private struct Latency: Sendable {
        private static let quantile: Double = 0.95
        /// A smaller increase is ignored.
        private static let slack: Double = 2_000_000

        private var previous: DurationHistogram?
        /// A moving average of the intervals without a transfer.
        private var usual: Double?
        /// The last interval had enough samples.
        private(set) var isActive: Bool = false
        /// Of the last interval that had any.
        private(set) var latest: Double = 0

        /// Returns true if a transfer has doubled it since the last call.
        mutating func update(_ total: DurationHistogram, isTransferring: Bool) -> Bool {
            defer { previous = total }
            guard let previous else { return false }
            let interval = total.since(previous)
            latest = interval.quantile(Self.quantile) ?? latest
            isActive = interval.count >= countMin
            guard isActive else { return false }
            guard isTransferring, let usual else {
                self.usual = usual.map { $0 * 0.8 + latest * 0.2 } ?? latest
                return false
            }
            self.usual = min(usual, latest)
            return latest > usual * 2 + Self.slack
        }
    }

    private var requests: Latency = Latency()
    private var syncs: Latency = Latency()
    /// Each shard's requests since the start, and in the last interval.
    private var loads: (total: [UInt64], recent: [UInt64]) = ([], [])
    private var sampledAt: Milliseconds?
    private var bytesSinceSample: UInt64 = 0
    /// When `rate` and `limit` allow the next bytes, in fractional milliseconds.
    private var dueAt: (rate: Double, limit: Double) = (0, 0)
    /// The operator's limit for all transfers of the node, in bytes per second.
    private let limit: UInt64?

    /// The bytes per second that keep latency low; `nil` for no limit.
    package private(set) var rate: UInt64?
    /// The shards that are migrating to another group.
    package var leaving: Set<ShardID> = []
    /// No core is idle.
    package var isCrowded: Bool = false
    package var priority: MovePriority = .normal {
        didSet { if priority != oldValue { rate = nil } }
    }

    package init(limit: UInt64? = nil) { self.limit = limit.map { max(1, $0) } }

    // MARK: - Clients

    /// Clients used the node or its log in the last interval.
    package var isShared: Bool { requests.isActive || syncs.isActive }

    /// All recent requests were for leaving shards. Only a leader can tell.
    package var servesOnlyLeaving: Bool {
        let own = leaving.reduce(0) { $0 + (loads.recent.indices.contains($1.index) ? loads.recent[$1.index] : 0) }
        return own >= Self.countMin && loads.recent.reduce(0, +) == own
    }

    package var yields: Bool { isShared && !servesOnlyLeaving }

    /// Takes the node's totals since its start.
    ///
    /// - Parameter loads: the requests of each shard, by its number.
    package mutating func sample(
        requests: DurationHistogram, syncs: DurationHistogram, loads: [UInt64] = [], now: Milliseconds
    ) {
        let elapsed = now - min(now, sampledAt ?? now)
        guard sampledAt == nil || elapsed >= Self.sampleInterval else { return }
        let before = self.loads.total
        self.loads = (loads, loads.indices.map { loads[$0] - min(loads[$0], $0 < before.count ? before[$0] : 0) })
        let areRequestsSlow = self.requests.update(requests, isTransferring: bytesSinceSample > 0)
        let areSyncsSlow = self.syncs.update(syncs, isTransferring: bytesSinceSample > 0)
        let actual = elapsed == 0 ? 0 : bytesSinceSample * 1_000 / elapsed
        (sampledAt, bytesSinceSample) = (now, 0)
        if servesOnlyLeaving || priority == .high {
            rate = nil
        } else if areRequestsSlow || areSyncsSlow {
            rate = max(rateMin, min(rate ?? .max, actual) / 2)
        } else if let allowed = rate {
            rate = actual < allowed / 2 ? nil : allowed + allowed / 4
        }
    }

    // MARK: - Disk and network

    /// The bytes per second that transfers keep, however much they delay clients.
    package var rateMin: UInt64 { priority == .low ? 16 << 20 : 64 << 20 }

    /// Counts transferred bytes, and returns the delay before the next ones.
    ///
    /// - Parameter receivers: of the same export. Each gets the whole rate, but they share the limit.
    package mutating func delay(after bytes: UInt64, receivers: Int = 1, now: Milliseconds) -> Milliseconds {
        let share = bytes / UInt64(max(1, receivers))
        bytesSinceSample += share
        dueAt.rate = Self.end(of: share, after: dueAt.rate, at: rate, credit: Self.creditMax, now: now)
        let delay = Milliseconds(max(0, min(Double(Self.delayMax), dueAt.rate - Double(now))))
        return max(min(Self.limitDelayMax, delayForLimit(bytes, now: now)), delay)
    }

    /// Only the limit applies to changes. The delay is short, because `WriteThrottle` ends while the target is silent.
    package mutating func delay(afterChanges bytes: UInt64, now: Milliseconds) -> Milliseconds {
        min(Self.delayMax, delayForLimit(bytes, now: now))
    }

    private mutating func delayForLimit(_ bytes: UInt64, now: Milliseconds) -> Milliseconds {
        dueAt.limit = Self.end(of: bytes, after: dueAt.limit, at: limit, now: now)
        return Milliseconds(max(0, dueAt.limit - Double(now)))
    }

    private static func end(
        of bytes: UInt64, after last: Double, at rate: UInt64?, credit: Double = 1, now: Milliseconds
    ) -> Double {
        rate.map { max(last, Double(now) - credit) + Double(bytes) * 1_000 / Double($0) } ?? 0
    }

    // MARK: - CPU, writer and log

    /// How long a copy or a scan of a serving shard waits before its next batch.
    ///
    /// It follows the wall clock, so that a sender and its receivers pause together instead of in turn.
    package func pause(atWallTime time: Milliseconds) -> Milliseconds {
        let length: Milliseconds =
            switch priority {
            case .low: isCrowded ? 500 : 450
            case .normal: isCrowded ? 300 : 0
            case .high: 0
            }
        let remaining = Self.period - time % Self.period
        return yields && remaining <= length ? remaining : 0
    }

    /// For engines that load rows through their only writer.
    package var loadRest: SliceRest {
        switch priority {
        case .low: .long
        case .normal: .short
        case .high: .none
        }
    }

    /// How long a cutover may hold back the group's client writes. It needs four fsyncs and six round trips.
    package var cutoverHold: Milliseconds { priority == .low ? 0 : 30 + Milliseconds(5 * syncs.latest / 1e6) }
}
