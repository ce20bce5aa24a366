internal import ArgumentParser
internal import Client
internal import FlotillaCommandSupport
internal import FlotillaDataModel
internal import FlotillaInspectCommands
internal import FlotillaSystem
internal import Keyspace

struct LocateCommand: AsyncParsableCommand, RedisKeyCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "locate", abstract: "Print a key's slot, shard, group and hosts. The key need not exist.")

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var redis: RedisDatabaseOption
    @Argument(help: "The key.") var key: ByteArgument

    func run() async throws {
        let client = cluster.makeController()
        let map = try await report { () throws(ClientError) in try await client.query() }.map
        let slot = redis.database.storedKey(key.bytes).withUnsafeBytes { Slot.of($0) }
        let shard = Slot.shard(ofSlot: slot, shardCount: map.shardCount)
        let (gid, destination) = (map[shard].gid, map.destination(shard))
        let locations = await GroupLocations(map, asking: [gid], cluster, client)
        let (hosts, leader) = (locations.hosts(of: gid), locations.leader(of: gid))
        guard cluster.format == .json else {
            let migration = destination == gid ? "" : ", migrating to \(destination)"
            return try StandardOutput.write(
                """
                slot:   \(slot)
                shard:  \(shard)
                group:  \(gid == .none ? "-" : "\(gid)")\(migration)
                hosts:  \(hosts.isEmpty ? "-" : hosts.joined(separator: ", "))
                leader: \(leader ?? "-")

                """)
        }
        var object = JSONObject()
        object.setBytes("key", key.bytes)
        object.set("slot", slot)
        object.set("shard", shard)
        object.set("gid", gid)
        object.set("hosts", hosts)
        if let leader { object.set("leader", leader) }
        if destination != gid { object.set("migratingTo", destination) }
        try writeJSON(object)
    }
}
