import ArgumentParser
import Client
import Engines
import FlotillaClientCommands
import FlotillaCommandSupport
import FlotillaHost
import FlotillaInspect
import FlotillaPlacement
import FlotillaServer
import FlotillaSharding
internal import FlotillaSystem
import Keyspace
import RaftLog

struct HostCommand: AsyncParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "host", abstract: "List, drain, remove and recover hosts.",
        subcommands: [
            List.self, HostSetCommand.self, Drain.self, Remove.self, Pause.self, Resume.self, HostRecoverCommand.self,
            ConvertReplica.self, CompareReplica.self,
        ])

    struct Target: ParsableArguments {
        @Argument(help: "The host's address, name or ID.") var host: String
        @Flag(help: "Wait until the host has no replicas.") var wait: Bool = false
        @Flag(help: "Let the host have replicas again.") var cancel: Bool = false
        @OptionGroup var cluster: ClusterOptions

        func validate() throws { if cancel, wait { throw ValidationError("Give --cancel or --wait, not both.") } }

        func submit(_ change: HostChange) async throws {
            // A removed host stops, so the wait keeps the client that has found the controller.
            let controller = cluster.makeController()
            let registry = try await controller.change(cancel ? .undrain(host: host) : change)
            let (active, replicas) = (registry.hosts.count { $0.state == .active }, registry.settings.replicas)
            if !cancel, active < replicas {
                note(
                    "\(counted(active, "host")) cannot hold \(counted(replicas, "replica")), so this waits; add a host, lower the count with "
                        + "`flotilla host set --replicas \(max(1, active)) --force`, or repeat the command with --cancel"
                )
            }
            if wait {
                let id = try registry.host(named: host).id
                _ = try await PlacementWaiter(cluster, controller).wait {
                    !$0.registry.replicas(on: id).contains(where: \.state.runs)
                }
            }
            try cluster.confirm(registry)
        }
    }

    struct List: AsyncParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "list",
            abstract: "Print the hosts, their replicas, the progress of placement, and all problems.")

        @OptionGroup var cluster: ClusterOptions

        func run() async throws {
            let health = try await HealthSurvey(cluster: cluster.probe).run()
            if let error = health.observation.controllerError { throw ClientError(.unavailable, error) }
            guard let listing = health.observation.hosts else {
                throw ClientError(.failedPrecondition, HostListing.absence)
            }
            try listing.overview.write(as: cluster.format, problems: health.problems)
        }
    }

    struct Drain: AsyncParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "drain", abstract: "Move all replicas off a host without lowering fault tolerance.")

        @OptionGroup var target: Target

        func run() async throws { try await target.submit(.drain(host: target.host)) }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "remove", abstract: "Remove a host permanently, after moving or rebuilding its replicas.",
            discussion:
                "A dead host's replicas are rebuilt at once. A running host stops when it is empty; until then, --cancel keeps it."
        )

        @OptionGroup var target: Target

        func run() async throws { try await target.submit(.remove(host: target.host)) }
    }

    struct Pause: AsyncParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "pause", abstract: "Pause healing, draining and rebalancing. Changes in progress finish.")

        @OptionGroup var cluster: ClusterOptions

        func run() async throws { try await cluster.submit(.pause, waits: false) }
    }

    struct Resume: AsyncParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "resume", abstract: "Resume automatic placement.")

        @OptionGroup var cluster: ClusterOptions
        @Flag(help: "Wait until placement is complete.") var wait: Bool = false

        func run() async throws { try await cluster.submit(.resume, waits: wait) }
    }

    /// A child process of `flotilla start`.
    struct CompareReplica: ParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "compare-replica", shouldDisplay: false)
        @Argument(transform: ArgumentText.path) var directory: String
        @Argument var forkPoints: [ForkPoint]

        func run() throws {
            do throws(EngineError) {
                let store = try InspectedStore(directory)
                defer { withExtendedLifetime(store) {} }
                for group in store.groups where try group.layout.contradicts(forkPoints.map(\.position), in: group.view)
                {
                    throw .divergedCopy
                }
            } catch {
                try StandardOutput.writeLine("\(error)")
                throw error == .divergedCopy ? ExitCode(SupervisedProcess.divergence) : Exit.failed
            }
        }
    }

    struct ConvertReplica: AsyncParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "convert-replica", shouldDisplay: false)
        private static let reserveBytesMax: UInt64 = 2 << 30

        @Argument(transform: ArgumentText.path) var directory: String
        @Argument var engine: EngineName?

        func run() async throws {
            let signals = StopSignals(exitWithParent: true)
            Task {
                await signals.wait()
                ProcessEnd.now(Exit.failed.rawValue)
            }
            if engine != nil { Task { try await guardDiskSpace() } }
            do { try await offload { try EngineConversion(directory).run(to: engine) } } catch {
                try StandardOutput.writeLine("\(error)")
                throw Exit.failed
            }
        }

        /// Compressed data can grow beyond the planner's estimate, and other replicas share the disk.
        private func guardDiskSpace() async throws {
            let reserve = min((diskFreeBytes(directory) ?? 0) / 4, Self.reserveBytesMax)
            while diskFreeBytes(directory) ?? .max >= reserve { try await Task.sleep(for: .milliseconds(20)) }
            try? StandardOutput.writeLine("the disk became nearly full; free space and restart the host")
            ProcessEnd.now(Exit.failed.rawValue)
        }
    }
}

extension ClusterOptions {
    func submit(_ change: HostChange, waits: Bool, orUntil isDone: (HostListing) -> Bool = { _ in false })
        async throws
    {
        let registry = try await makeController().change(change)
        if waits { _ = try await PlacementWaiter(self).wait { $0.overview.activities.isEmpty || isDone($0) } }
        try confirm(registry)
    }

    fileprivate func confirm(_ registry: HostRegistry) throws {
        try format == .json ? confirmJSON(["revision": registry.revision]) : StandardOutput.confirm("OK")
    }
}
