internal import Engines
internal import FlotillaSharding
internal import Keyspace
internal import Logging
internal import RaftHost
internal import RaftLog

/// Schedules the background consistency checks of a shard group's node.
package struct ConsistencyMonitor: Sendable {
    private let comparer: ReplicaComparer

    package init(comparer: ReplicaComparer) { self.comparer = comparer }

    private var node: any ShardNode { comparer.node }

    /// Returns when the task is cancelled.
    package func run() async {
        await withDiscardingTaskGroup { tasks in
            tasks.addTask { await checkPeriodically() }
            tasks.addTask { await checkDoubts() }
            tasks.addTask { await watchEngine() }
            tasks.addTask { await ShardRepairer(comparer: comparer).run() }
            repeat {
                node.replica?.expireCheckpoints()
                if node.integrity.marks.unverifiedAt != nil { await node.holdLogs() }
            } while await node.runtime.tick(node.settings.pollInterval)
        }
    }

    /// Requests a check when the engine's background work finds damage.
    private func watchEngine() async {
        guard let engine = node.engine as? any DamageTrackingEngine else { return }
        var known: [FamilyID: EngineError] = [:]
        while await node.runtime.tick(node.settings.pollInterval),
            let damaged = try? await node.runtime.offload({ engine.damagedFamilies })
        {
            for (family, error) in damaged where known[family] == nil {
                node.replica?.noteDamage(error)
                node.integrity.suspect()
            }
            known = damaged
        }
    }

    private func checkPeriodically() async {
        let settings = node.settings
        var delay = settings.firstCheckDelay
        while settings.checkInterval > 0, await sleep(delay) {
            delay = settings.firstCheckDelay
            guard node.replica?.status.role == .leader else { continue }
            if await check(bytesPerSecond: settings.checkBytesPerSecond) != nil { delay = settings.checkInterval }
        }
    }

    /// Runs on any member after a read error, a dispute or an unverified snapshot. It scans a fifth of the time at most.
    private func checkDoubts() async {
        while await node.runtime.tick(node.settings.pollInterval) {
            guard node.replica?.status.waitsFor != SnapshotRepair.waitName else { continue }
            let isSuspect: Bool = node.integrity.takeSuspicion()
            guard isSuspect || node.integrity.hasDispute || node.integrity.marks.unverifiedAt != nil else { continue }
            var scanTime: Milliseconds = 0
            let pass = await check(bytesPerSecond: nil) { scanTime += $0 }
            // A replica that is catching up misses its own check.
            if isSuspect, pass?.silent.contains(node.id) ?? true { node.integrity.suspect() }
            guard await sleep(max(node.settings.disputeDelay, 4 * scanTime)) else { return }
        }
    }

    private func check(bytesPerSecond: Int?, didScan: (Milliseconds) -> Void = { _ in }) async -> ConsistencyPass? {
        do { return try await comparer.check(bytesPerSecond: bytesPerSecond, didScan: didScan) } catch {
            node.log.debug("consistency check: \(reason(of: error))")
            return nil
        }
    }

    private func sleep(_ duration: Milliseconds) async -> Bool { (try? await node.runtime.sleep(duration)) != nil }
}
