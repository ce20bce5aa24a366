package import Keyspace

/// Where keys live, as far as this client knows. A pure value.
package struct RoutingTable: Sendable {
    /// The newest map that was seen; `nil` before the first.
    package private(set) var map: ShardMap?
    /// What requests say of the map's cluster.
    package private(set) var cluster: UInt64 = 0
    /// Whom to ask first in each group.
    private var leaders: [GroupID: String] = [:]
    /// Shards that were handed over since the map was made, by the word of who had them.
    private var moved: [ShardID: ShardOwner] = [:]
    private var turn = 0
    /// Replicas that get no follower reads until the given time.
    private var avoided: [String: Duration] = [:]
    private var replicaTurns: [GroupID: Int] = [:]
    /// Differs between clients, so that short-lived ones spread their reads too.
    var firstReplica: Int = 0

    package init() {}

    package var isEmpty: Bool { map == nil }
    package var number: UInt64 { map?.number ?? 0 }
    package var shardIDs: [ShardID] { map?.shardIDs ?? [] }

    /// Takes a map that is newer than the present one, or of another cluster: one that was restored in its place
    /// counts on from the backup's number, which this client may have seen the old cluster go beyond.
    package mutating func adopt(_ next: ShardMap) {
        guard next.shardCount > 0 else { return }
        // A cluster's number of shards never changes: a map that says otherwise would send keys to the wrong ones.
        if let map, map.clusterID == next.clusterID, map.number >= next.number || map.shardCount != next.shardCount {
            return
        }
        if map?.clusterID != next.clusterID { moved = [:] }
        map = next
        moved = moved.filter { $0.value.epoch > next.row($0.key)?.epoch ?? 0 }
        cluster = ShardMap.mark(ofCluster: next.clusterID)
        // Whoever has left a group leads it no more, whoever listens there now.
        leaders = leaders.filter { next.groups[$0.key]?.addresses.contains($0.value) ?? false }
    }

    /// The shard of a key; `nil` before a map is known.
    package func shard(of key: [UInt8]) -> ShardID? {
        guard let map else { return nil }
        // Bytes in place: the hash of any collection costs a dozen allocations.
        return key.withUnsafeBytes { Slot.shard(of: $0, shardCount: map.shardCount) }
    }

    /// The group that serves a shard; `nil` if none does.
    package func group(of shard: ShardID) -> GroupID? {
        if !moved.isEmpty, let owner = moved[shard] { return owner.gid }
        guard let gid = map?.row(shard)?.gid, gid != .none else { return nil }
        return gid
    }

    /// The node to ask: the leader that was last heard of, else one after another; `nil` if the chase's round is over, or
    /// the map knows no node of the group.
    package mutating func node(of gid: GroupID, _ chase: LeaderChase = LeaderChase()) -> String? {
        // Nearly always, and without a look at the map.
        if let leader = leaders[gid], chase.mayAsk(leader) { return leader }
        guard let group = map?.groups[gid] else { return nil }
        return chase.next(of: group.addresses, leader: nil, turn: &turn)
    }

    /// The next replica for a follower read, in round-robin order.
    mutating func replica(of shard: ShardID, now: Duration) -> String? {
        guard let gid = group(of: shard), let addresses = map?.groups[gid]?.addresses else { return nil }
        for _ in addresses {
            let index: Int = (replicaTurns[gid] ?? firstReplica) % addresses.count
            replicaTurns[gid] = index + 1
            if avoided[addresses[index]] ?? now <= now { return addresses[index] }
        }
        return nil
    }

    /// Avoids a replica that failed a read. A silent one is avoided for longer, because each try costs a timeout.
    mutating func noteFollowerRead(_ outcome: AskOutcome, at address: String, now: Duration) {
        var duration: Duration = .seconds(30)
        if case .answered(let response) = outcome {
            guard case .failed(let error) = response.result, [.notLeader, .noLeader, .unavailable].contains(error.code)
            else { return }
            duration = .seconds(2)
        }
        avoided = avoided.filter { $0.value > now }
        avoided[address] = now + duration
    }

    package mutating func leads(_ address: String, in gid: GroupID) {
        if leaders[gid] != address { leaders[gid] = address }
    }

    /// A group that doesn't serve a shard (any more) says who does. False if that is no news: then a map must tell.
    package mutating func movedTo(_ owner: ShardOwner, _ shard: ShardID) -> Bool {
        guard let map, let row = map.row(shard), owner.gid != .none else { return false }
        guard owner.epoch > max(row.epoch, moved[shard]?.epoch ?? 0) else { return false }
        guard !owner.leader.isEmpty || map.groups[owner.gid] != nil else { return false }
        moved[shard] = owner
        if !owner.leader.isEmpty { leads(owner.leader, in: owner.gid) }
        return true
    }

    /// Who was said to serve a shard doesn't: the map is asked again.
    package mutating func deniesToServe(_ gid: GroupID, _ shard: ShardID) {
        if moved[shard]?.gid == gid { moved[shard] = nil }
    }

    /// `address` doesn't lead (any more); `hint` may.
    package mutating func doesNotLead(_ address: String, in gid: GroupID, hint: String) {
        if !hint.isEmpty, hint != address { leaders[gid] = hint } else if leaders[gid] == address { leaders[gid] = nil }
    }
}
