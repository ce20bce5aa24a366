package import FlotillaSharding
internal import Keyspace

/// The controller's view of the archived log: the host that writes it, its lag, and the replicas that it still needs.
///
/// The choice of the host is not stored, because two hosts that archive together do no harm. Times are monotonic
/// milliseconds.
package struct LogArchiving: Sendable {
    /// A host that cannot use the target for this long is replaced.
    private static let failureTolerated: UInt64 = 20_000
    /// It is not preferred again for this long.
    private static let failureMemory: UInt64 = 600_000
    /// Beyond this lag, placement no longer waits for the archive.
    private static let waitMax: UInt64 = 300_000

    private var reported: LogArchiveStatus?
    /// `nil` while the log is not archived.
    private var lag: (milliseconds: UInt64, at: UInt64)?
    private var failedAt: [HostID: UInt64] = [:]

    mutating func observe(_ registry: HostRegistry, now: UInt64) {
        if !registry.archivesLog { self = LogArchiving() } else if lag == nil { lag = (0, now) }
    }

    mutating func record(_ report: HostReport, now: UInt64) {
        guard var status = report.logArchive else { return }
        status.problem = status.problem.map { HostRegistry.line("\(report.address): \($0)") }
        status.gap = status.gap.map(HostRegistry.line)
        status.clockSkew = status.clockSkew.map(HostRegistry.line)
        // A new archiver may be unable to list the target.
        if status.lagMs == nil, status.windows.isEmpty { status.windows = reported?.windows ?? [] }
        reported = status
        if let milliseconds = status.lagMs { lag = (milliseconds, now) }
        if status.failingMs >= Self.failureTolerated { failedAt[report.id] = now }
    }

    package func status(now: UInt64) -> LogArchiveStatus? {
        guard let lag else { return nil }
        var status = reported ?? LogArchiveStatus()
        status.lagMs = lag.milliseconds &+ (now - min(now, lag.at))
        return status
    }

    /// The host of the newest backup is preferred, which keeps the log beside it if the hosts do not share the target.
    func archiver(in registry: HostRegistry, among running: [ManagedHost], now: UInt64) -> HostID? {
        func rank(_ host: ManagedHost) -> (UInt64, Int, Int) {
            let failure = failedAt[host.id].map { now < $0 + Self.failureMemory ? $0 + 1 : 0 } ?? 0
            return (failure, host.state == .active ? 0 : 1, host.id == registry.backup?.backups.last?.host ? 0 : 1)
        }
        return registry.archivesLog ? running.filter { $0.state != .removed }.min { rank($0) < rank($1) }?.id : nil
    }

    /// Whether a group that has left the shard map may have unarchived entries.
    func needs(_ gid: GroupID, absentFrom map: ShardMap, now: UInt64) -> Bool {
        guard let status = status(now: now), status.lagMs ?? 0 < Self.waitMax else { return false }
        return status.mapNumber < map.number || status.positions[gid] != nil
    }

    /// Whether a replica has unarchived entries that all the others lack, because they started from snapshots.
    func needs(_ replica: NodeStatus, besides others: [NodeStatus], now: UInt64) -> Bool {
        guard let status = status(now: now), status.lagMs ?? 0 < Self.waitMax else { return false }
        let archived = status.positions[replica.gid] ?? 0
        return others.allSatisfy { $0.firstIndex > replica.firstIndex && $0.firstIndex - 1 > archived }
    }
}

extension HostRegistry {
    package var archivesLog: Bool { backup?.settings.continuous == true && backup?.isPaused == false }
}

extension ReplicaPlanner {
    /// The host that is to archive the log, if any.
    package mutating func archiver(in registry: HostRegistry, now: UInt64) -> HostID? {
        archiving.observe(registry, now: now)
        let running = registry.hosts.filter { silence(of: $0.id, now: now) < timing.hostTimeout }
        return archiving.archiver(in: registry, among: running, now: now)
    }
}

extension LogArchiveStatus {
    /// Three rounds.
    private static let lagTolerated: UInt64 = 30_000

    package var problems: [BackupProblem] {
        var problems: [BackupProblem] = []
        if let lagMs, lagMs > Self.lagTolerated {
            let cause = problem ?? "no host has caught up with the writes"
            problems.append(
                BackupProblem(
                    kind: .logLag, text: "the archived log is \(lagMs / 1_000) s behind: \(cause)",
                    remedy:
                        "check that every group has a leader, and that the target is reachable, writable and not full"))
        }
        if let clockSkew {
            problems.append(
                BackupProblem(
                    kind: .logLag, text: "recent times cannot be restored, because \(clockSkew)",
                    remedy: "correct the hosts' clocks; until the log times agree, restore with --at latest"))
        }
        if let gap {
            problems.append(
                BackupProblem(
                    kind: .logGap, text: "a restore window has ended: \(gap)",
                    remedy: "a new backup starts the next window by itself; `flotilla backup list` shows the windows"))
        }
        return problems
    }

    /// Gauges.
    package var metrics: [(name: String, help: String, value: Double)] {
        let newest = windows.last.map { Double($0.endMs - min($0.endMs, $0.startMs)) / 1_000 } ?? 0
        return [
            (
                "flotilla_backup_log_lag_seconds", "All older writes are in the archived log.",
                Double(lagMs ?? 0) / 1_000
            ),
            (
                "flotilla_backup_log_gaps", "Restore windows that a gap in the archived log has ended.",
                Double(windows.count { $0.endedBy != nil })
            ),
            ("flotilla_backup_window_seconds", "Length of the newest restore window.", newest),
        ]
    }
}
