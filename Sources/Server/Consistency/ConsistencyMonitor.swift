internal import Engines
internal import FlotillaSharding
internal import Keyspace
internal import Logging
internal import RaftHost
internal import RaftLog

/// Schedules the background consistency checks of a shard group's node.
struct ConsistencyMonitor: Sendable {
    private static let pollInterval: Duration = .seconds(1)
    /// Between checks while damage is suspected or unresolved.
    private static let retryDelay: Duration = .seconds(5)

    let comparer: ReplicaComparer

    private var node: Node<GroupMachine> { comparer.node }

    /// Returns when the task is cancelled.
    func run() async {
        await withDiscardingTaskGroup { tasks in
            tasks.addTask { await checkPeriodically() }
            tasks.addTask { await checkDoubts() }
            tasks.addTask { await watchEngine() }
            tasks.addTask { await ShardRepairer(comparer: comparer).run() }
            repeat {
                node.host?.expireCheckpoints()
                await node.holdLogsIfUnverified()
            } while await Tick.wait(Self.pollInterval)
        }
    }

    /// Requests a check when the engine's background work finds damage.
    private func watchEngine() async {
        guard let engine = node.engine as? any DamageTrackingEngine else { return }
        var known: [FamilyID: EngineError] = [:]
        while await Tick.wait(Self.pollInterval), let damaged = try? await offload({ engine.damagedFamilies }) {
            for (family, error) in damaged where known[family] == nil {
                node.host?.noteDamage(error)
                node.integrity.suspect()
            }
            known = damaged
        }
    }

    private func checkPeriodically() async {
        let interval: Duration = .seconds(node.options.checkIntervalSeconds)
        guard interval > .zero else { return }
        var delay: Duration = min(interval, .seconds(15))
        while await sleep(delay) {
            // A new leader starts soon, since it serves the reads now.
            delay = min(interval, .seconds(15))
            guard node.host?.status.role == .leader else { continue }
            if await check(bytesPerSecond: node.options.checkRateMebibytes << 20) != nil { delay = interval }
        }
    }

    /// Runs on any member after a read error, a dispute or an unverified snapshot. It scans a fifth of the time at most.
    private func checkDoubts() async {
        while await Tick.wait(Self.pollInterval) {
            guard node.host?.status.waitsFor != SnapshotRepair.waitName else { continue }
            let isSuspect: Bool = node.integrity.takeSuspicion()
            guard isSuspect || node.integrity.hasDispute || node.integrity.marks.unverifiedAt != nil else { continue }
            let start: ContinuousClock.Instant = .now
            // A replica that is catching up misses its own check.
            if await check(bytesPerSecond: nil)?.silent.contains(node.id) ?? true, isSuspect {
                node.integrity.suspect()
            }
            guard await sleep(max(Self.retryDelay, (.now - start) * 4)) else { return }
        }
    }

    private func check(bytesPerSecond: Int?) async -> ConsistencyPass? {
        do { return try await comparer.check(bytesPerSecond: bytesPerSecond) } catch {
            node.log.debug("consistency check: \(reason(of: error))")
            return nil
        }
    }

    private func sleep(_ duration: Duration) async -> Bool { (try? await Task.sleep(for: duration)) != nil }
}
