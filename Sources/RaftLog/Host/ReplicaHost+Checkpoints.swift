internal import Bytes
package import Engines
package import RaftLog
internal import Synchronization

/// Reads of a replica's state at an exact log index.
extension ReplicaHost {
    /// The state right after the checkpoint entry at `index`. Only the first caller gets it, and must close it.
    package func claimCheckpoint(at index: LogIndex) -> (any ReadSnapshot)? {
        checkpoints.withLock { $0.claim(index) }
    }

    /// Closes unclaimed snapshots. Call it about once a second.
    package func expireCheckpoints() { checkpoints.withLock { $0.expire(now: HostClock.monotonic()) } }

    /// Makes a leader announce its commit index, and a follower apply, without waiting for the next tick.
    package func expedite() { post(.expedite) }

    /// See `ReplicaDriver.holdLog`.
    package func holdLog(for duration: Milliseconds) { post(.holdLog(duration)) }

    /// See `ReplicaDriver.limitLog`.
    package func limitLog(toBytes bytes: Int) { leave([.limitLog(bytes: bytes)]) }

    /// See `ReplicaDriver.keepUnarchivedLog`.
    package func keepUnarchivedLog(_ keeps: Bool) { post(.keepUnarchivedLog(keeps)) }
    package func didArchiveLog(through index: LogIndex) { post(.didArchiveLog(through: index)) }

    /// Keeps the log from the applied index on, for a member that is about to receive a snapshot. If another
    /// replica sends it, replication resumes from that index.
    package func retainLog(for member: ReplicaID) {
        let position = LogPosition(index: status.applied, term: 0)
        exported.withLock { $0.latest[member]?.position = position }
        post(.snapshotStarted(to: member, position))
    }
}
