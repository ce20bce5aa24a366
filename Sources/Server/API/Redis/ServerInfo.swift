internal import FlotillaAuth
internal import FlotillaDataModel
internal import FlotillaPipeline
internal import FlotillaRESP
internal import FlotillaTelemetry
internal import FlotillaTransfer
internal import Keyspace
internal import RaftHost
internal import RaftLog
internal import Synchronization

/// Collects the replies to `INFO`, `ROLE`, `CONFIG GET` and `CLUSTER`.
struct ServerInfo {
    let service: RedisService
    private var backend: any RedisBackend { service.backend }

    func collect(_ sections: [String], for principal: Principal) async throws -> NodeInfo {
        var info = NodeInfo()
        let now = HostClock.wall()
        info.version = ServerVersion.current
        info.port = service.port.withLock { $0 }
        info.uptimeSeconds = (now - min(now, backend.startedAt)) / 1_000
        info.clients = service.meters.clients.count
        info.blockedClients = service.pipeline.waits?.blockedCount ?? 0
        info.memoryBytes = ProcessUsage.now.residentBytes
        info.commands = service.meters.commands.value
        info.isProxied = service.isProxy
        if service.isSentinel {
            info.sentinel = service.discovery?.view(isSentinelPort: true)
            return info
        }
        if NodeInfo.includes("replication", in: sections) {
            info.replication = await replication(listsFollowers: false)
        }
        if NodeInfo.includes("keyspace", in: sections),
            try service.access.authorizer.rights(of: principal).has(.monitor)
        {
            info.keys =
                service.isStandalone ? await service.databaseSizes.measure(service) : [(try? await keyCount()) ?? 0]
        }
        return info
    }

    func replication(listsFollowers: Bool) async -> NodeInfo.Replication {
        var replication = NodeInfo.Replication()
        replication.isReplica = service.isReplica
        guard let group = service.group, let status = group.node.host?.status else { return replication }
        (replication.offset, replication.followerCount) = (status.applied, max(0, status.membership.members.count - 1))
        if replication.isReplica {
            replication.leader = await service.directory.find(group.node.leaderAddress)
        } else if listsFollowers, !service.isProxy {
            for member in status.membership.members where member.id != status.id && status.live.contains(member.id) {
                guard let address = await service.directory.find(member.address) else { continue }
                replication.followers.append((address, status.matches[member.id] ?? 0))
            }
        }
        return replication
    }

    func configuration(_ patterns: [String]) -> RESPValue {
        let settings: KeyValuePairs = [
            "appendfsync": "always", "appendonly": "yes", "cluster-enabled": service.isProxy ? "no" : "yes",
            "databases": "\(service.isStandalone ? RedisDatabase.standalone.count : 1)", "maxmemory": "0",
            "maxmemory-policy": "noeviction", "proto-max-bulk-len": "\(Limits.valueBytesMax)", "save": "",
            "timeout": "0", NotificationFlags.settingName: service.notifier.flags.description,
        ]
        let globs = patterns.map { Glob(Array($0.utf8)) }
        let matches = settings.filter { setting in globs.contains { $0.matches(Array(setting.key.utf8)) } }
        return .map(matches.flatMap { [.string($0.key), .string($0.value)] })
    }

    func cluster(_ question: ClusterQuestion) async throws -> RESPValue {
        var map = try await service.shardMap()
        // A redirected client reloads the slots, possibly before the map shows the migration.
        for shard in map.shardIDs {
            guard let owner = service.group?.source.waiting.owner(of: shard), owner.epoch > map[shard].epoch else {
                continue
            }
            if map.groups[owner.gid] != nil { map.shards[shard.index].gid = owner.gid }
        }
        var picture = await service.directory.picture(of: map, own: backend.status)
        if service.group == nil, case .nodes = question {
            // Clients require a line for `myself`. A gateway is a master without slots.
            let own = ClusterPicture.Node(id: picture.ownID, address: service.advertisedAddress, leads: true)
            picture.groups.append(ClusterPicture.Group(nodes: [own], slots: [], epoch: 0))
        }
        return picture.answer(to: question)
    }

    private func keyCount() async throws -> UInt64 {
        let own = try await service.status()
        if service.isProxy, let map = backend.map { return try await service.directory.keys(in: map, own: own) }
        return own.shards.filter { [.serving, .gcing].contains($0.state) }.reduce(0) { $0 + $1.keys }
    }
}
