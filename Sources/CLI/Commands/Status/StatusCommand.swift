import ArgumentParser
import Client
import FlotillaClientCommands
import FlotillaCommandSupport
internal import FlotillaHost
import FlotillaPlacement
import FlotillaSharding
internal import FlotillaSystem
import Keyspace

struct StatusCommand: AsyncParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "status", abstract: "Print problems, hosts, data, migrations, the last backup and the version.",
        discussion: """
            The exit code is 0 if the cluster is healthy, 1 if it is degraded, and 69 if the controller is unavailable. \
            Without a quorum, it prints what the reachable hosts know after about 2 s; a --timeout above 10s waits for a \
            quorum instead.
            """)

    @OptionGroup var cluster: ClusterOptions

    func run() async throws {
        let (health, census) = try await HealthSurvey(cluster: cluster.probe).runOrAskHosts(
            waitsForQuorum: cluster.timeout > ClusterOptions.defaultTimeout)
        let observation = health.observation
        let isSilent = health.groups.flatMap(\.members).allSatisfy { $0.status == nil }
        if observation.map == nil, !observation.isManaged, isSilent {
            throw ClientError(
                .unavailable,
                "no host responds at \(cluster.addresses.joined(separator: ", ")); start one, or correct --endpoints")
        }
        let output = StatusOutput(health, census: census)
        try cluster.format == .json
            ? writeJSON(output) : StandardOutput.write(TerminalText.escape(Array(output.text.utf8), keepsLines: true))
        guard health.isHealthy else { throw observation.map == nil ? Exit.unavailable : Exit.failed }
    }
}
