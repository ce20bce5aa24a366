package import Keyspace

/// A random name for one host directory. A wiped host gets a new one.
package typealias HostID = String

/// The desired state of a cluster of managed hosts. The controller stores it, and each host keeps a copy.
package struct HostRegistry: Sendable, Equatable, Codable {
    package enum RedisMode: String, Sendable, Codable, CaseIterable {
        case standalone, proxy, cluster
    }

    package struct Settings: Sendable, Equatable, Codable {
        package static let replicasRange: ClosedRange<Int> = 1...7
        package static let replaceAfterRange: ClosedRange<Int> = 1...31_536_000

        package var replicas: Int = 3
        package var replaceAfterSeconds: Int = 600
        package var shards: Int = 64
        package var redisMode: RedisMode = .standalone
        /// The minimum number of shard groups; `nil` if only the hosts decide. Since cluster version 6.
        package var groups: Int?

        package init() {}

        /// While every host stores every key, more groups would only split the caches and the write batches.
        package func automaticGroups(forHosts count: Int) -> Int { count <= replicas ? 1 : min(count, shards) }
    }

    /// Drawn by `init`. It identifies the cluster before the controller has a cluster ID.
    package let id: String
    /// 0 until the controller has stored the registry.
    package var revision: UInt64 = 0
    /// Empty until the controller has stored the registry.
    package var clusterID: [UInt8] = []
    package var settings: Settings
    package var isPaused: Bool = false
    package var hosts: [ManagedHost] = []
    /// Includes the controller. Groups that an operator joined by hand are absent.
    package var groups: [ManagedGroup] = []
    package var nextGroupID: UInt64 = 100
    /// The backup from which hosts fill replicas in the state `restoring`.
    package var restoreSource: RestoreSource?
    package var backup: BackupSchedule?

    package init(id: String, settings: Settings) { (self.id, self.settings) = (id, settings) }

    package subscript(host id: HostID?) -> ManagedHost? {
        get { hosts.first { $0.id == id } }
        set { hosts.replaceFirst(with: newValue) { $0.id == id } }
    }

    package subscript(group gid: GroupID) -> ManagedGroup? {
        get { groups.first { $0.gid == gid } }
        set { groups.replaceFirst(with: newValue) { $0.gid == gid } }
    }

    /// Dead hosts count, because only the operator makes the cluster smaller. A wiped host counts once.
    package var activeHostCount: Int { Set(hosts.filter { $0.state == .active }.map(\.address)).count }

    package var controllers: [String] { self[group: .controller]?.addresses ?? [] }

    package func replicas(on host: HostID) -> [ManagedReplica] {
        groups.flatMap { $0.replicas.filter { $0.host == host } }
    }

    /// Whether a host that follows `other` should follow this registry instead.
    ///
    /// A force-recovered controller may have a lower revision than the members that it has excluded.
    package func supersedes(_ other: HostRegistry) -> Bool {
        guard id == other.id else { return false }
        let isLater = hasExcludedController(of: other)
        return isLater == other.hasExcludedController(of: self) ? revision > other.revision : isLater
    }

    private func hasExcludedController(of other: HostRegistry) -> Bool {
        guard let own = self[group: .controller], let members = other[group: .controller]?.members else { return false }
        return members.contains { $0.id < own.nextReplicaID && own[replica: $0.id] == nil }
    }

    /// Assigns a new replica of the group to the host, and creates the group if necessary.
    ///
    /// - Returns: `nil` if the host is unknown or has no free port.
    @discardableResult
    package mutating func assign(_ gid: GroupID, to id: HostID, as state: ManagedReplica.State) -> ManagedReplica? {
        guard var host = self[host: id],
            let address = host.takeAddress(avoiding: Set(groups.flatMap { $0.replicas.map(\.address) }))
        else { return nil }
        var group = self[group: gid] ?? ManagedGroup(gid: gid, isJoined: gid == .controller || state == .restoring)
        let replica = ManagedReplica(gid: gid, id: group.nextReplicaID, host: id, address: address, state: state)
        group.replicas.append(replica)
        group.nextReplicaID += 1
        (self[host: id], self[group: gid]) = (host, group)
        return replica
    }
}

extension Array {
    /// Appends the element if nothing matches, and removes the match if the element is `nil`.
    mutating func replaceFirst(with element: Element?, where matches: (Element) -> Bool) {
        let range = firstIndex(where: matches).map { $0..<$0 + 1 } ?? endIndex..<endIndex
        replaceSubrange(range, with: element.map { [$0] } ?? [])
    }
}
