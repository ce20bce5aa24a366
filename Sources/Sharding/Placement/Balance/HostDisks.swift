package import FlotillaSharding
package import Keyspace

/// The hosts' disks at one moment: how much each can store, and whether a migration fits. Sizes are in bytes.
package struct HostDisks: Sendable {
    struct Disk: Sendable {
        let host: ManagedHost
        let free: Double
        /// The space for data if the disk had no replicas. It stays the same when data moves.
        let capacity: Double
        /// The engine's headroom and the reserve file of one replica.
        let overhead: Double
        /// Its number of shard group replicas.
        let groups: Int
        /// Those that are known to be empty. The others keep no headroom for them.
        let emptyGroups: Int

        /// The free space that the replicas need to accept writes.
        func floor(adding added: Int = 0) -> Double {
            Double(groups - emptyGroups + added) * overhead + HostDisks.recoveryBytes
        }
        var spare: Double { free - floor() }
    }

    private static let reserveFileBytes: Double = 16 * 1_048_576
    private static let recoveryBytes: Double = Double(SpaceGauge.recoveryBytes + 8 << 20)
    /// A shard may take twice its size in half-empty pages.
    private static let pageFactor: Double = 2

    private(set) var all: [Disk] = []
    private var positions: [HostID: Int] = [:]
    private let members: [GroupID: [ManagedReplica]]
    private let empty: Set<GroupID>
    private let statuses: [String: NodeStatus]
    /// The operator has asked for more groups than the hosts need. Shards then balance the groups, and replicas the disks.
    let spreadsGroups: Bool

    /// - Parameter freeBytes: of a host on which no replica responds. Such a host is left out if it returns `nil`.
    package init(_ registry: HostRegistry, _ statuses: [NodeStatus], freeBytes: (HostID) -> UInt64? = { _ in nil }) {
        let groups = registry.groups.filter { $0.gid != .controller }
        members = Dictionary(groups.map { ($0.gid, $0.staying) }) { $1 }
        empty = Set(groups.filter { $0.dataShare == 0 }.map(\.gid))
        self.statuses = Dictionary(statuses.map { ($0.address, $0) }) { $1 }
        spreadsGroups =
            registry.settings.groups ?? 1 > registry.settings.automaticGroups(forHosts: registry.activeHostCount)
        let usualHeadroom = statuses.map(\.headroomBytes).min() ?? 0
        let usualFloor =
            Double(min(registry.settings.replicas, groups.count)) * (Double(usualHeadroom) + Self.reserveFileBytes)
            + Self.recoveryBytes
        let byHost = Dictionary(grouping: registry.groups.flatMap(\.replicas).filter(\.state.runs), by: \.host)
        for host in registry.hosts where host.state == .active || byHost[host.id] != nil {
            let own = (byHost[host.id] ?? []).compactMap { self.statuses[$0.address] }
            guard let free = own.filter({ $0.storageCapacity > 0 }).map(\.storageFree).min() ?? freeBytes(host.id)
            else {
                continue
            }
            let size = own.reduce(Double(free)) { $0 + Double($1.storageBytes) + Self.reserveFileBytes }
            positions[host.id] = all.count
            all.append(
                Disk(
                    host: host, free: Double(free), capacity: max(size - usualFloor, size / 8, 1),
                    overhead: Double(own.map(\.headroomBytes).max() ?? usualHeadroom) + Self.reserveFileBytes,
                    groups: byHost[host.id]?.count { $0.gid != .controller } ?? 0,
                    emptyGroups: byHost[host.id]?.count { [empty] in empty.contains($0.gid) } ?? 0))
        }
    }

    subscript(host: HostID?) -> Disk? { host.flatMap { positions[$0] }.map { all[$0] } }

    /// The host's capacity if the directories of `replicas` stay. Only a replica that has responded adds to a capacity.
    func capacity(of host: HostID, keeping replicas: [ManagedReplica]) -> Double? {
        let kept = replicas.filter { $0.host == host }.compactMap { statuses[$0.address]?.storageBytes }
        return self[host].map { disk in max(0, kept.reduce(disk.capacity) { $0 - Double($1) }) }
    }

    /// The bins that migrations balance; `nil` stands for the groups.
    package func layout(for map: ShardMap) -> LoadPlan.Layout? { spreadsGroups ? nil : diskLayout(for: map) }

    /// Returns `nil` if the operator has set the groups' shares, by weights or by running a group without hosts.
    func diskLayout(for map: ShardMap) -> LoadPlan.Layout? {
        var layout = LoadPlan.Layout()
        layout.capacities = all.map(\.capacity)
        for (gid, group) in map.groups {
            guard let replicas = members[gid], group.weight == .one || group.weight == .zero else { return nil }
            layout.bins[gid] = replicas.compactMap { $0.host.flatMap { positions[$0] } }
        }
        return layout
    }

    /// The shard would survive the loss of any zone with as many replicas as before.
    package func keepsFaultTolerance(_ move: PlannedMove) -> Bool {
        func survivors(_ gid: GroupID) -> Int? {
            guard let replicas = members[gid] else { return nil }
            let zones = Dictionary(grouping: replicas) { self[$0.host]?.host.zone }
            return replicas.count - (zones.values.map(\.count).max() ?? 0)
        }
        return survivors(move.to) ?? .max >= survivors(move.from) ?? 0
    }

    /// Names a host of the target that lacks space. A host of both groups stores the shard twice until the move ends.
    package func shortage(for move: PlannedMove, after earlier: [PlannedMove], sizes: [ShardID: UInt64]) -> String? {
        for replica in members[move.to] ?? [] {
            guard let disk = self[replica.host] else { continue }
            var (own, others) = (0.0, 0.0)
            for arriving in earlier + [move]
            where members[arriving.to]?.contains(where: { $0.host == replica.host }) == true {
                let bytes = Self.pageFactor * Double(sizes[arriving.shard, default: 0])
                if arriving.to == move.to { own += bytes } else { others += bytes }
            }
            let status = statuses[replica.address]
            let bytes = max(0, own - Double(status?.reusableBytes ?? 0)) + others
            // Dissolving an empty group frees space, so it must not wait for any.
            let isTiny =
                own + others <= (empty.contains(move.from) ? Self.pageFactor * Double(BalanceState.shardBytesMin) : 0)
            let missing = isTiny ? 0 : bytes + disk.floor(adding: empty.contains(move.to) ? 1 : 0) - disk.free
            guard missing > 0 || status?.isShortOfSpace == true else { continue }
            return "\(disk.host.address) needs \(Int(max(0, missing) / 1_048_576) + 1) MiB more free disk space"
        }
        return nil
    }
}
