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
        package let status: Status
        package let redisAddress: String?
        package let httpAddress: String?
        package let replicas: [Replica]
    }

    package struct Replica: Sendable, Equatable, Codable {
        package let groupId: GroupID
        package let id: UInt64
        package let address: String
        package let state: ManagedReplica.State
        package let leader: Bool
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

    package let hosts: [Host]
    package let activities: [Activity]
    package let settings: HostRegistry.Settings
    package let paused: Bool
    /// Every shard has a group, and every group has a leader and as many replicas as the hosts allow.
    package let ready: Bool
}
