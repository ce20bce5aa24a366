import FlotillaBackup
import FlotillaClientCommands
import FlotillaHost
import FlotillaPlacement
import FlotillaSharding
internal import FlotillaSystem
import Keyspace

/// The output of `flotilla status`. A part that could not be observed is left out.
struct StatusOutput: Encodable {
    private struct Host: Encodable {
        let address: String
        let status: HostOverview.Host.Status
        let freeBytes: UInt64?
        let replicas: [HostOverview.Replica]
    }

    private struct Contents: Encodable {
        let keys: UInt64
        let keysEstimated: Bool
        /// The engines' estimate for one copy. It includes deleted data until a compaction.
        let bytes: UInt64
        let shards: Int
        /// The shards that no leader has reported. `keys` and `bytes` exclude them.
        let uncountedShards: Int
        let groups: Int
    }

    private struct Backup: Encodable {
        let location: BackupLocation
        let startedAtMs: UInt64
        let consistent: Bool
    }

    private let healthy: Bool
    private let awaitsInit: Bool
    private let problems: [HealthProblem]
    private let warnings: [HealthProblem]
    private let hosts: [Host]?
    private let placement: [HostOverview.Activity]?
    private let data: Contents?
    private let replicas: Int
    private let readyReplicas: Int
    private let migratingShards: [ShardID]?
    /// "none", "active" or "paused".
    private let backupSchedule: String?
    /// The schedule's newest verified backup that still exists.
    private let lastBackup: Backup?
    /// The newest ones, as the archiving host has last read or extended them. Absent unless the log is archived.
    private let restoreWindows: [RestoreWindow]?
    private let builds: [String]
    private let clusterVersion: ClusterVersion?

    /// - Parameter census: takes the place of the controller's host list during an outage.
    init(_ health: ClusterHealth, census: HostCensus?) {
        let (map, listing) = (health.observation.map, health.observation.hosts)
        let registry = listing?.registry ?? census?.registry
        let members = health.groups.flatMap(\.members)
        let statuses = members.compactMap(\.status)
        (healthy, awaitsInit) = (health.isHealthy, health.observation.awaitsInit)
        problems = health.problems.filter { $0.severity != .warning }
        warnings = health.problems.filter { $0.severity == .warning }
        hosts = (listing?.overview.hosts ?? census?.hosts)?.map { host in
            let own = members.filter { member in host.replicas.contains { $0.address == member.address } }
            let free = own.compactMap(\.status).filter { $0.storageCapacity > 0 }.map(\.storageFree).min()
            // The hosts' reports to the controller are a few seconds old.
            let replicas = host.replicas.map { replica in
                var observed = replica
                observed.leader = health.groups.contains { $0.leader?.address == replica.address }
                return observed
            }
            return Host(address: host.address, status: host.status, freeBytes: free, replicas: replicas)
        }
        placement = listing?.overview.activities
        data = map.map { Self.contents(of: $0, health.groups) }
        (replicas, readyReplicas) = (members.count, health.groups.reduce(0) { $0 + $1.readyMembers.count })
        migratingShards = map.map { map in map.shardIDs.filter { map[$0].move != nil } }
        backupSchedule = registry.map { $0.backup.map { $0.isPaused ? "paused" : "active" } ?? "none" }
        lastBackup = registry.flatMap(Self.lastBackup)
        restoreWindows = listing?.logArchive?.windows
        builds = Set(statuses.map(\.build)).sorted()
        clusterVersion = health.groups.compactMap { $0.leader?.status?.versions?.active }.min()
    }

    private static func contents(of map: ShardMap, _ groups: [GroupHealth]) -> Contents {
        let leaders = groups.compactMap(\.leader?.status)
        // A migrating shard is in two groups. The target's copy is incomplete while it is pulled.
        let complete = leaders.flatMap(\.shards).filter { $0.state != .pulling && !$0.isUnreadable }
        let shards = Dictionary(complete.map { ($0.shard, $0) }) { $0.epoch >= $1.epoch ? $0 : $1 }.values
        return Contents(
            keys: shards.reduce(0) { $0 + $1.keys }, keysEstimated: shards.contains(where: \.keysEstimated),
            bytes: shards.reduce(0) { $0 + $1.bytes }, shards: map.shardCount,
            uncountedShards: map.shardCount - shards.count, groups: map.groups.count)
    }

    private static func lastBackup(in registry: HostRegistry) -> Backup? {
        guard let run = registry.backup?.usable.last, let location = try? registry.location(of: run) else { return nil }
        return Backup(location: location, startedAtMs: run.startedAt, consistent: run.inconsistency == nil)
    }

    var text: String {
        let outage = awaitsInit ? "the hosts belong to no cluster yet" : "the controller is unavailable"
        let headline = data == nil ? outage : healthy ? "healthy" : "degraded"
        let verdict = headline + "\n" + (problems + warnings).map(\.text).joined()
        guard data != nil || hosts != nil else { return verdict }
        let version = builds.joined(separator: " and ") + (clusterVersion.map { ", cluster version \($0)" } ?? "")
        var rows = [
            ["Replicas", "\(readyReplicas) of \(replicas) ready"], ["Migrations", migrationsText],
            ["Last backup", backupText],
        ]
        if let restoreWindows {
            rows +=
                restoreWindows.isEmpty
                ? [["Restorable", "no window yet"]] : restoreWindows.map { ["Restorable", $0.text] }
        }
        rows.append(["Version", version.isEmpty ? "unknown" : version])
        let summary = tableText(["Data", data.map { Self.text(of: $0) } ?? "unknown"], rows)
        return [verdict, hostsText, summary].filter { !$0.isEmpty }.joined(separator: "\n")
    }

    private var hostsText: String {
        guard let hosts else { return "" }
        let rows = hosts.map { host in
            let cells = [
                host.address, host.status.rawValue, host.replicas.engines, host.freeBytes.map(humanBytes) ?? "",
                host.replicas.labels,
            ]
            return cells.map { $0.isEmpty ? "-" : $0 }
        }
        // The problems include the waits, and migrations have their own row.
        let changes = (placement ?? []).filter { !$0.waiting && !$0.text.hasPrefix("migrating ") }.map {
            $0.line + "\n"
        }
        return tableText(["HOST", "STATUS", "ENGINE", "DISK FREE", "REPLICAS (* leader)"], rows) + changes.joined()
    }

    private static func text(of data: Contents) -> String {
        let qualifier = data.uncountedShards > 0 ? "at least " : data.keysEstimated ? "about " : ""
        let keys = qualifier + counted(data.keys, "key")
        let gap = data.uncountedShards > 0 ? "; \(counted(data.uncountedShards, "shard")) could not be counted" : ""
        return "\(keys) in \(counted(data.shards, "shard")) and \(counted(data.groups, "group")), "
            + "using about \(humanBytes(data.bytes)) of storage" + gap
    }

    private var migrationsText: String {
        guard let count = migratingShards?.count else { return "unknown" }
        guard count > 0 else { return "none" }
        return "\(counted(count, "shard")); see `flotilla controller moves`"
    }

    private var backupText: String {
        guard let backupSchedule else { return "not recorded for hand-run nodes" }
        guard backupSchedule != "none" else { return "not tracked without a `flotilla backup schedule`" }
        let last = lastBackup.map { "\(timeText($0.startedAtMs)), \($0.location)" } ?? "none yet"
        return last + (lastBackup?.consistent == false ? " (inconsistent)" : "")
            + (backupSchedule == "paused" ? "; the schedule is paused" : "")
    }
}
