import ArgumentParser
import Client
import FlotillaAuth
import FlotillaBackup
import FlotillaClientCommands
import FlotillaCommandSupport
import FlotillaHost
internal import FlotillaInspectCommands
package import FlotillaPlacement
internal import FlotillaSystem
import FlotillaTransfer

extension HostRegistry.RedisMode: ExpressibleByArgument {}

struct InitCommand: AsyncParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "init", abstract: "Create a cluster from started hosts. Run it once.",
        discussion: """
            It waits up to --timeout for every host in --join, and then until the cluster serves. Interrupting the \
            second wait does not stop the cluster, but skips --enable-auth.

            Example: flotilla init --endpoints db1:5000 --enable-auth
            """)

    @OptionGroup var cluster: ClusterOptions
    @Option(help: "Replicas of each group, 1 to 7 (default: 3).") var replicas: Int?
    @Option(
        help: "Rebuild a host's replicas when it has been down for this time (default: 10m).",
        transform: Units.wholeSeconds)
    var replaceAfter: Int?
    @Option(help: "Number of shards, 1 to 1024 (default: 64).") var shards: Int?
    @Option(help: "The Redis mode of all hosts (default: standalone).") var respMode: HostRegistry.RedisMode?
    @Flag(help: "Make the user of your client certificate an admin, and enable authentication.")
    var enableAuth: Bool = false
    @Option(help: "Move the running cluster with these controllers, HOST:PORT,…, onto the hosts.") var adopt: String?
    @Option(help: "Restore this backup, or the newest of a schedule: a path on the hosts, or s3://BUCKET/PREFIX.")
    var from: String?
    @OptionGroup var time: RestorePointOption
    @Flag(help: "If the cluster exists, keep its settings, wait until it serves, and exit with 0.")
    var ifNeeded: Bool = false

    private var request: InitRequest {
        var request = InitRequest()
        (request.replicas, request.replaceAfterSeconds) = (replicas, replaceAfter)
        (request.shards, request.redisMode, request.adopt) = (shards, respMode, adopt.map(commaList))
        request.from = from.flatMap { try? BackupLocation($0, option: "--from") }
        return request
    }

    private var creation: ClusterCreation { ClusterCreation(cluster.probe, ifNeeded: ifNeeded) }

    func validate() throws {
        if let problem = request.settings().problem { throw ValidationError(problem + ".") }
        if let from {
            _ = try BackupLocation(from, option: "--from")
            if adopt != nil || shards != nil { throw ValidationError("--from does not go with --adopt or --shards.") }
        }
        if time.at != nil, from == nil { throw ValidationError("--at needs --from with a schedule's target.") }
        guard let adopt else { return }
        _ = try addressList(adopt, "--adopt")
        if shards != nil { throw ValidationError("An adopted cluster keeps its shards; omit --shards.") }
        if respMode == nil {
            throw ValidationError("--adopt needs the --resp-mode that the cluster's Redis clients use now.")
        }
    }

    func run() async throws {
        if enableAuth, !cluster.security.usesTLS {
            throw ValidationError("--enable-auth needs a client certificate; give --certs-dir.")
        }
        var request = request
        if let point = time.at, let target = request.from { request.from = try await replay(target, to: point) }
        if let location = request.from {
            note("verifying and restoring \(location)")
            if time.at != nil { note("if init fails, repeat it with that backup and without --at, or delete it") }
        }
        if enableAuth {
            note("if init is interrupted, finish with `flotilla user add NAME --role admin` and `flotilla auth enable`")
        }
        let response = from != nil && request.from == nil ? nil : try await creation.initialize(request)
        let listing = try await waitUntilReady(after: response)
        guard response != nil else {
            // An earlier run may have been interrupted before this step.
            if enableAuth { try await enableAuthentication() }
            try listing.overview.write(as: cluster.format)
            return note("the cluster is already initialized")
        }
        if adopt != nil { note("point all clients at the hosts, then run `flotilla host resume --wait`") }
        if let source = listing.registry.restoreSource {
            note(
                time.at == nil
                    ? "restored \(source.location), taken at \(timeText(source.createdAt))"
                    : "restored the state at \(LogTime.text(source.createdAt)); you can now delete \(source.location)")
            if let warning = source.warning { note("warning: the backup is inconsistent: \(warning)") }
            if listing.registry.backup != nil { note("backups are paused; run `flotilla backup schedule resume`") }
        }
        if enableAuth { try await enableAuthentication() }
        try listing.overview.write(as: cluster.format)
        if adopt == nil { note("the cluster accepts requests") }
    }

    private func replay(_ target: BackupLocation, to point: RestorePoint) async throws -> BackupLocation? {
        note("replaying the log to \(point.text)")
        // The host removes the replay's files when the request is cancelled.
        let signals = SignalWatch { number in
            note("flotilla: interrupted; no cluster was created")
            ProcessEnd.now(128 + number)
        }
        defer { signals.end() }
        return try await creation.replay(target, to: point)
    }

    private func waitUntilReady(after response: InitResponse?) async throws -> HostListing {
        do {
            return try await PlacementWaiter(cluster).wait { $0.overview.ready || adopt != nil }
        } catch let error as ClientError where error.code == .unavailable {
            // A running controller has named the cause itself.
            guard let host = response?.controllerHost,
                (try? await cluster.makeController().hosts(timeout: .seconds(3))) == nil,
                let problem = await cluster.makeStatusClient().controllerProblem(on: host)
            else { throw error }
            throw ClientError(
                .unavailable,
                "\(problem); start or repair \(host), which has the controller's first replica"
                    + (from == nil ? "" : ", or repeat `init --from` on empty directories"))
        }
    }

    private func enableAuthentication() async throws {
        guard let user = try await creation.enableAuthentication() else { return }
        note("authentication is enabled, and \(user) is an admin")
    }
}
