package import Keyspace
package import RaftLog

/// Slows the writers of a migrating shard, so that its copy catches up. `CopyThrottle` states the policy.
///
///     unlimited ─> `FirstCopy`, while the shard is exported ─> an `Allowance` for each catch-up round ─> released
///
/// Every limit expires, so a target that falls silent slows no writer.
package struct WriteThrottle: Sendable {
    private static let lifetime: Milliseconds = 2_000
    private static let firstCopyLifetimeMax: Milliseconds = 30_000
    private static let allowanceMax: UInt64 = 1 << 50

    /// The bytes of one round. They are granted gradually, so that writers do not stall for the rest of the round.
    private struct Allowance: Sendable {
        var bytes: UInt64
        var since: Milliseconds
        /// The round's expected length: half of the previous one.
        var duration: Milliseconds
        var taken: UInt64 = 0
        var until: Milliseconds

        /// The share that is granted after a part of `duration`: an eighth at once, and then linearly. From three
        /// quarters on it follows a hyperbola that never reaches 1, because the round may take longer.
        private static func share(after part: Double) -> Double {
            part <= 5 / 8 ? part + 1 / 8 : 1 - 1 / (16 * part - 6)
        }

        /// The inverse of `share`.
        private static func part(for share: Double) -> Double {
            share <= 3 / 4 ? max(0, share - 1 / 8) : (1 / (1 - share) + 6) / 16
        }

        mutating func exhaust() { taken = max(taken, bytes, 1) }

        func granted(by now: Milliseconds) -> UInt64 {
            UInt64(Double(bytes) * Self.share(after: Double(now - min(now, since)) / Double(duration)))
        }

        var nextAdmission: Milliseconds {
            guard taken > 0 else { return since }
            guard taken + 1 < bytes else { return until }
            let wait = Self.part(for: Double(taken + 1) / Double(bytes)) * Double(duration)
            return min(until, since + Milliseconds(min(wait, Double(until))) + 1)
        }
    }

    /// Whole rows are copied, so a small write, such as a new TTL, can cost much more than its size.
    private struct Amplification: Sendable {
        /// The size of the round's requests.
        var admitted: UInt64 = 0
        /// The shard's changed bytes at the start of the round.
        var changedBefore: UInt64
        /// Changed bytes per admitted byte in the previous round.
        var factor: Double
        var allowed: UInt64
    }

    /// Rounds that changed far more than their allowance, because one write, such as a `COPY`, is admitted whole.
    private struct Overdrafts: Sendable {
        static let bytesMin: UInt64 = 8 << 20

        var count: Int = 0
        /// From the second one on, writes pause for two rounds. One copies the backlog, and the next freezes the shard.
        var pausesNextRound: Bool = false
    }

    private var firstCopies: [ShardID: FirstCopy] = [:]
    private var allowances: [ShardID: Allowance] = [:]
    private var roundStarts: [ShardID: Milliseconds] = [:]
    private var amplifications: [ShardID: Amplification] = [:]
    private var overdrafts: [ShardID: Overdrafts] = [:]
    package var minimums: Minimums = Minimums()

    /// From the shard map. An export can outlast its migration, and must then slow no writer.
    package var leaving: Set<ShardID> = [] {
        didSet { firstCopies = firstCopies.filter { leaving.contains($0.key) } }
    }

    package init() {}

    /// Some shard has a limit, which may have expired.
    package var isOn: Bool { !allowances.isEmpty || !firstCopies.isEmpty }

    package func hasAllowance(_ shard: ShardID) -> Bool { allowances[shard] != nil }

    // MARK: - Writers

    package mutating func admits(_ bytes: Int, to shard: ShardID, now: Milliseconds) -> Bool {
        if firstCopies.values.contains(where: { $0.until <= now }) {
            firstCopies = firstCopies.filter { $0.value.until > now }
        }
        guard let allowance = allowances[shard] else { return firstCopies[shard]?.admits(bytes, now: now) ?? true }
        guard now < allowance.until else {
            allowances[shard] = nil
            return true
        }
        // The first write may exceed the allowance, or it would wait forever.
        guard allowance.taken < allowance.granted(by: now) || allowance.taken == 0 else { return false }
        amplifications[shard]?.admitted += UInt64(bytes)
        let factor = amplifications[shard]?.factor ?? 1
        allowances[shard]?.taken += UInt64(min(Double(Self.allowanceMax), Double(bytes) * factor))
        return true
    }

    func nextAdmission(_ shard: ShardID) -> Milliseconds {
        allowances[shard]?.nextAdmission ?? firstCopies[shard]?.nextAdmission ?? 0
    }

    /// Charges the bytes that the admitted writes have really changed, if they exceed the estimate.
    ///
    /// - Parameter changed: the bytes of all rows that were changed since the migration began.
    package mutating func charge(_ shard: ShardID, changed: UInt64, now: Milliseconds) {
        firstCopies[shard]?.charge(changed: changed, now: now)
        guard let before = amplifications[shard]?.changedBefore, let taken = allowances[shard]?.taken else { return }
        allowances[shard]?.taken = max(taken, changed - min(changed, before))
    }

    // MARK: - The copy

    /// Call it after each batch of an export. The limit outlasts the export, because the target is still loading then.
    ///
    /// - Parameter size: of the shard, in bytes.
    package mutating func limit(_ shard: ShardID, of size: UInt64, exportedSince since: Milliseconds, now: Milliseconds)
    {
        guard !hasAllowance(shard), leaving.contains(shard) else { return }
        var copy = firstCopies[shard].flatMap { $0.until > now ? $0 : nil } ?? FirstCopy(size: size, minimums, now: now)
        copy.until = max(copy.until, now + min(Self.firstCopyLifetimeMax, Self.lifetime + 8 * (now - min(now, since))))
        firstCopies[shard] = copy
    }

    /// Starts a catch-up round.
    ///
    /// - Parameter bytes: `nil` for no limit.
    package mutating func allow(_ bytes: UInt64?, to shard: ShardID, now: Milliseconds) {
        let before = roundStarts.updateValue(now, forKey: shard) ?? now
        // Writes without an allowance were not counted.
        if bytes == nil || !hasAllowance(shard) { amplifications[shard] = nil }
        if bytes != nil { firstCopies[shard] = nil }
        allowances[shard] = bytes.map { bytes in
            Allowance(
                bytes: min(bytes, Self.allowanceMax), since: now, duration: max(1, (now - min(now, before)) / 2),
                until: now + Self.lifetime)
        }
        if overdrafts[shard]?.pausesNextRound == true { allowances[shard]?.exhaust() }
    }

    /// Measures the previous round. Call it once after `allow`.
    ///
    /// - Parameter changed: as for `charge`.
    package mutating func measure(_ shard: ShardID, changed: UInt64) {
        guard let allowance = allowances[shard] else { return }
        let before = amplifications[shard]
        amplifications[shard] = Amplification(
            changedBefore: changed, factor: before?.factor ?? 1, allowed: allowance.bytes)
        overdrafts[shard]?.pausesNextRound = false
        guard let before else { return }
        let written = changed - min(changed, before.changedBefore)
        if written > 2 * before.allowed + Overdrafts.bytesMin {
            let count = (overdrafts[shard]?.count ?? 0) + 1
            overdrafts[shard] = Overdrafts(count: count, pausesNextRound: count > 1)
            if count > 1 { allowances[shard]?.exhaust() }
        }
        guard before.admitted > 0 else { return }
        amplifications[shard]?.factor = max(1, Double(written) / Double(before.admitted))
    }

    /// Extends a limit, because the target has fetched changes.
    package mutating func renew(_ shard: ShardID, now: Milliseconds) {
        if let until = firstCopies[shard]?.until, now < until {
            firstCopies[shard]?.until = max(until, now + Self.lifetime)
        }
        if let until = allowances[shard]?.until, now < until { allowances[shard]?.until = now + Self.lifetime }
    }

    package mutating func release(_ shard: ShardID) {
        (firstCopies[shard], allowances[shard], roundStarts[shard]) = (nil, nil, nil)
        (amplifications[shard], overdrafts[shard]) = (nil, nil)
    }
}
