internal import Keyspace
internal import RaftLog

/// Follows the controller's shard map. During a controller outage, the last map stays in force.
struct MapPoller: Sendable {
    static let interval: Milliseconds = 200
    private static let foreignClusterDelay: Milliseconds = 10_000

    let clusterID: [UInt8]
    private(set) var map: ShardMap?
    private(set) var wakeAt: Milliseconds = 0

    func run(_ requests: inout PendingRequests, now: Milliseconds) {
        if now >= wakeAt, !requests.has(.map) { requests.send(.map(newerThan: map?.number), for: .map, now: now) }
    }

    /// Returns the map if it has changed. After a forced recovery of the controller, its number may be lower.
    mutating func handle(_ response: DriverResponse, _ requests: inout PendingRequests, now: Milliseconds) -> ShardMap?
    {
        guard case .map(let next) = response, next != map else {
            wakeAt = now + Self.interval
            return nil
        }
        guard next.clusterID == clusterID else {
            requests.log(.foreignControllers(theirs: next.clusterID, own: clusterID))
            wakeAt = now + Self.foreignClusterDelay
            return nil
        }
        map = next
        return next
    }
}

extension ShardMap {
    func sourceGroup(_ gid: GroupID) -> SourceGroup? {
        groups[gid].map {
            SourceGroup(party: Party(clusterID: clusterID, gid: gid, identity: $0.identity), addresses: $0.addresses)
        }
    }
}
