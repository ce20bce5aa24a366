import Dispatch
import FlotillaCommandSupport
internal import FlotillaSystem
import FoundationEssentials
import Glibc
import Synchronization

/// Runs a server's own command line with `--check-config`, so that `health --can-stop` validates as the next start will.
/// It runs the installed program, which may be a newer release than this process.
enum RestartCheck {
    /// The command line, as typed and with the settings of the environment and the configuration file.
    static let commandLine: Mutex<(typed: [String], resolved: [String])> = Mutex(([], []))

    /// Allows one child at a time.
    private static let turn: DispatchSemaphore = DispatchSemaphore(value: 1)
    private static let timeoutSeconds: Int = 10
    private static let messageBytesMax: Int = 4 << 10
    /// A readable file whose first line is a valid password.
    private static let placeholderPassword: String = "/proc/self/comm"

    /// Returns a function that blocks, and returns `nil` if the start would pass.
    static func make(_ file: ConfigOptions, passwordFile: String?) -> @Sendable () -> String? {
        let configFile = file.config ?? ProcessInfo.processInfo.environment[ServerConfig.fileVariable]
        // With --exit-with-parent, the child takes all its settings from its flags.
        let usesOldSettings = configFile.map(isStream) ?? false
        let flags =
            ["--check-config"] + (usesOldSettings ? ["--exit-with-parent"] : [])
            + (passwordFile.map(isStream) == true ? ["--resp-password-file=\(placeholderPassword)"] : [])
        let arguments = commandLine.withLock { usesOldSettings ? $0.resolved : $0.typed } + flags
        // After an upgrade has replaced the file, this process can no longer find its path.
        let program = ChildProcess.ownProgram
        return {
            guard turn.wait(timeout: .now() + .seconds(timeoutSeconds / 2)) == .success else {
                return "other checks are still running; retry"
            }
            defer { turn.signal() }
            do { return try run(program, arguments) } catch { return "cannot run \(program.name): \(error)" }
        }
    }

    private static func run(_ program: ChildProcess.Tool, _ arguments: [String]) throws -> String? {
        let (reading, writing) = try makePipe()
        let null = open("/dev/null", O_RDWR | O_CLOEXEC)
        defer { for file in [reading, writing, null] { close(file) } }
        let ended = DispatchSemaphore(value: 0)
        let child = try ChildProcess(arguments, of: program, input: null, output: null, errors: writing) {
            ended.signal()
        }
        guard ended.wait(timeout: .now() + .seconds(timeoutSeconds)) == .success else {
            child.kill()
            return "--check-config did not finish within \(timeoutSeconds) s; run it on the host"
        }
        guard let code = child.exitCode, code != 0 else { return nil }
        var bytes = [UInt8](repeating: 0, count: messageBytesMax)
        _ = fcntl(reading, F_SETFL, O_NONBLOCK)
        let count = read(reading, &bytes, messageBytesMax)
        let lines = String(decoding: bytes.prefix(max(0, count)), as: UTF8.self).split(separator: "\n")
            .prefix { !$0.hasPrefix("Usage:") && !$0.hasPrefix("Help:") }
            .map { $0.trimmingPrefix("flotilla: ").trimmingPrefix("Error: ") }
        return lines.isEmpty ? "--check-config exited with code \(code)" : lines.joined(separator: "; ")
    }

    /// The child cannot read a pipe again, and does not inherit descriptors.
    private static func isStream(_ path: String) -> Bool {
        if ["/dev/stdin", "/dev/fd/", "/proc/self/fd/"].contains(where: path.hasPrefix) { return true }
        var status = stat()
        return stat(path, &status) == 0 && [S_IFIFO, S_IFSOCK, S_IFCHR].contains(status.st_mode & S_IFMT)
    }
}
