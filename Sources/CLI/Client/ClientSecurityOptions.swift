import ArgumentParser
package import Client
import FlotillaCommandSupport
import FlotillaOpenSSL
internal import FlotillaSystem
import FlotillaTLS
import FoundationEssentials
import Keyspace

/// The TLS and login options of every subcommand that connects to a cluster.
package struct ClientSecurityOptions: ParsableArguments {
    @Option(
        help: "Use TLS with ca.crt and client.USER.crt from this directory (default: FLOTILLA_CERTS_DIR).",
        transform: ArgumentText.path)
    var certsDir: String?
    @Option(help: "Use TLS and trust the CAs in this file (default: FLOTILLA_TLS_CA).", transform: ArgumentText.path)
    var tlsCa: String?
    @Option(help: "Client certificate file (default: FLOTILLA_TLS_CERT).", transform: ArgumentText.path)
    var tlsCert: String?
    @Option(help: "Client key file (default: FLOTILLA_TLS_KEY).", transform: ArgumentText.path)
    var tlsKey: String?
    @Option(
        help: "Verify this name in the endpoints' certificates (default: FLOTILLA_TLS_SERVER_NAME, else their own).",
        transform: ArgumentText.plain)
    var tlsServerName: String?
    @Option(help: "Act as this user (default: FLOTILLA_USER, else admin).", transform: ArgumentText.plain)
    var user: String?
    @Option(
        help: "Log in with the password in this file (default: FLOTILLA_PASSWORD_FILE, else FLOTILLA_PASSWORD).",
        transform: ArgumentText.path)
    var passwordFile: String?

    /// Set by `validate`, so that the files are read once.
    private var loaded: ClientSecurity = .plaintext

    private enum CodingKeys: CodingKey { case certsDir, tlsCa, tlsCert, tlsKey, tlsServerName, user, passwordFile }

    package init() {}

    package mutating func validate() throws {
        do { loaded = try load() } catch let error as ClientError { throw ValidationError(error.message) }
        if tlsServerName != nil, !loaded.usesTLS {
            throw ValidationError("--tls-server-name needs TLS; give --certs-dir or --tls-ca.")
        }
        if let serverName,
            serverName.count(where: { $0 == ":" }) == 1 || Address("\(Address(host: serverName, port: 1))") == nil
        {
            throw ValidationError(
                "--tls-server-name takes a host name or IP address without a port, not \"\(serverName)\".")
        }
    }

    /// The clients of one command should share the result, so that they choose their route once.
    package func security(through endpoints: [String]) -> ClientSecurity {
        loaded.connecting(through: endpoints, serverName: serverName)
    }

    private var serverName: String? { tlsServerName ?? environmentValue("FLOTILLA_TLS_SERVER_NAME") }

    private func load() throws -> ClientSecurity {
        let directory: CertificateDirectory? = (certsDir ?? environmentValue("FLOTILLA_CERTS_DIR")).map { .init($0) }
        // Flags take precedence over the environment, also --certs-dir over the variables for single files.
        func file(_ flag: String?, _ variable: String) -> String? {
            flag ?? (certsDir == nil ? environmentValue(variable) : nil)
        }
        var certificate: String? = file(tlsCert, "FLOTILLA_TLS_CERT")
        var key: String? = file(tlsKey, "FLOTILLA_TLS_KEY")
        let name: String? = user ?? environmentValue("FLOTILLA_USER")
        let password: [UInt8]? = try password()
        guard let ca: String = file(tlsCa, "FLOTILLA_TLS_CA") ?? directory?.ca.certificate else {
            if certificate == nil, key == nil, name == nil, password == nil { return .plaintext }
            throw ValidationError("A user, password or client certificate needs TLS; give --certs-dir or --tls-ca.")
        }
        if password == nil, certificate == nil, key == nil {
            let pair: CertificateFiles.Pair? = directory?.findClient(name)
            (certificate, key) = (pair?.certificate, pair?.key)
        }
        if let name, password == nil { try Self.require(certificate, identifies: name) }
        let tls = try ClientSecurity(caFile: ca, certificateFile: certificate, keyFile: key, verifier: .openSSL)
        guard let password else { return tls }
        return try tls.authenticating(user: name ?? CertificateDirectory.defaultUser, password: password)
    }

    private func password() throws -> [UInt8]? {
        if let path: String = passwordFile ?? environmentValue("FLOTILLA_PASSWORD_FILE") {
            return try PasswordFile.read(path)
        }
        return environmentValue("FLOTILLA_PASSWORD").map { Array($0.utf8) }
    }

    /// The command must not run as another user than the named one.
    private static func require(_ certificate: String?, identifies user: String) throws {
        guard let certificate, FileManager.default.fileExists(atPath: certificate) else {
            throw ValidationError("User \(user) needs --password-file or \(certificate ?? "--tls-cert").")
        }
        guard try CertificateSummary.read(certificate).first?.commonName == user else {
            throw ValidationError("\(certificate) does not identify \(user); give --password-file, or omit the user.")
        }
    }
}

/// `nil` if the variable is unset or empty.
package func environmentValue(_ name: String) -> String? {
    ProcessInfo.processInfo.environment[name].flatMap { $0.isEmpty ? nil : $0 }
}
