package import FlotillaSharding
package import Keyspace

/// The data of `flotilla host list`, `flotilla health` and the dashboard.
package struct HostOverview: Sendable, Equatable, Codable {
    package struct Host: Sendable, Equatable, Codable {
        package enum Status: String, Sendable, Codable {
            case up, down, dead, draining, drained, removing
        }

        package let id: HostID
        package let address: String
        package let zone: String
        package var status: Status
        package let redisAddress: String?
        package let httpAddress: String?
        package var replicas: [Replica]
        /// The paths of replica directories that only the operator deletes. Absent if there are none.
        package let setAside: [String]?
        /// Absent while the host is down.
        package var usage: HostReport.Usage?
    }

    package struct Replica: Sendable, Equatable, Codable {
        package let groupId: GroupID
        package let id: UInt64
        package let address: String
        package let state: ManagedReplica.State
        package var leader: Bool
        package let engine: String?
        package let problem: String?
    }

    /// A change in progress, or the reason for a wait.
    package struct Activity: Sendable, Equatable, Codable {
        /// "cluster", "controller" or "group N".
        package let subject: String
        package let text: String
        package let waiting: Bool

        package init(subject: String, text: String, waiting: Bool) {
            (self.subject, self.text, self.waiting) = (subject, text, waiting)
        }
    }

    package var hosts: [Host]
    package let activities: [Activity]
    package let settings: HostRegistry.Settings
    package let paused: Bool
    /// Every shard has a group, and every group has a leader and as many replicas as the hosts allow.
    package let ready: Bool
}

package struct HostListing: Codable, Sendable, Equatable {
    package static let absence: String = "this cluster has no managed hosts; see --adopt in `flotilla init --help`"

    package let registry: HostRegistry
    package var overview: HostOverview
    /// `nil` unless the log is archived.
    package let logArchive: LogArchiveStatus?

    package init(registry: HostRegistry, overview: HostOverview, logArchive: LogArchiveStatus? = nil) {
        (self.registry, self.overview, self.logArchive) = (registry, overview, logArchive)
    }

    package func backupProblems(now: UInt64) -> [BackupProblem] {
        registry.backupProblems(now: now) + (logArchive?.problems ?? [])
    }

    /// A wiped host has the address of its predecessor, which is listed before it.
    package func host(at address: String) -> HostOverview.Host? { overview.hosts.last { $0.address == address } }
}
