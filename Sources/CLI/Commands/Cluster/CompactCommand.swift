import ArgumentParser
import Client
import FlotillaClientCommands
import FlotillaCommandSupport
import FlotillaSharding
internal import FlotillaSystem
internal import Keyspace

struct CompactCommand: AsyncParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "compact", abstract: "Return unused disk space, one replica at a time.",
        discussion: """
            The group keeps serving. An LMDB or SQLite replica accepts no writes while it compacts, so it first gives up \
            leadership, and the other members must form a quorum. After Ctrl-C, the current replica still finishes.

            Example: flotilla group compact --gid 100
            """)

    private struct Row: Encodable {
        let groupId: UInt64
        let address: String
        let bytesBefore: UInt64
        let bytesAfter: UInt64
    }

    private static let pollInterval: Duration = .milliseconds(200)

    @OptionGroup var cluster: ClusterOptions
    @Option(help: "The group's id; 0 selects the controller (default: all shard groups).") var gid: GroupID?
    @Flag(help: "Skip unreachable members, and compact a replica even if the group must wait for it.") var force: Bool =
        false

    func run() async throws {
        let map: ShardMap = try await cluster.makeController().query().map
        let client: StatusClient = cluster.makeStatusClient()
        var rows: [Row] = []
        for gid in gid.map({ [$0] }) ?? map.groups.keys.sorted() {
            guard let addresses = gid == .controller ? cluster.addresses : map.groups[gid]?.addresses else {
                throw ClientError(.notFound, "there is no group \(gid); `controller query` lists the groups")
            }
            let nodes: [AskedNode] = await ClusterSurvey.members(
                of: gid, at: addresses, clusterID: map.clusterID, cluster)
            try nodes.throwRefusal()
            let reachable: [AskedNode] = nodes.filter { $0.status != nil }
            for node in nodes where node.status == nil {
                guard force, !reachable.isEmpty else {
                    throw ClientError(
                        .unavailable,
                        "\(node.address) of group \(gid) is unreachable; start it, or give --force to compact the others"
                    )
                }
                note("skipping \(node.address), which is unreachable")
            }
            let order: [AskedNode] =
                reachable.filter { $0.status?.role != .leader } + reachable.filter { $0.status?.role == .leader }
            for node in order {
                rows.append(try await compact(node.address, of: gid, members: order.map(\.address), client))
            }
        }
        if cluster.format == .json { return try writeJSON(rows) }
        try StandardOutput.write(
            tableText(
                ["GROUP", "NODE", "BEFORE", "AFTER"],
                rows.map { ["\($0.groupId)", $0.address, humanBytes($0.bytesBefore), humanBytes($0.bytesAfter)] }))
    }

    private func compact(_ address: String, of gid: GroupID, members: [String], _ client: StatusClient) async throws
        -> Row
    {
        // An interrupted or concurrent run may have left one compacting.
        for member in members {
            _ = try await follow(client.compaction(of: gid, at: member), of: gid, at: member, client)
        }
        if try await client.compaction(of: gid, at: address).blocksWrites {
            try await relieve(address, of: gid, members: members, client)
        }
        let status: CompactionStatus = try await follow(
            client.compaction(of: gid, at: address, start: true), of: gid, at: address, client)
        guard status.error.isEmpty else {
            throw ClientError(.failedPrecondition, "compacting \(address) failed: \(status.error)")
        }
        note("compacted \(address): \(humanBytes(status.bytesBefore)) to \(humanBytes(status.bytesAfter))")
        return Row(
            groupId: gid.rawValue, address: address, bytesBefore: status.bytesBefore, bytesAfter: status.bytesAfter)
    }

    /// Prints the progress until the compaction ends.
    private func follow(_ first: CompactionStatus, of gid: GroupID, at address: String, _ client: StatusClient)
        async throws -> CompactionStatus
    {
        var status: CompactionStatus = first
        var shown: UInt32?
        while status.isRunning {
            if shown != status.percent / 10 { note("compacting \(address): \(status.percent)%") }
            shown = status.percent / 10
            try await Task.sleep(for: Self.pollInterval)
            status = try await client.compaction(of: gid, at: address)
            guard status.id != 0 else {
                throw ClientError(.unavailable, "\(address) restarted while compacting; run the command again")
            }
        }
        return status
    }

    /// Waits until the other members can serve alone, and moves the leadership to one of them.
    private func relieve(_ address: String, of gid: GroupID, members: [String], _ client: StatusClient) async throws {
        let deadline: ContinuousClock.Instant = .now + .seconds(force ? 10 : 300)
        var earlier: GroupHealth?
        while ContinuousClock.now < deadline {
            let nodes: [AskedNode] = await cluster.nodeStatuses(members, gid: gid)
            let health: GroupHealth = GroupHealth(
                gid: gid, members: nodes.map { GroupHealth.Member(address: $0.address, status: $0.status) },
                earlier: earlier)
            if let leader = health.leader, let voters = leader.status?.members.count(where: \.isVoter) {
                guard members.count - 1 > voters / 2 else { break }
                if health.readyMembers.count(where: { $0.address != address }) > voters / 2 {
                    if leader.address == address {
                        _ = try await client.transferLeadership(of: gid, to: nil, at: address)
                    }
                    return
                }
            }
            if earlier == nil { note("waiting for the other members of group \(gid) to catch up") }
            earlier = health
            try await Task.sleep(for: Self.pollInterval)
        }
        guard force else {
            throw ClientError(
                .failedPrecondition,
                "group \(gid) has no quorum without \(address) and would pause while it compacts; give --force to accept that"
            )
        }
    }
}
