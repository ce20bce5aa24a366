import Dispatch
import FlotillaCommandSupport
import FoundationEssentials
import Glibc
import Synchronization

/// Runs a server's own command line with `--check-config`, so that `health --can-stop` validates as the next start will.
/// It runs the installed program, which may be a newer release than this process.
enum RestartCheck {
    /// The command line, as typed and with the settings of the environment and the configuration file.
    static let commandLine: Mutex<(typed: [String], resolved: [String])> = Mutex(([], []))

    private static let timeoutSeconds: Int = 10
    private static let messageBytesMax: Int = 4 << 10
    /// A readable file whose first line is a valid password.
    private static let placeholderPassword: String = "/proc/self/comm"

    /// Returns a function that blocks, and returns `nil` if the start would pass.
    static func make(_ file: ConfigOptions, passwordFile: String?) -> @Sendable () -> String? {
        let configFile = file.config ?? ProcessInfo.processInfo.environment[ServerConfig.fileVariable]
        // A pipe cannot be read again. With --exit-with-parent, the child takes all its settings from its flags.
        let usesOldSettings = configFile.map(isStream) ?? false
        let flags =
            ["--check-config", "--log-format=text", "--log-level=critical"]
            + (usesOldSettings ? ["--exit-with-parent"] : [])
            + (passwordFile.map(isStream) == true ? ["--resp-password-file=\(placeholderPassword)"] : [])
        return {
            // The lock also limits the children to one.
            commandLine.withLock {
                do { return try run((usesOldSettings ? $0.resolved : $0.typed) + flags) } catch { return "\(error)" }
            }
        }
    }

    private static func run(_ arguments: [String]) throws -> String? {
        let (reading, writing) = try makePipe()
        let null = open("/dev/null", O_RDWR | O_CLOEXEC)
        defer { for file in [reading, writing, null] { close(file) } }
        let ended = DispatchSemaphore(value: 0)
        let child = try ChildProcess(arguments, input: null, output: null, errors: writing) { ended.signal() }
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

    private static func isStream(_ path: String) -> Bool {
        var status = stat()
        return stat(path, &status) == 0 && [S_IFIFO, S_IFSOCK, S_IFCHR].contains(status.st_mode & S_IFMT)
    }
}
