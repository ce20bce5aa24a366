import ArgumentParser
import Client
import FlotillaClientCommands
import FlotillaCommandSupport
import FlotillaPlacement
import FlotillaSharding
internal import FlotillaSystem
internal import Keyspace

struct HealthCommand: AsyncParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "health", abstract: "Check the cluster for a script, or ask if a host can be stopped.",
        discussion: """
            It prints each problem with its remedy. The exit code is 0 if the cluster is healthy, 1 if it is degraded, and 69 if the controller is unavailable. \
            Warnings do not change it.

            Example: flotilla health --can-stop db1:5000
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
        let problems: [HealthProblem]
        let warnings: [HealthProblem]
        var canStop: Bool?
        var reason: String?
    }

    @OptionGroup var cluster: ClusterOptions
    @Option(
        help: "Exit with 0 only if this host or node, HOST:PORT, could restart and its groups keep a caught-up quorum.")
    var canStop: String?

    func validate() throws { if let canStop { try requireAddress(canStop, "--can-stop") } }

    func run() async throws {
        let health = try await HealthSurvey(cluster: cluster).run()
        let (groups, map, hosts) = (health.groups, health.observation.map, health.observation.hosts)
        var report = Report(
            healthy: health.isHealthy,
            groups: groups.map {
                .init(
                    groupId: $0.gid, leader: $0.leader?.address, nodes: $0.members.count, ready: $0.readyMembers.count)
            },
            problems: health.problems.filter { $0.severity != .warning },
            warnings: health.problems.filter { $0.severity == .warning })
        if let canStop {
            report.reason =
                map == nil ? "the controller is unavailable" : try await refusalToStop(canStop, groups, hosts)
            report.canStop = report.reason == nil
        }
        try cluster.format == .json
            ? writeJSON(report) : StandardOutput.write(TerminalText.escape(Array(text(report).utf8), keepsLines: true))
        guard report.canStop ?? report.healthy else { throw map == nil ? Exit.unavailable : Exit.failed }
    }

    private func refusalToStop(_ address: String, _ groups: [GroupHealth], _ hosts: HostListing?) async throws
        -> String?
    {
        if let host = hosts?.host(at: address) { return await refusalToStop(host, groups) }
        if let group = groups.first(where: { $0.members.contains { $0.address == address } }) {
            return await refusalToStop(address, in: group)
        }
        // The cluster may know it under another name.
        let status = await cluster.nodeStatuses([address]).first?.status
        if let status, status.clusterID == hosts?.registry.clusterID, let host = hosts?.host(at: status.address) {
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
        text += (report.problems + report.warnings).map(\.text).joined()
        text += report.healthy ? "healthy\n" : "degraded\n"
        if let canStop {
            text += report.reason.map { "do not stop \(canStop): \($0)\n" } ?? "\(canStop) can be stopped\n"
        }
        return text
    }
}
