import ArgumentParser
import Client
import FlotillaClientCommands
import FlotillaCommandSupport
import FlotillaHost
import FlotillaPlacement
internal import FlotillaSystem
internal import Keyspace

struct TransferLeaderCommand: AsyncParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "transfer-leader", abstract: "Make another member the leader of a group.",
        discussion: """
            --gid 0 selects the controller. Leader balancing may move the leadership again, unless the nodes run with \
            --no-leader-balancing.

            Example: flotilla group transfer-leader --gid 100 --to db2:5000
            """)

    @OptionGroup var group: MemberVerb.Target
    @OptionGroup var successor: SuccessorOption

    func run() async throws {
        let isController: Bool = group.gid == .controller && group.node == nil
        try await successor.transfer(
            group.gid, via: isController ? group.cluster.addresses : [group.address()], group.cluster)
    }
}

struct ControllerTransferLeaderCommand: AsyncParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "transfer-leader", abstract: "Make another member the leader of the controller.")

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var successor: SuccessorOption

    func run() async throws { try await successor.transfer(.controller, via: cluster.addresses, cluster) }
}

struct SuccessorOption: ParsableArguments {
    @Option(help: "The new leader's host, HOST:PORT, or its ID (default: the most up-to-date other voter).")
    var to: String?

    fileprivate func transfer(_ gid: GroupID?, via addresses: [String], _ cluster: ClusterOptions) async throws {
        let nodes: [AskedNode] = await cluster.probe.resolvedStatuses(addresses)
        guard
            let status = nodes.compactMap({ $0.status }).filter({ !$0.leaderAddress.isEmpty }).max(by: {
                $0.term < $1.term
            })
        else {
            try nodes.throwRefusal()
            throw ClientError(
                .unavailable, "no leader is known at \(addresses.joined(separator: ", ")); see `flotilla health`")
        }
        var target = status.members.first { $0.address == to || String($0.id) == to }
        if let to, target == nil, let host = try? await cluster.makeController().hosts()?.host(at: to) {
            target = status.members.first { member in host.replicas.contains { $0.address == member.address } }
        }
        if let to, target == nil {
            let members: String = status.members.map { "\($0.id) (\($0.address))" }.joined(separator: ", ")
            throw ClientError(.notFound, "\(to) is not a member; the members are \(members)")
        }
        let result: GroupMembers = try await cluster.makeStatusClient().transferLeadership(
            of: gid ?? status.gid, to: target?.id, at: status.leaderAddress)
        guard let leader = result.members.first(where: { $0.id == result.leaderID }) else {
            throw ClientError(.unavailable, "the new leader has lost its leadership; see `flotilla health`")
        }
        var object: JSONObject = JSONObject()
        object.set("id", leader.id)
        object.set("address", leader.address)
        try cluster.format == .json
            ? confirmJSON(object) : StandardOutput.confirm("node \(leader.id) at \(leader.address) is the leader")
    }
}
