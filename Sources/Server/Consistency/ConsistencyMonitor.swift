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
            tasks.addTask { await ShardRepairer(comparer: comparer).run() }
            repeat {
                node.host?.expireCheckpoints()
                await node.holdLogsIfUnverified()
            } while await sleep(Self.pollInterval)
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
            if await check(bytesPerSecond: node.options.checkRateMebibytes << 20) { delay = interval }
        }
    }

    /// Runs on any member after a read error, a dispute or an unverified snapshot. It scans a fifth of the time at most.
    private func checkDoubts() async {
        var delay: Duration = Self.pollInterval
        while await sleep(delay) {
            delay = Self.pollInterval
            let isSuspect: Bool = node.integrity.takeSuspicion()
            guard isSuspect || node.integrity.hasDispute || node.integrity.marks.unverifiedAt != nil else { continue }
            let start: ContinuousClock.Instant = .now
            if await !check(bytesPerSecond: nil), isSuspect { node.integrity.suspect() }
            delay = max(Self.retryDelay, (.now - start) * 4)
        }
    }

    private func check(bytesPerSecond: Int?) async -> Bool {
        do { _ = try await comparer.check(bytesPerSecond: bytesPerSecond) } catch {
            node.log.debug("consistency check: \(reason(of: error))")
            return false
        }
        return true
    }

    private func sleep(_ duration: Duration) async -> Bool { (try? await Task.sleep(for: duration)) != nil }
}
