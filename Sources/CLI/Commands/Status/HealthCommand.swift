import ArgumentParser
import Client
import FlotillaClientCommands
import FlotillaCommandSupport
internal import FlotillaHost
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
        let health = try await HealthSurvey(cluster: cluster.probe).run()
        let (groups, map) = (health.groups, health.observation.map)
        var report = Report(
            healthy: health.isHealthy,
            groups: groups.map {
                .init(
                    groupId: $0.gid, leader: $0.leader?.address, nodes: $0.members.count, ready: $0.readyMembers.count)
            },
            problems: health.problems.filter { $0.severity != .warning },
            warnings: health.problems.filter { $0.severity == .warning })
        if let canStop {
            report.reason = try await cluster.probe.refusalToStop(canStop, health)
            report.canStop = report.reason == nil
        }
        try cluster.format == .json
            ? writeJSON(report) : StandardOutput.write(TerminalText.escape(Array(text(report).utf8), keepsLines: true))
        guard report.canStop ?? report.healthy else { throw map == nil ? Exit.unavailable : Exit.failed }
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

extension HealthProblem {
    var text: String { "\(severity.rawValue): \(subject): \(problem)\n  remedy: \(remedy)\n" }
}
