internal import ArgumentParser
internal import Client
internal import FlotillaClientCommands
internal import FlotillaCommandSupport
internal import FlotillaSharding
internal import FlotillaSystem
internal import Keyspace

struct QueryCommand: AsyncParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "query", abstract: "Print each group's hosts, leader, size, shards and slots.",
        discussion: "The size is an estimate of one copy of the keys and values.")

    @OptionGroup var cluster: ClusterOptions
    @Flag(help: "Print one line for each shard, and the addresses of the replicas.") var byShard: Bool = false
    @Argument(help: "The number of an earlier shard map, which has no leaders or sizes.") var number: UInt64?

    func run() async throws {
        let (client, number) = (cluster.makeController(), number)
        let config = try await report { () throws(ClientError) in try await client.query(number) }
        if cluster.format == .json { return try writeJSON(ConfigOutput(config)) }
        noteHold(config)
        if byShard { return try StandardOutput.write(configText(config)) }
        let map = config.map
        let locations = await GroupLocations(map, asking: number == nil ? Array(map.groups.keys) : [], cluster, client)
        let heading = "shard map: config \(map.number), \(counted(map.shardCount, "shard"))\n"
        try StandardOutput.write(heading + table(map, locations) + remarks(config).map { $0 + "\n" }.joined())
    }

    private func table(_ map: ShardMap, _ locations: GroupLocations) -> String {
        let sizes = ShardSizes.bytes(in: map, locations.statuses)
        let shards = Dictionary(grouping: map.shardIDs) { map[$0].gid }
        let slots = Dictionary(grouping: 0..<Limits.slotCount) {
            map[Slot.shard(ofSlot: $0, shardCount: map.shardCount)].gid
        }
        let rows = Set(map.groups.keys).union(shards.keys).sorted().map { gid in
            let (own, hosts) = (shards[gid] ?? [], locations.hosts(of: gid))
            let hasSize = locations.statuses.contains { $0.gid == gid }
            return [
                gid == .none ? "none" : "\(gid)", hosts.isEmpty ? "-" : hosts.joined(separator: ","),
                locations.leader(of: gid) ?? "-", hasSize ? humanBytes(own.compactMap { sizes[$0] }.reduce(0, +)) : "-",
                rangesText(own), rangesText(slots[gid] ?? []),
            ]
        }
        return tableText(["GROUP", "HOSTS", "LEADER", "SIZE", "SHARDS", "SLOTS"], rows)
    }

    private func remarks(_ config: HeldMap) -> [String] {
        let map = config.map
        var lines: [String] = []
        func add(_ label: String, _ shards: some Collection<ShardID>) {
            if !shards.isEmpty { lines.append("\(label): \(rangesText(shards))") }
        }
        for (gid, group) in map.groups.sorted(by: { $0.key < $1.key }) {
            if group.weight != .one { lines.append("group \(gid) has weight \(group.weight)") }
            if group.isLeaving { lines.append("group \(gid) is leaving") }
            add("migrating to group \(gid)", map.moves.filter { $0.1.to == gid }.map { $0.0 })
            add("waiting to migrate to group \(gid)", (config.hold?.waiting ?? [:]).filter { $0.value == gid }.keys)
        }
        add("pinned", map.pinned)
        add("moved by an operator", map.movedByOperator.subtracting(map.pinned))
        return lines
    }
}
