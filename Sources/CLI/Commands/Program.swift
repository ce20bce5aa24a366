import ArgumentParser
import Client
package import Engines
import FlotillaBackup
import FlotillaClientCommands
import FlotillaCommandSupport
internal import FlotillaHost
import FlotillaServer
internal import FlotillaSystem
import FlotillaTLS
import FoundationEssentials
import Glibc
import Logging
import Synchronization

/// One program under several names: `flotilla` with its verbs, and eRaft's programs, which are links to it.
package enum Program {
    /// Comes before anything that waits: threads have files, and one could take the place of a standard stream that is closed.
    ///
    /// - Parameter end: see `ProcessEnd`.
    package static func prepare(commit: String, endingBy end: @escaping @Sendable (Int32) -> Never) {
        ServerVersion.setCommit(commit)
        ProcessEnd.goes { code in
            LogQueue.standardError.flush()
            end(code)
        }
        CrashFlush.install()
        StandardStreams.prepare()
    }

    /// Carries out what the command line says, and returns the exit code. After `prepare`.
    package static func main(engines: [EngineDescriptor]) async -> Int32 {
        do { for engine in engines { try engine.register() } } catch { return end(error, []) }
        // A reader of our output that goes away is no reason to die with a signal.
        signal(SIGPIPE, SIG_IGN)
        // Who started us may ignore how its children end; we must hear it of ours.
        signal(SIGCHLD, SIG_DFL)
        defer { LogQueue.standardError.flush() }
        return await run(ArgumentText.commandLine())
    }

    /// Carries out the command, and says what came of it: its exit code.
    private static func run(_ words: [String]) async -> Int32 {
        let name = (words.first ?? "flotilla").split(separator: "/").last.map(String.init) ?? "flotilla"
        var arguments = Array(words.dropFirst())
        var config: ServerConfig?
        do {
            if let program = SeedProgram(rawValue: name) {
                let translated: [String]?
                do throws(SeedProgram.UsageError) { translated = try program.translate(arguments) } catch {
                    sayTyped("\(name): \(error)\n\(program.usage)")
                    return Exit.usage.rawValue
                }
                guard let translated else {
                    try StandardOutput.writeLine(program.usage)
                    return 0
                }
                arguments = translated
            }
            config = try ServerConfig(arguments, environment: ProcessInfo.processInfo.environment)
            RestartCheck.commandLine.withLock { [arguments, config] in $0 = (arguments, config?.arguments ?? arguments)
            }
            var command = try await Flotilla.asyncParseAsRoot(config?.arguments ?? arguments)
            if let config, arguments.contains("--check-config") { try StandardOutput.write(config.summary) }
            let node = (command as? GroupVerb.Serve)?.serve ?? (command as? ControllerVerb.Serve)?.serve
            let cores = (command is StartCommand ? 1 : node?.nodesPerHost).map(ServeOptions.cores)
            let loops = node?.sizing.loops ?? (command as? StartCommand)?.tuning.loops
            FlotillaClient.prepareProcess(
                eventLoops: loops?.eventLoops, default: cores.map(ServeOptions.defaultEventLoops))
            if let loops { ServeOptions.fillEventLoops(connectionsPerLoop: loops.loopConnections) }
            try await (command as? any RedisKeyCommand)?.checkRedisMode()
            if var command = command as? any AsyncParsableCommand {
                try await command.run()
            } else {
                try command.run()
            }
            return 0
        } catch {
            // Log lines precede the error message.
            LogQueue.standardError.flush()
            let code: Int32 = end(error, arguments)
            for origin in config?.origins(ofFlagsIn: Flotilla.message(for: error)) ?? [] { note(origin) }
            return code
        }
    }

    /// What a command that was thrown out of says, and its exit code (docs/operations/monitoring.md).
    private static func end(_ error: any Error, _ arguments: [String]) -> Int32 {
        switch error {
        case is ConfigError:
            note("flotilla: \(error)")
            return Exit.usage.rawValue
        case is OutputFailure, is InputFailure, is TLSError:
            ServerLog.report("\(error)")
            return Exit.failed.rawValue
        case is ReportedRefusal: return Exit.failed.rawValue
        case is BackupError:
            note("flotilla: \(error)")
            return Exit.failed.rawValue
        case let error as ClientError:
            note("flotilla: \(error.message)")
            return error.exitCode.rawValue
        case let error as EngineError:
            note("flotilla: \(error.sentence)")
            return error.exitCode.rawValue
        default: break
        }
        let code = Flotilla.exitCode(for: error)
        let text = Flotilla.fullMessage(for: error)
        guard !text.isEmpty else { return code.rawValue }
        // ArgumentParser responds to `help TYPO` with the general help.
        if [.success, .validationFailure].contains(code), let typo = CommandHelp.unknownSubcommand(in: arguments) {
            sayTyped(typo)
            return Exit.usage.rawValue
        }
        guard code != .success else {
            // Help, the version, a script for a shell.
            do { try StandardOutput.writeLine(CommandHelp.hidingAliases(in: text)) } catch {
                return end(error, arguments)
            }
            return code.rawValue
        }
        sayTyped(text)
        if code == .validationFailure, let hint = DashHint.hint(arguments) ?? CommandHelp.redisModeHint(arguments) {
            sayTyped(hint)
        }
        return code.rawValue
    }

    /// A sentence with what was typed in it, as it was typed.
    private static func sayTyped(_ text: String) { StandardError.write(ArgumentText.bytes(of: text) + [10]) }
}

package struct Flotilla: AsyncParsableCommand {
    /// The build, then one line for each engine library.
    private static var versionText: String {
        let libraries: [String] = EngineName.durable.compactMap { kind in
            kind.descriptor?.libraryVersion.map { "\(kind) \($0)" }
        }
        return (["flotilla \(serverBuild)"] + libraries).joined(separator: "\n")
    }

    static let configuration = CommandConfiguration(
        commandName: "flotilla",
        abstract: "A distributed, sharded, linearizable key-value store.",
        discussion: """
            Example:
              flotilla start &
              flotilla kv put hello world
              flotilla kv get hello

            --endpoints or FLOTILLA_ENDPOINTS gives the addresses of some hosts. Durations look like 500ms, 5s or \
            10m, and sizes like 64MiB or 1GiB.

            Exit codes: 0 ok, 1 failed, 2 not found, compare failed or data damaged, 64 usage, 69 unavailable, 75 \
            outcome unknown.
            """,
        version: versionText,
        groupedSubcommands: [
            CommandGroup(
                name: "Cluster",
                subcommands: [
                    StartCommand.self, InitCommand.self, StatusCommand.self, HealthCommand.self, HostCommand.self,
                    UpgradeCommand.self,
                ]),
            CommandGroup(name: "Data", subcommands: [KvVerb.self, LockCommand.self, LockGuardCommand.self]),
            CommandGroup(name: "Backup", subcommands: [BackupVerb.self, SnapshotVerb.self]),
            CommandGroup(
                name: "Security", subcommands: [CertCommand.self, UserCommand.self, RoleCommand.self, AuthCommand.self]),
            CommandGroup(name: "Shard and engine", subcommands: [ControllerVerb.self, GroupVerb.self, BenchVerb.self]),
            CommandGroup(name: "Hand-run node", subcommands: [LocalVerb.self, DashboardVerb.self]),
        ])
}
