public import Keyspace
public import RaftLog

/// How much writers may write of shards whose changes come faster than they are copied, and until when that holds: a target
/// that falls silent slows nobody.
public struct WriteBrake: Sendable {
    private var allowances: [ShardID: Allowance] = [:]
    /// Of shards that have no allowance yet.
    private var curbs: [ShardID: WriteCurb] = [:]
    package var curbLimits = CurbLimits()
    /// When the next round of each copy was begun, to know how long one takes.
    private var rounds: [ShardID: Milliseconds] = [:]

    private static let allowanceLasts: Milliseconds = 2_000
    private static let curbLastsMax: Milliseconds = 30_000
    /// What writes to a shard under an allowance have cost since it was last weighed.
    private var scales: [ShardID: Scale] = [:]

    /// What is copied is whole rows, and a write that says little may change much: a key's new end, or a byte at the end of a
    /// long value. So writes count as what such writes have changed of late.
    private struct Scale: Sendable {
        /// That writers have sent.
        var admitted: UInt64 = 0
        /// That had been changed at the beginning.
        var changedBefore: UInt64
        var weight = 1.0
        /// The round's allowance.
        var allowed: UInt64
    }

    /// Rounds that changed far more than their allowance, because one write, such as a `COPY`, is admitted whole.
    private struct Overdrafts: Sendable {
        static let bytesMin: UInt64 = 8 << 20

        var count: Int = 0
        /// From the second one on, writes pause for two rounds. One copies the backlog, and the next freezes the shard.
        var pausesNextRound: Bool = false
    }

    private var overdrafts: [ShardID: Overdrafts] = [:]

    /// More than anybody writes in a round.
    private static let allowanceMax: UInt64 = 1 << 50

    /// It is given out bit by bit over the time in which the round is likely to end: one that is used up at once would leave
    /// writers without an answer for the rest. Its last quarter comes ever more slowly, since the round may take longer.
    private struct Allowance: Sendable {
        var bytes: UInt64
        var since: Milliseconds
        /// As long as half of the round before: rounds halve.
        var lasts: Milliseconds
        var taken: UInt64 = 0
        var until: Milliseconds

        /// The share that is given after a part of `lasts`. An eighth at once: a round may be shorter than it was thought to be.
        /// From three quarters on a hyperbola, which begins with the same slope and never comes to the whole.
        private static func share(after part: Double) -> Double {
            part <= 5 / 8 ? part + 1 / 8 : 1 - 1 / (16 * part - 6)
        }

        /// Its inverse.
        private static func part(for share: Double) -> Double {
            share <= 3 / 4 ? max(0, share - 1 / 8) : (1 / (1 - share) + 6) / 16
        }

        mutating func exhaust() { taken = max(taken, bytes, 1) }

        func given(by now: Milliseconds) -> UInt64 {
            UInt64(Double(bytes) * Self.share(after: Double(now - min(now, since)) / Double(lasts)))
        }

        /// When more is given than was taken.
        var opensAt: Milliseconds {
            guard taken > 0 else { return since }
            guard taken + 1 < bytes else { return until }
            let wait = Self.part(for: Double(taken + 1) / Double(bytes)) * Double(lasts)
            return min(until, since + Milliseconds(min(wait, Double(until))) + 1)
        }
    }

    public init() {}

    /// Shards that are being copied, as the map says. Only they are curbed: an export goes on for a while behind the end of its move.
    public var leaving: Set<ShardID> = [] {
        didSet { curbs = curbs.filter { leaving.contains($0.key) } }
    }

    /// Somebody's writes are slowed, or were lately.
    public var isOn: Bool { !allowances.isEmpty || !curbs.isEmpty }

