import ArgumentParser
import FlotillaClientCommands
import FlotillaCommandSupport
import FlotillaOpenSSL
import FlotillaTLS
import FoundationEssentials
import Glibc
import Keyspace

/// Reads a running node's configuration, certificates and password file as its next start would.
struct RestartCheck: Sendable {
    private let serve: ServeArguments
    private let passwordFile: String?

    init(_ serve: ServeArguments, _ resp: RESPArguments? = nil) {
        (self.serve, passwordFile) = (serve, resp?.respPasswordFile)
    }

    init(_ host: StartCommand) throws {
        var node = try host.asGroupNode()
        node.serve.file = host.file
        self.init(node.serve, node.resp)
    }

    /// `nil` if the files are valid.
    func problem() -> String? {
        do { try reconfigured().readFiles() } catch { return Flotilla.message(for: error) }
        return nil
    }

    /// The configuration file may name other files by now.
    private func reconfigured() throws -> RestartCheck {
        let environment = ProcessInfo.processInfo.environment
        guard !serve.managed, let path = serve.file.config ?? environment[ServerConfig.fileVariable],
            !Self.isStream(path),
            let config = try ServerConfig(Array(ArgumentText.commandLine().dropFirst()), environment: environment)
        else { return self }
        return switch try Flotilla.parseAsRoot(config.arguments) {
        case let group as GroupVerb.Serve: RestartCheck(group.serve, group.resp)
        case let controller as ControllerVerb.Serve: RestartCheck(controller.serve)
        case let host as StartCommand: try RestartCheck(host)
        default: self
        }
    }

    private func readFiles() throws {
        if let passwordFile, !Self.isStream(passwordFile) { _ = try PasswordFile.read(passwordFile) }
        guard let files = serve.tls.files else { return }
        _ = try CertificateStore(
            files, verifier: .openSSL, nodeAddress: Address(serve.joiningAddress ?? serve.addresses[Int(serve.id)]))
    }

    /// A pipe, socket or terminal cannot be read twice.
    private static func isStream(_ path: String) -> Bool {
        var status = stat()
        return stat(path, &status) == 0 && [S_IFIFO, S_IFSOCK, S_IFCHR].contains(status.st_mode & S_IFMT)
    }
}
