internal import FlotillaRESP
internal import Keyspace
internal import RaftHost
internal import Synchronization

/// Where the cluster's nodes serve Redis' clients. They are asked when somebody wants to know, and what they say is good for a
/// moment.
final class RedisDirectory: Sendable {
    private static let freshFor: UInt64 = 1_000
    private static let usableFor: UInt64 = 10_000

    private struct State {
        /// By the nodes' own addresses.
        var statuses: [String: NodeStatus] = [:]
        /// Nodes that didn't answer when they were asked last, and have a status of before.
        var silent: Set<String> = []
        var refreshedAt: UInt64?
        /// Many clients ask at once when a leader is gone.
        var asking: Task<Void, Never>?
    }

    private let ask: @Sendable (_ address: String, _ isBrief: Bool) async -> NodeStatus?
    private let state = Mutex(State())

    init(ask: @escaping @Sendable (_ address: String, _ isBrief: Bool) async -> NodeStatus?) { self.ask = ask }

    /// Of the node at an address, as it last said.
    func known(_ node: String) -> Address? { state.withLock { $0.statuses[node].flatMap(Self.place) } }

    private static func place(_ status: NodeStatus) -> Address? { Address(toCall: status.respAddress) }

    func find(_ node: String) async -> Address? {
        if let known = known(node) { return known }
        guard !node.isEmpty, let status = await ask(node, true) else { return nil }
        state.withLock { $0.statuses[node] = status }
        return Self.place(status)
    }

    /// - Parameter own: the asked node's status.
    func picture(of map: ShardMap, own: NodeStatus) async -> ClusterPicture {
        await refresh(map, own: own)
        let (statuses, silent) = state.withLock { ($0.statuses, $0.silent) }
        func id(_ status: NodeStatus) -> String {
            ClusterPicture.nodeID(cluster: map.clusterID, gid: status.gid, replica: status.id)
        }
        let groups = map.groups.sorted { $0.key < $1.key }.map { gid, group in
            let members = group.addresses.compactMap { statuses[$0] }.filter { $0.gid == gid }
            let leader = Self.leader(of: gid, among: members)
            // As Redis does until another one has taken over: some clients give up where slots are nobody's.
            let places = members.filter { Self.place($0) != nil }
            let shown = leader ?? places.first { !silent.contains($0.address) } ?? places.first
            let nodes = members.compactMap { member in
                Self.place(member).map { address in
                    ClusterPicture.Node(
                        id: id(member), address: address, leads: member.id == shown?.id,
                        hasFailed: silent.contains(member.address))
                }
            }
            return ClusterPicture.Group(
                nodes: nodes, slots: ClusterPicture.slots(of: gid, in: map), epoch: leader?.term ?? 0,
                isLed: leader != nil)
        }
        return ClusterPicture(groups: groups, ownID: id(own), epoch: map.number)
    }

    /// Whom to ask for what a group serves: the node that leads it, or one that will hear who does.
    func place(of gid: GroupID, in map: ShardMap, own: NodeStatus) async -> Address? {
        await refresh(map, own: own)
        return state.withLock { Self.place(of: gid, in: $0) }
    }

    /// The same by what was found out lately. If that is no longer fresh, all are asked for those who come next.
    func knownPlace(of gid: GroupID, in map: ShardMap, own: @autoclosure () -> NodeStatus) -> Address? {
        let now = HostClock.monotonic()
        let (place, age) = state.withLock { state in
            (Self.place(of: gid, in: state), state.refreshedAt.map { now - min(now, $0) } ?? .max)
        }
        guard age < Self.usableFor else { return nil }
        if age >= Self.freshFor {
            let own = own()
            Task { await refresh(map, own: own) }
        }
        return place
    }

    private static func place(of gid: GroupID, in state: State) -> Address? {
        let members = state.statuses.values.filter { $0.gid == gid && !state.silent.contains($0.address) }
        return (leader(of: gid, among: members) ?? members.min { $0.id < $1.id }).flatMap(place)
    }

    /// Of all shards, at the nodes that lead. Who has just deleted something must find it missing: what is known isn't enough.
    func keys(in map: ShardMap, own: NodeStatus) async throws(KvError) -> UInt64 {
        let statuses = await askAll(map, own: own, isBrief: false).values
        var keys: UInt64 = 0
        for gid in Set(map.shards.map(\.gid)) where gid != .none {
            guard let leader = Self.leader(of: gid, among: statuses) else {
                throw KvError(.noLeader, "group \(gid) has no leader that this node knows of")
            }
            keys += leader.shards.reduce(0) { $0 + (map[$1.shard].gid == gid && $1.state != .pulling ? $1.keys : 0) }
        }
        return keys
    }

    /// The key count of each shard as its leader reports it, or 0 without a leader.
    func shardKeys(in map: ShardMap, own: NodeStatus) async -> [UInt64] {
        let statuses: [NodeStatus] = Array(await askAll(map, own: own, isBrief: false).values)
        return map.shardIDs.map { shard in
            Self.leader(of: map[shard].gid, among: statuses)?.shards.first { $0.shard == shard }?.keys ?? 0
        }
    }

    /// One that was cut off may still believe that it leads.
    private static func leader(of gid: GroupID, among nodes: some Sequence<NodeStatus>) -> NodeStatus? {
        nodes.filter { $0.gid == gid && $0.role == .leader }.max { $0.term < $1.term }
    }

    /// Does not wait for a member that its leader reports as inactive.
    private func askAll(_ map: ShardMap, own: NodeStatus, isBrief: Bool) async -> [String: NodeStatus] {
        await withTaskGroup(of: (String, NodeStatus?).self) { group in
            var pending: Set<String> = Set(map.groups.values.flatMap(\.addresses)).subtracting([own.address])
            for address in pending {
                group.addTask { [ask] in
                    let status: NodeStatus? = await ask(address, isBrief)
                    return (address, status)
                }
            }
            // A fenced node may still lead its old group.
            let isListed: Bool = map.groups[own.gid]?.addresses.contains(own.address) == true
            var found = isListed || own.obstacle == nil ? [own.address: own] : [:]
            pending.subtract(Self.inactiveMembers(by: own))
            while !pending.isEmpty, let (address, status) = await group.next() {
                found[address] = status
                pending.subtract([address] + Self.inactiveMembers(by: status))
            }
            group.cancelAll()
            return found
        }
    }

    /// A leader that misses its majority may have been replaced by one of those members.
    private static func inactiveMembers(by status: NodeStatus?) -> [String] {
        let members: [NodeStatus.Member] = status?.members ?? []
        let inactive: [String] = members.filter { $0.isInactive }.map { $0.address }
        return 2 * inactive.count < members.count ? inactive : []
    }

    private func refresh(_ map: ShardMap, own: NodeStatus) async {
        let now = HostClock.monotonic()
        let task = state.withLock { state -> Task<Void, Never>? in
            if let asking = state.asking { return asking }
            if let last = state.refreshedAt, now < last + Self.freshFor { return nil }
            let task = Task { [self] in
                var found = await askAll(map, own: own, isBrief: true)
                self.state.withLock { state in
                    state.silent = []
                    for (address, before) in state.statuses where found[address] == nil && address != own.address {
                        var before = before
                        before.role = .follower
                        found[address] = before
                        state.silent.insert(address)
                    }
                    state.statuses = found
                    state.refreshedAt = HostClock.monotonic()
                    state.asking = nil
                }
            }
            state.asking = task
            return task
        }
        await task?.value
    }
}