    /// Whether a write of so many bytes is taken now.
    public mutating func admits(_ bytes: Int, to shard: ShardID, now: Milliseconds) -> Bool {
        if curbs.values.contains(where: { $0.until <= now }) { curbs = curbs.filter { $0.value.until > now } }
        guard let allowance = allowances[shard] else { return curbs[shard]?.admits(bytes, now: now) ?? true }
        guard now < allowance.until else {
            allowances[shard] = nil
            return true
        }
        // One that is larger than the allowance must not wait for ever.
        guard allowance.taken < allowance.given(by: now) || allowance.taken == 0 else { return false }
        scales[shard]?.admitted += UInt64(bytes)
        let weight = scales[shard]?.weight ?? 1
        allowances[shard]?.taken += UInt64(min(Double(Self.allowanceMax), Double(bytes) * weight))
        return true
    }

    /// Now and then while an export of the shard is made that nobody else keeps waiting. To fetch and load it takes some times as long
    /// again, and nothing is heard of that here.
    ///
    /// - Parameter size: of the shard, in bytes.
    public mutating func curb(_ shard: ShardID, of size: UInt64, exportedSince since: Milliseconds, now: Milliseconds) {
        guard !slows(shard), leaving.contains(shard) else { return }
        var curb = curbs[shard].flatMap { $0.until > now ? $0 : nil } ?? WriteCurb(size: size, curbLimits, now: now)
        curb.until = max(curb.until, now + min(Self.curbLastsMax, Self.allowanceLasts + 8 * (now - min(now, since))))
        curbs[shard] = curb
    }

    /// Once in each round.
    ///
    /// - Parameter changed: bytes of rows that were changed so far, as the copy has to bring them over.
    package mutating func weigh(_ shard: ShardID, changed: UInt64) {
        guard let allowance = allowances[shard] else { return }
        let before = scales[shard]
        scales[shard] = Scale(changedBefore: changed, weight: before?.weight ?? 1, allowed: allowance.bytes)
        overdrafts[shard]?.pausesNextRound = false
        guard let before else { return }
        let written = changed - min(changed, before.changedBefore)
        if written > 2 * before.allowed + Overdrafts.bytesMin {
            let count = (overdrafts[shard]?.count ?? 0) + 1
            overdrafts[shard] = Overdrafts(count: count, pausesNextRound: count > 1)
            if count > 1 { allowances[shard]?.exhaust() }
        }
        guard before.admitted > 0 else { return }
        scales[shard]?.weight = max(1, Double(written) / Double(before.admitted))
    }

    /// During a round: charges what the admitted writes have really changed, if that exceeds the estimate.
    ///
    /// - Parameter changed: as for `weigh`.
    package mutating func charge(_ shard: ShardID, changed: UInt64, now: Milliseconds) {
        curbs[shard]?.charge(changed: changed, now: now)
        guard let before = scales[shard]?.changedBefore, let taken = allowances[shard]?.taken else { return }
        allowances[shard]?.taken = max(taken, changed - min(changed, before))
    }

    /// When the next write of a shard is taken, unless that changes meanwhile.
    func opens(_ shard: ShardID) -> Milliseconds { allowances[shard]?.opensAt ?? curbs[shard]?.opensAt ?? 0 }

    /// A member of the target is at it: what was allowed holds on.
    public mutating func renew(_ shard: ShardID, now: Milliseconds) {
        if let until = curbs[shard]?.until, now < until { curbs[shard]?.until = max(until, now + Self.allowanceLasts) }
        guard let allowance = allowances[shard], now < allowance.until else { return }
        allowances[shard]?.until = now + Self.allowanceLasts
    }

    package func slows(_ shard: ShardID) -> Bool { allowances[shard] != nil }

    /// - Parameter bytes: `nil`: as many as come.
    package mutating func allow(_ bytes: UInt64?, to shard: ShardID, now: Milliseconds) {
        let before = rounds.updateValue(now, forKey: shard) ?? now
        // What was written without an allowance was not weighed.
        if bytes == nil || !slows(shard) { scales[shard] = nil }
        if bytes != nil { curbs[shard] = nil }
        allowances[shard] = bytes.map { bytes in
            Allowance(
                bytes: min(bytes, Self.allowanceMax), since: now, lasts: max(1, (now - min(now, before)) / 2),
                until: now + Self.allowanceLasts)
        }
        if overdrafts[shard]?.pausesNextRound == true { allowances[shard]?.exhaust() }
    }

