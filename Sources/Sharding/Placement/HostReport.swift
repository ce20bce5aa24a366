package import FlotillaSharding

/// A host's heartbeat.
package struct HostReport: Sendable, Equatable, Codable {
    package struct Replica: Sendable, Equatable, Codable {
        package enum Condition: String, Sendable, Codable {
            case running
            case stopped
            /// The host is restoring or converting the directory.
            case preparing
            /// It cannot open its directory, keeps crashing, or has had an I/O error.
            case failed
        }

        /// A change for which the replica must stop.
        package enum Restart: String, Sendable, Codable {
            case convert, resize
        }

        package var condition: Condition
        package var engine: String
        package var problem: String?
        package var restart: Restart?

        package init(_ condition: Condition, engine: String) { (self.condition, self.engine) = (condition, engine) }
    }

    /// For people. Placement does not depend on it.
    package struct Usage: Sendable, Equatable, Codable {
        package var version: String
        /// Of the file system with the host's directory.
        package var diskBytes: UInt64?
        package var diskFreeBytes: UInt64?
        /// Of the host and its replicas since the previous report. One busy core is 100.
        package var cpuPercent: Int?
        /// The resident memory of these processes, with mapped files.
        package var memoryBytes: UInt64 = 0

        package init(version: String) { self.version = version }
    }

    package var id: HostID
    package var address: String
    /// The host's earlier address, from `--moved`.
    package var movedFrom: String?
    package var zone: String
    package var starts: UInt64 = 0
    /// The host has not counted this start yet. It does so once the controller has accepted such a report.
    package var isStarting: Bool = false
    /// The `HostRegistry.id` and the revision that the host follows.
    package var registryID: String = ""
    package var revision: UInt64 = 0
    package var freeBytes: UInt64 = .max
    package var redisAddress: String = ""
    package var httpAddress: String = ""
    /// By name: every assigned replica, and every directory that still exists.
    package var replicas: [String: Replica] = [:]
    /// The directory that holds them; `nil` from release 0.3.0.
    package var replicasPath: String?
    /// `nil` before release 0.5.0.
    package var usage: Usage?
    /// Set by the host that archives the log.
    package var logArchive: LogArchiveStatus?
    /// The registry that `init` made, until the controller has stored it.
    package var seed: HostRegistry?

    package init(id: HostID, address: String, zone: String) { (self.id, self.address, self.zone) = (id, address, zone) }

    /// The paths of the directories whose names match; `nil` if there are none.
    func paths(where matches: (String) -> Bool) -> [String]? {
        let names = replicas.keys.filter(matches).sorted()
        return names.isEmpty ? nil : names.map { "\(replicasPath ?? "replicas")/\($0)" }
    }
}
