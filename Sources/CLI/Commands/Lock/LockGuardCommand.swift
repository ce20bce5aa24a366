import ArgumentParser
import FlotillaClientCommands
import FlotillaCommandSupport
internal import FlotillaSystem
import FoundationEssentials
import Glibc

/// Runs between `flotilla lock` and its command. It forwards signals, waits for the command's descendants, and kills them
/// all if `flotilla lock` is killed.
struct LockGuardCommand: AsyncParsableCommand {
    static let name: String = "lock-guard"
    static let configuration: CommandConfiguration = CommandConfiguration(commandName: name, shouldDisplay: false)
    /// Descendants that end within this time cause no note.
    private static let silentWait: Duration = .seconds(1)

    @Option(help: .private) var signalInput: Int32 = -1
    @Option(help: .private) var signalOutput: Int32 = -1
    @Option(help: .private) var linger: GoDuration = GoDuration(.zero)
    @Argument var parent: Int32
    @Argument(parsing: .postTerminator) var command: [String]

    func run() async throws {
        for file in [signalInput, signalOutput] { _ = fcntl(file, F_SETFD, FD_CLOEXEC) }
        SignalRelay.catchSignals(into: signalOutput, isGuard: true)
        let tree: ProcessTree
        do {
            let tool = ChildProcess.Tool(
                name: command[0], path: command[0], environment: ProcessInfo.processInfo.environment)
            tree = try ProcessTree(tool, Array(command.dropFirst()))
        } catch {
            note("flotilla: cannot run \(command[0].debugDescription): \(error.reason)")
            throw ExitCode(error.isMissing ? 127 : 126)
        }
        let relay = SignalRelay(reading: signalInput)
        await supervise(tree, relay)
        throw ExitCode(tree.exitCode ?? 128 + SIGKILL)
    }

    /// Returns when no descendant is left, or all were killed.
    private func supervise(_ tree: ProcessTree, _ signals: SignalRelay) async {
        var (relay, exitedAt, hasNoted) = (signals, ContinuousClock.Instant?.none, false)
        for round in 1... {
            if exitedAt == nil {
                await tree.waitForExit { try? await Task.sleep(for: SignalRelay.interval) }
            } else {
                try? await Task.sleep(for: SignalRelay.interval)
            }
            guard getppid() == parent else { break }
            let received = relay.poll()
            for signal in received { tree.forward(signal.number, exceptToOwnGroup: signal.reachedGroup) }
            guard tree.exitCode != nil else {
                if round % 100 == 0 { tree.reapOrphans() }
                continue
            }
            guard tree.hasOrphans() else { return }
            exitedAt = exitedAt ?? .now
            let waited = exitedAt?.duration(to: .now) ?? .zero
            // A shell's background jobs ignore Ctrl-C.
            if waited >= linger.value || hasNoted && received.contains(where: { $0.number == SIGINT }) {
                tree.kill()
                return note(
                    "flotilla: killed the processes that the command left running; to wait longer than "
                        + "\(linger.defaultValueDescription) for them, raise --linger")
            }
            if waited >= Self.silentWait, !exchange(&hasNoted, with: true) {
                note(
                    "flotilla: the command has exited; holding the lock for up to \(linger.defaultValueDescription) "
                        + "for the processes that it left running")
            }
        }
        tree.kill()
    }
}
