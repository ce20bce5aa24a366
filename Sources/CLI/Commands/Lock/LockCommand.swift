import ArgumentParser
import Client
import FlotillaClientCommands
import FlotillaCommandSupport
import FlotillaDataModel
import FlotillaInspectCommands
internal import FlotillaSystem
import FoundationEssentials
import Glibc

struct LockCommand: AsyncParsableCommand, RedisKeyCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "lock", abstract: "Run a command while holding a lock.",
        discussion: """
            The command gets its fencing token in FLOTILLA_FENCING_TOKEN. If the lock cannot be renewed, the command \
            and its descendants get SIGTERM after 75% of the TTL, and SIGKILL after 90%.

            Signals such as SIGTERM, SIGHUP, SIGUSR1 and Ctrl-C reach the command once. Descendants that outlive the \
            command keep the lock for up to --linger, and are then killed.

            The exit code is that of the command, 75 if the lock was lost, or 2 if --wait has passed.

            Example:
              flotilla lock nightly-report -- ./report.sh
            """)

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var redis: RedisDatabaseOption
    @Option(help: "Release the lock this long after its holder dies, from 1s to 24h (default: 15s).") var ttl:
        GoDuration?
    @Option(help: "Wait at most this long for another holder, such as 0s or 5m (default: no limit).") var wait:
        GoDuration?
    @Option(help: "After the command exits, wait this long for its child processes (default: 30s).") var linger:
        GoDuration?
    @Argument(help: "The key that holds the lock.") var name: ByteArgument
    @Argument(parsing: .postTerminator, help: "The command and its arguments, after --.") var command: [String] = []

    private var lifetime: Duration { ttl?.value ?? .seconds(15) }

    func validate() throws {
        if command.isEmpty { throw ValidationError("Give the command after --: flotilla lock NAME -- COMMAND.") }
        if !FlotillaClient.lockTTLs.contains(lifetime) { throw ValidationError("--ttl takes 1s to 24h.") }
    }

    func run() async throws {
        _ = ProcessTree.inheritedFiles
        guard let lock = try await acquire(cluster.makeClient()) else {
            note("flotilla: another client still holds the lock; raise --wait")
            throw Exit.notFound
        }
        let code: ExitCode
        do throws(ChildFailure) { code = try await supervise(under: lock) } catch {
            await lock.release()
            throw error
        }
        if code.rawValue == 128 + SIGINT {
            // A shell stops its script only if the interrupted command dies of the signal.
            var signals = sigset_t()
            sigaddset(&signals, SIGINT)
            pthread_sigmask(SIG_UNBLOCK, &signals, nil)
            raise(SIGINT)
        }
        throw code
    }

    private func acquire(_ client: FlotillaClient) async throws -> FlotillaLock? {
        let key = redis.database.storedKey(name.bytes)
        let (ttl, label) = (lifetime, "\(ProcessInfo.processInfo.hostName) pid \(getpid())")
        if let lock = try await client.tryLock(key: key, ttl: ttl, label: label) { return lock }
        if let wait, wait.value <= .zero { return nil }
        note("flotilla: waiting for the lock")
        let waiter = Task { try await client.lock(key: key, ttl: ttl, label: label) }
        let timer = (wait?.value).map { limit in
            Task {
                try await Task.sleep(for: limit)
                waiter.cancel()
            }
        }
        defer { timer?.cancel() }
        do { return try await waiter.value } catch  where waiter.isCancelled { return nil }
    }

    private func supervise(under lock: FlotillaLock) async throws(ChildFailure) -> ExitCode {
        var environment = ProcessInfo.processInfo.environment
        environment["FLOTILLA_FENCING_TOKEN"] = "\(lock.fencingToken)"
        // The name keeps `pkill -f flotilla` from signalling the guard, which would look like a signal to the group.
        var tool = ChildProcess.Tool(name: "guard", path: "/proc/self/exe", environment: environment)
        let pipe = try SignalRelay.openPipe()
        tool.keptFiles = [pipe.reading, pipe.writing]
        let caught = SignalRelay.catchSignals(into: pipe.writing, isGuard: false)
        defer { for number in caught { signal(number, SIG_DFL) } }
        let options = [
            "--signal-input=\(pipe.reading)", "--signal-output=\(pipe.writing)",
            "--linger=\(Int((linger?.value ?? .seconds(30)) / .milliseconds(1)))ms",
        ]
        let tree = try ProcessTree(tool, [LockGuardCommand.name] + options + ["\(getpid())", "--"] + command)
        await tree.waitForExit { await lock.waitUntilLost() }
        let wasHeld = lock.isHeld
        if !wasHeld {
            tree.send(SIGTERM)
            await tree.waitForExit { [lifetime] in try? await Task.sleep(for: lock.remaining - lifetime / 10) }
        }
        if case let survivors = tree.kill(), !survivors.isEmpty {
            note("flotilla: cannot kill the processes \(survivors), and the lock will expire; stop them yourself")
            return Exit.outcomeUnknown
        }
        await lock.release()
        if wasHeld, let code = tree.exitCode { return ExitCode(code) }
        note("flotilla: \(LockLostError()); the command was stopped")
        return Exit.outcomeUnknown
    }
}
