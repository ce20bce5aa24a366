package import Keyspace

/// Tells a host that is cut off from one that shares an outage with all others. Times are monotonic milliseconds.
package struct HostIsolation: Sendable {
    package enum Disconnect: Sendable, Equatable {
        case all
        /// Subscribers and blocked clients. Other new clients get an error that names the cause.
        case waiting
    }

    /// Longer than the age of a peer's survey, so that an election does not look like a partition.
    private static let confirmationTime: UInt64 = 5_000

    package private(set) var problem: String? = "the host is starting"
    private var suspectedSince: UInt64?
    private var hasDisconnected: Bool = false

    package init() {}

    /// The hosts to compare with, if a shard group is not among those whose leader the host has `reached`.
    package static func peers(of readiness: HostReadiness, reached: Set<GroupID>) -> Set<String> {
        guard readiness.groups.contains(where: { $0.gid != .controller && !reached.contains($0.gid) }) else {
            return []
        }
        let hosts = readiness.groups.flatMap(\.members).compactMap { readiness.registry[host: $0.host]?.address }
        return Set(hosts).subtracting([readiness.host.address])
    }

    /// Returns the Redis clients that should move to another host.
    ///
    /// - Parameters:
    ///   - main: the group that most clients need, if there is one.
    ///   - peers: the groups that each peer has reached, or `nil` if it did not respond.
    package mutating func record(reached: Set<GroupID>, main: GroupID? = nil, peers: [Set<GroupID>?], now: UInt64)
        -> Disconnect?
    {
        // Silent peers may have failed, so a host that can still serve its clients must keep them.
        let serves = main.map(reached.contains) ?? !reached.isEmpty
        let isAlone = !serves && 2 * peers.count { $0 == nil } >= peers.count + 1
        // A strict superset leaves at least one host ready, however the links have failed.
        guard isAlone || peers.contains(where: { $0?.isStrictSuperset(of: reached) == true }) else {
            (problem, suspectedSince, hasDisconnected) = (nil, nil, false)
            return nil
        }
        let since = suspectedSince ?? now
        suspectedSince = since
        let isConfirmed = now >= since + Self.confirmationTime
        if isAlone {
            problem = "the host reaches neither the data nor a majority of the hosts"
        } else if isConfirmed || problem != nil {
            problem = "the host cannot reach a shard group that other hosts can"
        }
        guard isConfirmed else { return nil }
        return exchange(&hasDisconnected, with: true) ? .waiting : .all
    }
}
