import Client
import FlotillaTLS
import FoundationEssentials
import Logging

/// The certificates of `flotilla local --secure`.
struct LocalSecurity: Sendable {
    static let admin: String = CertificateDirectory.defaultUser

    let directory: CertificateDirectory
    /// Identifies as the admin.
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
        client = try ClientSecurity(certsDirectory: directory.path, user: Self.admin)
    }

    func dashboardTLS() throws -> ServerTLS {
        let files: CertificateFiles = CertificateFiles(ca: directory.ca.certificate, own: directory.node)
        return ServerTLS(try CertificateStore(files, log: SecurityLog(level: .warning)), mode: .require)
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
