import ArgumentParser
import Client
import FlotillaClientCommands
import FlotillaCommandSupport
import FlotillaHost
import FlotillaPlacement
import FlotillaServer
import FlotillaSharding
internal import Keyspace

struct HealthCommand: AsyncParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "health", abstract: "Check the whole cluster, and print each problem with its remedy.",
        discussion: """
            The exit code is 0 if the cluster is healthy, 1 if it is degraded, and 69 if the controller is unavailable. \
            Warnings do not change it.

            Example: flotilla health --can-stop db1:6001
            """)

    private struct Report: Encodable {
        struct Group: Encodable {
            let groupId: GroupID
            let leader: String?
            let nodes: Int
            let ready: Int
        }

        let healthy: Bool
        let groups: [Group]
        let problems: [GroupHealth.Problem]
        let warnings: [GroupHealth.Problem]
        var canStop: Bool?
        var reason: String?
    }

    @OptionGroup var cluster: ClusterOptions
    @Option(
        help: "Exit with 0 only if this host or node, HOST:PORT, could restart and its groups keep a caught-up quorum.")
    var canStop: String?

    func validate() throws { if let canStop { try requireAddress(canStop, "--can-stop") } }

    func run() async throws {
        var map: ShardMap?
        var problems: [GroupHealth.Problem] = []
        var hosts: HostHealth?
        do throws(ClientError) {
            let controller = cluster.makeController()
            let current = try await controller.query().map
            hosts = try await controller.hosts().map(HostHealth.init)
            map = current
        } catch {
            guard error.code == .unavailable else { throw error }
            problems.append(
                .init(
                    "cluster", "the groups were not checked: \(error.message)",
                    remedy: "restore the controller, or correct --endpoints"))
        }
        if let unassigned = map?.shards.count(where: { $0.gid == .none }), unassigned > 0 {
            let remedy = hosts == nil ? "run `flotilla controller join`" : HostHealth.waitRemedy
            problems.append(.init("cluster", "\(unassigned) shards have no group", remedy: remedy))
        }
        let groups: [GroupHealth] = try await survey(map)
        problems += hosts?.problems(of: groups) ?? groups.flatMap(\.problems)
        if map == nil, await hasHostEndpoint() { problems = problems.map(HostHealth.withOutageRemedy) }
        var report: Report = Report(
            healthy: problems.isEmpty,
            groups: groups.map {
                .init(
                    groupId: $0.gid, leader: $0.leader?.address, nodes: $0.members.count, ready: $0.readyMembers.count)
            },
            problems: problems, warnings: hosts?.warnings(of: groups) ?? groups.flatMap(\.warnings))
        if let canStop {
            report.reason =
                map == nil ? "the controller is unavailable" : try await refusalToStop(canStop, groups, hosts)
            report.canStop = report.reason == nil
        }
        try cluster.format == .json
            ? writeJSON(report) : StandardOutput.write(TerminalText.escape(Array(text(report).utf8), keepsLines: true))
        guard report.canStop ?? report.healthy else { throw map == nil ? Exit.unavailable : Exit.failed }
    }

    private func hasHostEndpoint() async -> Bool {
        let client = StatusClient(timeout: .milliseconds(500), security: cluster.security)
        return await cluster.addresses.concurrentMap { (try? await client.node($0))?.engine }.contains(
            NodeStatus.gatewayEngine)
    }

    private func survey(_ map: ShardMap?) async throws -> [GroupHealth] {
        var addresses: [GroupID: [String]] = map?.groups.mapValues { $0.addresses } ?? [:]
        addresses[.controller] = cluster.addresses
        let tasks: [Task<GroupHealth, any Error>] = addresses.sorted { $0.key < $1.key }.map { gid, listed in
            Task { try await survey(gid, at: listed, clusterID: map?.clusterID) }
        }
        var groups: [GroupHealth] = []
        for task in tasks { groups.append(try await task.value) }
        return groups
    }

    private func survey(_ gid: GroupID, at addresses: [String], clusterID: [UInt8]?) async throws -> GroupHealth {
        let nodes: [AskedNode] =
            if let clusterID { await ClusterSurvey.members(of: gid, at: addresses, clusterID: clusterID, cluster) } else
            { await cluster.resolvedStatuses(addresses) }
        if nodes.allSatisfy({ $0.status == nil }) { try nodes.throwRefusal() }
        let first: GroupHealth = GroupHealth(
            gid: gid, members: nodes.map { .init(address: $0.address, status: $0.status, refusal: $0.refusal) })
        let responding: [String] = nodes.filter { $0.status != nil }.map { $0.address }
        guard first.readyMembers.count < responding.count else { return first }
        // Give the followers time to reach the commit index of the first sample.
        try await Task.sleep(for: .seconds(1))
        let later: [AskedNode] = await cluster.nodeStatuses(responding, gid: gid)
        return GroupHealth(
            gid: gid,
            members: nodes.map { node in
                .init(
                    address: node.address, status: later.first { $0.address == node.address }?.status,
                    refusal: node.refusal)
            }, earlier: first)
    }

    private func refusalToStop(_ address: String, _ groups: [GroupHealth], _ hosts: HostHealth?) async throws -> String?
    {
        if let host = hosts?.host(at: address) { return await refusalToStop(host, groups) }
        if let group = groups.first(where: { $0.members.contains { $0.address == address } }) {
            return await refusalToStop(address, in: group)
        }
        // The cluster may know it under another name.
        let status = await cluster.nodeStatuses([address]).first?.status
        if let status, status.clusterID == hosts?.listing.registry.clusterID, let host = hosts?.host(at: status.address)
        {
            return await refusalToStop(host, groups)
        }
        if let status,
            let group = groups.first(where: { $0.gid == status.gid }),
            let member = group.members.first(where: {
                $0.status?.id == status.id && $0.status?.clusterID == status.clusterID
            })
        {
            return await refusalToStop(member.address, in: group)
        }
        let commands = (hosts == nil ? "" : "`host list`, ") + "`group status` and `controller status`"
        note("flotilla: \(address) is not a member of this cluster; \(commands) list the addresses")
        throw Exit.notFound
    }

    private func refusalToStop(_ host: HostOverview.Host, _ groups: [GroupHealth]) async -> String? {
        let addresses = Set(host.replicas.map(\.address))
        for group in groups {
            if group.readyMembers.count(where: { addresses.contains($0.address) }) > 1 {
                return "it has two members of \(group.name) until placement has removed one"
            }
            for member in group.members where addresses.contains(member.address) {
                if let refusal = await refusalToStop(member.address, in: group) { return refusal }
            }
        }
        let gateway = await cluster.nodeStatuses([host.address]).first
        return gateway?.status == nil ? gateway?.refusal : await restartProblem(at: host.address)
    }

    private func refusalToStop(_ address: String, in group: GroupHealth) async -> String? {
        if let refusal = group.refusalToStop(address) { return refusal }
        guard group.members.contains(where: { $0.address == address && $0.status != nil }) else { return nil }
        return await restartProblem(at: address)
    }

    private func restartProblem(at address: String) async -> String? {
        do throws(ClientError) {
            let problem = try await cluster.makeStatusClient().restartProblem(at: address)
            return problem.map { "it could not restart with its current files: \($0)" }
        } catch { return "its files could not be checked: \(error.message)" }
    }

    private func text(_ report: Report) -> String {
        var text: String =
            tableText(
                ["GROUP", "LEADER", "READY"],
                report.groups.map {
                    [
                        $0.groupId == .controller ? "controller" : "\($0.groupId)", $0.leader ?? "none",
                        "\($0.ready)/\($0.nodes)",
                    ]
                }) + "\n"
        for problem in report.problems {
            text += "\(problem.subject): \(problem.problem)\n  remedy: \(problem.remedy)\n"
        }
        for warning in report.warnings {
            text += "warning: \(warning.subject): \(warning.problem)\n  remedy: \(warning.remedy)\n"
        }
        text += report.healthy ? "healthy\n" : "degraded\n"
        if let canStop {
            text += report.reason.map { "do not stop \(canStop): \($0)\n" } ?? "\(canStop) can be stopped\n"
        }
        return text
    }
}
