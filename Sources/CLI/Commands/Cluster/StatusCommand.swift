import ArgumentParser
import Client
import FlotillaClientCommands
import FlotillaCommandSupport
import FlotillaHealth
import FlotillaPlacement
import FlotillaSharding
import Keyspace

struct StatusCommand: AsyncParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "status", abstract: "Print problems, hosts, data, migrations, the last backup and the version.",
        discussion: """
            The exit code is 0 if the cluster is healthy, 1 if it is degraded, and 69 if the controller is unavailable.
            """)

    @OptionGroup var cluster: ClusterOptions

    func run() async throws {
        let health = try await HealthSurvey(cluster: cluster).run()
        let observation = health.observation
        let responders = health.groups.flatMap(\.members).filter { $0.status != nil }.map(\.address)
        if observation.map == nil, !observation.isManaged, responders.isEmpty {
            throw ClientError(
                .unavailable,
                "no host responds at \(cluster.addresses.joined(separator: ", ")); start one, or correct --endpoints")
        }
        // The controller notices a lost host only after several seconds.
        let silent = (observation.hosts?.overview.hosts ?? []).filter { host in
            host.status == .up && !host.replicas.contains { responders.contains($0.address) }
        }
        let down = await cluster.nodeStatuses(silent.map(\.address)).filter { $0.status == nil }.map(\.address)
        let output = StatusOutput(health, downHosts: down)
        try cluster.format == .json
            ? writeJSON(output) : StandardOutput.write(TerminalText.escape(Array(output.text.utf8), keepsLines: true))
        guard health.isHealthy else { throw observation.map == nil ? Exit.unavailable : Exit.failed }
    }
}
