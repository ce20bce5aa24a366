import Bytes
import Client
import FlotillaOpenSSL
import FlotillaTLS
import FoundationEssentials
import Logging

/// The certificates and the admin user of `flotilla local --secure`.
struct LocalSecurity: Sendable {
    static let admin: String = CertificateDirectory.defaultUser

    let directory: CertificateDirectory
    /// Identifies as a node, which works whatever happens to the users.
    let client: ClientSecurity

    static func directory(in dataDirectory: String) -> CertificateDirectory {
        let base: String = dataDirectory.hasPrefix("/") ? "" : FileManager.default.currentDirectoryPath + "/"
        return CertificateDirectory("\(base)\(dataDirectory)/certs")
    }

    /// Creates missing certificates and renews expiring ones.
    init(dataDirectory: String) throws {
        let directory: CertificateDirectory = Self.directory(in: dataDirectory)
        if !CertificateWriter.exists(directory.ca) {
            try CertificateWriter.save(CertificateAuthority.create(days: CertCommand.caDays), as: directory.ca)
        }
        func renew(
            _ files: CertificateFiles.Pair, _ issue: (CertificateAuthority) throws -> CertificateAuthority.Issued
        )
            throws
        {
            guard (try? CertificateSummary.read(files.certificate))?.first?.expiresSoon() ?? true else { return }
            try CertificateWriter.save(issue(CertificateAuthority(directory.ca)), as: files)
        }
        try renew(directory.node) { try $0.issueNode(hosts: ["localhost", "127.0.0.1"], days: CertCommand.leafDays) }
        try renew(directory.client(Self.admin)) { try $0.issueClient(user: Self.admin, days: CertCommand.leafDays) }
        self.directory = directory
        client = try ClientSecurity(
            caFile: directory.ca.certificate, certificateFile: directory.node.certificate, keyFile: directory.node.key,
            verifier: .openSSL)
    }

    var passwordFile: String { "\(directory.path)/\(Self.admin).password" }

    /// Creates the admin on the first start.
    func enableAuthentication(at controllers: [String]) async throws {
        let controller: ControllerClient = ControllerClient(
            endpoints: controllers, deadline: .seconds(30), security: client)
        if try await controller.usersAndRoles().users.isEmpty {
            let password: String = (0..<16).map { _ in UInt8.random(in: .min ... .max) }.hexadecimal
            try CertificateWriter.save(secret: password + "\n", as: passwordFile)
            try await controller.change(.addUser(Self.admin, password: Array(password.utf8), roles: ["admin"]))
        }
        try await controller.change(.enable(force: true))
    }

    func dashboardTLS() throws -> ServerTLS {
        let files: CertificateFiles = CertificateFiles(ca: directory.ca.certificate, own: directory.node)
        return ServerTLS(
            try CertificateStore(files, verifier: .openSSL, log: SecurityLog(level: .warning)), mode: .require)
    }

    /// Appended to the printed `export` line.
    var exports: String { " FLOTILLA_CERTS_DIR=\(Self.shellWord(directory.path))" }

    /// Appended to the printed `redis-cli` line.
    var redisFlags: String {
        let own: CertificateFiles.Pair = directory.client(Self.admin)
        return ["--tls", "--cacert", directory.ca.certificate, "--cert", own.certificate, "--key", own.key]
            .map { " " + Self.shellWord($0) }.joined()
    }

    private static func shellWord(_ text: String) -> String {
        if text.allSatisfy({ $0.isLetter || $0.isNumber || "/._-".contains($0) }) { return text }
        return "'" + text.replacing("'", with: "'\\''") + "'"
    }
}
