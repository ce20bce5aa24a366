package import Engines
internal import FlotillaSharding
package import Keyspace
package import RaftLog
internal import Synchronization

/// A node's knowledge of damage in its group: its own marks, disputes among the replicas, and the alarms for both.
package final class ReplicaIntegrity: Sendable {
    private struct State {
        var marks: ReplicaMarks = ReplicaMarks(staged: [:])
        var disputes: Disputes = Disputes()
        var repairFailure: String?
        var counts: NodeStatus.Consistency = NodeStatus.Consistency()
    }

    private let engine: any StorageEngine
    private let layout: GroupLayout
    private let alarms: NodeAlarms
    private let state: Mutex<State> = Mutex(State())
    /// Orders reloads, so that an older read never replaces a newer one.
    private let reloading: Mutex<Void> = Mutex(())
    /// Keeps the lock off the request path.
    private let hasQuarantine: Atomic<Bool> = Atomic(false)
    private let isSuspect: Atomic<Bool> = Atomic(false)

    package init(_ engine: any StorageEngine, _ layout: GroupLayout, alarms: NodeAlarms) throws(EngineError) {
        self.engine = engine
        self.layout = layout
        self.alarms = alarms
        try reload()
    }

    var marks: ReplicaMarks { state.withLock { $0.marks } }
    package var hasDispute: Bool { state.withLock { !$0.disputes.scopes.isEmpty } }
    package var counts: NodeStatus.Consistency { state.withLock { $0.counts } }

    /// Why a shard must not be served or exported.
    package func refusal(of shard: @autoclosure () -> ShardID?) -> KvError? {
        hasQuarantine.load(ordering: .acquiring) ? marks.refusal(of: shard().map(CheckScope.shard)) : nil
    }

    /// Reads the marks from the disk. Call it after each change.
    func reload() throws(EngineError) {
        try reloading.withLock { _ throws(EngineError) in
            let snapshot: any ReadSnapshot = try engine.snapshot()
            defer { snapshot.close() }
            let marks: ReplicaMarks = try ReplicaMarks(layout, in: snapshot)
            update { $0.marks = marks }
        }
    }

    /// Bypasses `ReplicaHost.stage`, which would resume a paused replica just before it needs to accept the snapshot.
    package func markUnverified(at index: LogIndex) throws(EngineError) {
        var batch: WriteBatch = WriteBatch()
        layout.putStaged(ReplicaMarks.unverifiedName, ReplicaMarks.unverifiedRow(at: index), in: &batch)
        try engine.write(batch, durability: .synced)
        try reload()
    }

    /// Requests an early consistency check.
    package func suspect() { isSuspect.store(true, ordering: .relaxed) }

    func takeSuspicion() -> Bool { isSuspect.exchange(false, ordering: .relaxed) }

    func record(_ mismatches: [DigestTally.Mismatch]) {
        update { state in
            state.counts.mismatches += UInt64(mismatches.count)
            state.disputes.record(mismatches)
        }
    }

    func record(_ pass: ConsistencyPass) {
        update { state in
            state.counts.checks += 1
            state.disputes.record(pass)
        }
    }

    func recordRepair(failure: String?) {
        update { state in
            state.repairFailure = failure
            if failure == nil { state.counts.repairs += 1 }
        }
    }

    private func update(_ change: (inout State) -> Void) {
        state.withLock { state in
            change(&state)
            hasQuarantine.store(!state.marks.quarantined.isEmpty, ordering: .releasing)
            alarms[.damagedShard] = Self.list(state.marks.quarantined.keys).map {
                "this node's copy of \($0) is damaged and is not served; "
                    + (state.repairFailure.map { "the repair is waiting: \($0)" } ?? "a repair is under way")
            }
            alarms[.unverifiedSnapshot] = state.marks.unverifiedAt.map { _ in
                "no second replica has confirmed this node's snapshot, so migrations and backups may wait; start, "
                    + "replace or remove any unreachable member"
            }
            alarms[.shardMismatch] = Self.list(state.disputes.scopes).map {
                "the replicas of \($0) differ or are unreadable, and no majority agrees; nothing is deleted. Start any "
                    + "stopped replica, because it may have the right copy. Otherwise choose a copy with "
                    + "`flotilla group check --gid \(layout.gid) --trust ID`, which gives up the others. "
                    + "If the remaining copies agree, choose this replica. If the only copy is unreadable, overwrite its damaged keys and repeat the check"
            }
        }
    }

    private static func list(_ scopes: some Collection<CheckScope>) -> String? {
        scopes.min().map { scopes.count == 1 ? "\($0)" : "\($0) and \(scopes.count - 1) more" }
    }
}
