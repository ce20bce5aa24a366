internal import Client
internal import FlotillaSharding
internal import FlotillaTransfer
internal import Keyspace
internal import Logging
internal import RaftHost
internal import RaftLog

/// Runs `LeaderBalance` on the controller's leader.
struct LeaderBalancer: Sendable {
    private static let interval: Duration = .seconds(3)
    /// With one managed shard group, only the controller's leader can move.
    private static let slowInterval: Duration = .seconds(30)

    let node: Node<ControllerMachine>
    let placement: (any ControllerExtension)?

    /// Returns when the task is cancelled.
    func run() async {
        guard node.options.balancesLeaders else { return }
        let client: StatusClient = StatusClient(timeout: .seconds(3), security: node.options.clientSecurity)
        var balance: LeaderBalance = LeaderBalance()
        var groups: [GroupHealth] = []
        var interval = Self.interval
        while (try? await Task.sleep(for: interval)) != nil {
            guard let replica = node.host?.status, replica.role == .leader,
                let hosts = placement.map(\.hostsByAddress) ?? [:],
                let map = try? await node.read({ [layout = node.layout] in
                    try ControllerMachine.map(number: nil, layout: layout, in: $0)
                })
            else {
                groups = []
                continue
            }
            var addresses: [GroupID: [String]] = map.groups.mapValues { $0.addresses }
            addresses[.controller] = replica.membership.members.map { $0.address }
            balance.managedHosts = hosts
            interval = !hosts.isEmpty && map.groups.count == 1 ? Self.slowInterval : Self.interval
            guard Set(addresses.values.joined().map(balance.host)).count > 1 else { continue }
            groups = await Array(addresses).concurrentMap { [groups] gid, members in
                await survey(gid, members, earlier: groups.first { $0.gid == gid })
            }
            let migrating: Set<GroupID> = Set(map.moves.flatMap { [$0.move.from, $0.move.to] })
            for transfer in balance.plan(groups, migrating: migrating, now: HostClock.monotonic()) {
                node.log.info("balancing leaders: group \(transfer.gid) moves to its node \(transfer.target)")
                do throws(ClientError) {
                    _ = try await client.transferLeadership(of: transfer.gid, to: transfer.target, at: transfer.leader)
                } catch { node.log.warning("balancing leaders: \(error.message)") }
            }
        }
    }

    private func survey(_ gid: GroupID, _ addresses: [String], earlier: GroupHealth?) async -> GroupHealth {
        let members: [GroupHealth.Member] = await addresses.concurrentMap { address in
            let status: NodeStatus? = await node.statusCalls.status(of: address, isBrief: true)
            return GroupHealth.Member(
                address: address, status: status?.gid == gid && status?.clusterID == node.clusterID ? status : nil)
        }
        return GroupHealth(gid: gid, members: members, earlier: earlier)
    }
}
