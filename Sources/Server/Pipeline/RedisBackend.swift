internal import Keyspace
internal import Logging
internal import RaftHost
internal import RaftLog

/// What the Redis service and pub/sub need from a group node or a gateway.
protocol RedisBackend: AnyObject, Sendable {
    var options: ServeOptions { get }
    var access: AccessControl { get }
    var log: Logger { get }
    var clusterID: [UInt8] { get }
    var map: ShardMap? { get }
    /// Without shards.
    var status: NodeStatus { get }
    /// In Unix milliseconds.
    var startedAt: UInt64 { get }
    var redisRouting: RedisRouting { get }
    /// The processes that may have subscribers.
    var relayPeers: Set<String> { get }

    /// The nodes that send publications here only while this process holds a lease with them.
    func leaseGrantors(among peers: Set<String>) -> Set<String>
}

enum RedisRouting: Sendable {
    case cluster, proxy, standalone

    init(isProxy: Bool, isStandalone: Bool) { self = isStandalone ? .standalone : isProxy ? .proxy : .cluster }
}

extension RedisBackend {
    var mappedNodes: Set<String> { Set(map?.groups.values.flatMap { $0.addresses } ?? []) }
}

extension LocalGroup: RedisBackend {
    var options: ServeOptions { node.options }
    var access: AccessControl { node.access }
    var log: Logger { node.log }
    var clusterID: [UInt8] { node.clusterID }
    var status: NodeStatus { node.status }
    var startedAt: UInt64 { node.metrics.startedAt }
    var relayPeers: Set<String> { mappedNodes }
    var redisRouting: RedisRouting {
        RedisRouting(isProxy: node.options.respProxy, isStandalone: node.options.respStandalone)
    }

    /// A node needs leases while its group has not joined or has left.
    func leaseGrantors(among peers: Set<String>) -> Set<String> {
        guard options.respPort != nil, !mappedNodes.contains(address) else { return [] }
        return peers.union(node.host?.status.membership.members.map { $0.address } ?? [])
    }
}
