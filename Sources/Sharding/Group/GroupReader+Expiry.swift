package import Engines
package import Keyspace
package import RaftLog

/// Expiry between log entries. Log time stands still in an idle group, so readers extrapolate it from `GroupTime`.
extension GroupReader {
    private static let recentExpiryAge: Milliseconds = 15_000

    /// The shard's time if the leader appended an entry now. A key that is due by it needs that entry before it is read.
    package func time(of shard: ShardID, at time: GroupTime?) throws(EngineError) -> Milliseconds {
        try record(shard)?.time(atLogTime: time?.stamp ?? 0) ?? 0
    }

    /// When a `passTime` entry would next remove a key of a served shard.
    ///
    /// Keys that expired long before the last entry are left to the sweep, which saves skipping their tombstones.
    package func timeUntilExpiry(in shard: ShardID, at time: GroupTime?) throws(EngineError) -> Milliseconds? {
        guard case .success(let family?) = try serving(shard), case let logged = try self.time(of: shard),
            let expiry = try firstKeyEnd(in: family, after: logged - min(logged, Self.recentExpiryAge))
        else { return nil }
        return expiry - min(expiry, max(logged, try self.time(of: shard, at: time)))
    }

    /// Whether a `passTime` entry would shorten padded expiries, or restart a shard clock.
    package func canCorrectExpiries(at time: GroupTime?) throws(EngineError) -> Bool {
        guard let time, let bounds = TimeBounds(time), bounds.isNarrow else { return false }
        if try stateRow(PaddedExpiry.flagKey) != nil { return true }
        guard try ClusterVersion(of: layout, in: view).supports(.shardClockRestarts) else { return false }
        return try records().values.contains { $0.needsClockRestart(atLogTime: time.stamp, bounds) }
    }
}

extension GroupTime {
    /// The time from which a remaining TTL is reported, given the shard's. It leaves out the padding for network delay.
    package func reportedTime(shardTime: Milliseconds) -> Milliseconds {
        guard let bounds = TimeBounds(self), bounds.isNarrow else { return shardTime }
        return max(shardTime, bounds.latest)
    }
}
