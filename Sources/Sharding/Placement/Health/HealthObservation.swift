package import FlotillaSharding
package import Keyspace

/// One sample of the whole cluster.
package struct HealthObservation: Sendable {
    /// Unix milliseconds.
    package var now: UInt64
    /// During a controller outage, the last known map or `nil`.
    package var map: ShardMap?
    package var controllerError: String?
    /// `nil` for hand-run nodes, and during a controller outage.
    package var hosts: HostListing?
    /// The cluster is known to have hosts, although `hosts` may be `nil`.
    package var isManaged: Bool = false
    /// Includes the controller.
    package var members: [GroupID: [GroupHealth.Member]] = [:]
    /// For each group, a shard whose replicas differed in a content check that the observer ran.
    package var differingShards: [GroupID: ShardID] = [:]

    package init(now: UInt64) { self.now = now }

    /// Only hosts without a cluster have responded. A hand-run node names the reason for which it waits.
    package var awaitsInit: Bool {
        let statuses = members[.controller]?.compactMap(\.status) ?? []
        return controllerError != nil && !statuses.isEmpty
            && statuses.allSatisfy { $0.clusterID.isEmpty && $0.obstacle?.reason == .unknown }
    }
}
