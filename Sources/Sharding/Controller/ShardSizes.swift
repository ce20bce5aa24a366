internal import Bytes
public import Keyspace

/// What shards weigh beside each other, from what the nodes of all groups say of themselves.
public enum ShardSizes {
    /// Bytes of keys and values, as the group says that serves the shard. Members that lag have less; engines estimate.
    public static func bytes(in map: ShardMap, _ nodes: [NodeStatus]) -> [ShardID: UInt64] {
        var sizes: [ShardID: UInt64] = [:]
        for node in nodes {
            for row in node.shards where map.row(row.shard)?.gid == node.gid {
                sizes[row.shard] = max(sizes[row.shard, default: 0], row.bytes)
            }
        }
        return sizes
    }

    /// Requests that were answered between two looks. A node that wasn't there both times, or began anew in between, says
    /// nothing.
    public static func requests(between first: [NodeStatus], and second: [NodeStatus]) -> [ShardID: UInt64] {
        struct Life: Hashable {
            var address: String
            var startedAt: UInt64
        }
        var before: [Life: [ShardID: UInt64]] = [:]
        for node in first { before[Life(address: node.address, startedAt: node.startedAt)] = answered(node) }
        var sizes: [ShardID: UInt64] = [:]
        for node in second {
            guard let earlier = before[Life(address: node.address, startedAt: node.startedAt)] else { continue }
            for (shard, count) in answered(node) {
                let new = count.subtractingClamped(earlier[shard, default: 0])
                sizes[shard] = sizes[shard, default: 0].addingClamped(new)
            }
        }
        return sizes
    }

    private static func answered(_ node: NodeStatus) -> [ShardID: UInt64] {
        Dictionary(node.shards.map { ($0.shard, $0.reads.addingClamped($0.writes)) }) { max($0, $1) }
    }
}

extension UInt64 {
    fileprivate func subtractingClamped(_ other: UInt64) -> UInt64 { self - Swift.min(self, other) }
}