    package mutating func release(_ shard: ShardID) {
        overdrafts[shard] = nil
        allowances[shard] = nil
        curbs[shard] = nil
        rounds[shard] = nil
        scales[shard] = nil
    }
}

/// Writes that a `WriteBrake` has not let through yet, each shard's in the order in which they came. Whoever waits here gets
/// his turn as soon as there is room, where one who is sent away comes back too late, or too early again.
///
/// - Parameter Write: whatever the caller carries out.
public struct BrakedWrites<Write: Sendable>: Sendable {
    /// Longer than that nobody waits here: his attempt might end.
    public static var patience: Milliseconds { 400 }
    /// Further ones are sent away at once.
    public static var writesMax: Int { 4_096 }

    public enum Verdict: Sendable, Equatable {
        case taken
        case waits
        /// Too many wait.
        case busy
    }

    /// What came of those who have waited.
    public struct Turn: Sendable {
        public var taken: [Write] = []
        /// They have waited long enough.
        public var late: [Write] = []
    }

    private struct Waiting: Sendable {
        var bytes: Int
        var until: Milliseconds
        var write: Write
    }

    /// Those who have gone are let go of at once: what they hold counts as memory that their clients take.
    private struct Queue: Sendable {
        private var writes: [Waiting?] = []
        private var next = 0

        var first: Waiting? { next < writes.count ? writes[next] : nil }

        mutating func append(_ waiting: Waiting) { writes.append(waiting) }

        mutating func removeFirst() {
            writes[next] = nil
            next += 1
            guard next > writes.count / 2 else { return }
            writes.removeFirst(next)
            next = 0
        }
    }

    private var waiting: [ShardID: Queue] = [:]
    private var count = 0
    /// For when the caller has set an alarm.
    private var alarm: Milliseconds?

    public init() {}

    public mutating func asked(
        _ write: @autoclosure () -> Write, of bytes: Int, to shard: ShardID, _ brake: inout WriteBrake,
        now: Milliseconds
    ) -> Verdict {
        if waiting[shard] == nil, brake.admits(bytes, to: shard, now: now) { return .taken }
        guard count < Self.writesMax else { return .busy }
        waiting[shard, default: Queue()].append(Waiting(bytes: bytes, until: now + Self.patience, write: write()))
        count += 1
        return .waits
    }

    /// Those whose turn it is. To be asked at each alarm, and whenever the brake has been told something.
    ///
    /// - Parameter rung: for when the alarm was set that rings. By another clock it may ring early.
    public mutating func time(_ now: Milliseconds, _ brake: inout WriteBrake, alarm rung: Milliseconds? = nil) -> Turn {
        if let rung, alarm == rung { alarm = nil }
        var turn = Turn()
        for shard in waiting.keys.sorted() {
            guard var queue = waiting.removeValue(forKey: shard) else { continue }
            while let first = queue.first {
                if brake.admits(first.bytes, to: shard, now: now) {
                    turn.taken.append(first.write)
                } else if first.until <= now {
                    turn.late.append(first.write)
                } else {
                    break
                }
                queue.removeFirst()
                count -= 1
            }
            if queue.first != nil { waiting[shard] = queue }
        }
        return turn
    }

    /// When `time` is to be told next, if no alarm is set for an earlier moment.
    public mutating func nextAlarm(_ brake: WriteBrake, now: Milliseconds) -> Milliseconds? {
        let next = waiting.compactMap { shard, queue in queue.first.map { min($0.until, brake.opens(shard)) } }.min()
        guard let next = next.map({ max($0, now + 1) }) else { return nil }
        if let alarm, alarm <= next { return nil }
        alarm = next
        return next
    }
}
