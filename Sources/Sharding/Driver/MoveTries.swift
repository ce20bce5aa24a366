internal import Keyspace
internal import RaftLog

/// What a replica remembers of its tries to bring shards home: when each is tried again, which must not wait for their turn, and
/// which come no further.
///
/// Only the time of tries counts against a move, and of the rests behind them: not what it waits for a place. That outlasts terms,
/// so a group that keeps electing gives up too, as soon as one member has led it in vain for long enough.
struct MoveTries: Sendable {
    static let rest: Milliseconds = 500
    private static let refusedRestMax: Milliseconds = 10_000
    /// Between two looks at a shard that was served at the last: an earlier leader's order to freeze it may come late.
    private static let lookRests: ClosedRange<Milliseconds> = 2_000...60_000

    private struct Past {
        /// Since it first failed, or last came further; `nil`: it has never failed.
        var timeInVain: Milliseconds?
        var hasCopied = false
        var mayBeFrozen = false
        var hasTransferredLeadership = false
        var restsUntil: Milliseconds = 0
        var lookAt: Milliseconds = 0
        var lookRest = lookRests.lowerBound
    }

    private var pasts: [ShardEpoch: Past] = [:]

    /// The map has no others any more.
    mutating func keep(_ arriving: Set<ShardEpoch>) { pasts = pasts.filter { arriving.contains($0.key) } }

    /// Earlier leaders have begun these.
    mutating func inherit(_ shards: Set<ShardEpoch>) {
        for shard in shards {
            pasts[shard, default: Past()].mayBeFrozen = true
            pasts[shard]?.lookAt = 0
            pasts[shard]?.lookRest = Self.lookRests.lowerBound
        }
    }

    // MARK: - How tries end

    /// The map that no longer has it is on its way.
    mutating func succeeded(_ shard: ShardEpoch, now: Milliseconds) {
        pasts[shard, default: Past()].restsUntil = now + Self.rest
    }

    /// Its source serves it, so it can wait for a place.
    mutating func yielded(_ shard: ShardEpoch, now: Milliseconds) {
        var past = pasts[shard] ?? Past()
        (past.lookAt, past.lookRest) = (now + past.lookRest, min(past.lookRest * 2, Self.lookRests.upperBound))
        pasts[shard] = past
    }

    mutating func failed(
        _ move: MigrationTarget, _ failure: DriverResponse.Failure, patience: Milliseconds?, now: Milliseconds
    ) {
        var past = past(after: move, patience, now)
        let inVain = past.timeInVain ?? 0
        // A source that won't remove its copy reads all of it for each try.
        let isRefused = failure.isForGood && move.status == .collecting
        let rest = min(max(Self.rest, isRefused ? inVain / 4 : 0), Self.refusedRestMax)
        (past.timeInVain, past.restsUntil) = (inVain + rest, now + rest)
        pasts[move.shard] = past
    }

    /// Its leader has lost its office.
    mutating func wasCutShort(_ move: MigrationTarget, patience: Milliseconds?, now: Milliseconds) {
        pasts[move.shard] = past(after: move, patience, now)
    }

    private func past(after move: MigrationTarget, _ patience: Milliseconds?, _ now: Milliseconds) -> Past {
        // A long copy goes on in the next try from where it was, so no single one ends a move.
        let time = min(now - min(now, move.times.began), (patience ?? .max) / 4)
        var past = pasts[move.shard] ?? Past()
        past.hasTransferredLeadership = move.hasTransferredLeadership
        let hasCopied = move.times[.copied] != nil
        // The first try that has brought a copy wasn't in vain: the next one follows it, and has it from the beginning.
        past.timeInVain = hasCopied && !past.hasCopied ? 0 : past.timeInVain.map { $0 + time } ?? 0
        if hasCopied { (past.hasCopied, past.mayBeFrozen, past.lookAt) = (true, true, 0) }
        return past
    }

    // MARK: - The next one

    mutating func endRest(_ shard: ShardEpoch) { pasts[shard]?.restsUntil = 0 }

    func rests(_ shard: ShardEpoch, now: Milliseconds) -> Bool { now < pasts[shard]?.restsUntil ?? 0 }

    func mayBeFrozen(_ shard: ShardEpoch) -> Bool { pasts[shard]?.mayBeFrozen ?? false }

    func hasTransferredLeadership(_ shard: ShardEpoch) -> Bool { pasts[shard]?.hasTransferredLeadership ?? false }

    /// Its source is to be asked whether it serves the shard.
    func wantsLook(_ shard: ShardEpoch, now: Milliseconds) -> Bool {
        pasts[shard].map { $0.mayBeFrozen && now >= $0.lookAt } ?? false
    }

    func isStuck(_ shard: ShardEpoch, patience: Milliseconds?) -> Bool {
        guard let patience, let time = pasts[shard]?.timeInVain else { return false }
        return time >= patience
    }

    func wakeAt(after now: Milliseconds) -> Milliseconds? {
        pasts.values.lazy.flatMap { [$0.restsUntil, $0.lookAt] }.filter { $0 > now }.min()
    }
}
