import ArgumentParser
import FlotillaCommandSupport
import FlotillaOpenSSL
internal import FlotillaSystem
import FlotillaTLS
import Glibc
import Keyspace
import Logging

/// The certificates of a node or dashboard. A client's variables, such as FLOTILLA_CERTS_DIR, do not apply.
struct ServerTLSOptions: ParsableArguments {
    @Option(
        help: "Use TLS with ca.crt, node.crt and node.key (or tls.crt and tls.key) from this directory.",
        transform: ArgumentText.path)
    var certsDir: String?
    @Option(help: "PEM file with the CAs that sign node and client certificates.", transform: ArgumentText.path)
    var tlsCa: String?
    @Option(help: "PEM file with the server's certificate chain.", transform: ArgumentText.path)
    var tlsCert: String?
    @Option(help: "PEM file with the server's private key.", transform: ArgumentText.path)
    var tlsKey: String?

    var files: CertificateFiles? {
        let directory: CertificateDirectory? = certsDir.map { CertificateDirectory($0) }
        let own: CertificateFiles.Pair? = directory.map { $0.find($0.node) ?? $0.node }
        guard let ca: String = tlsCa ?? directory?.ca.certificate,
            let certificate: String = tlsCert ?? own?.certificate, let key: String = tlsKey ?? own?.key
        else { return nil }
        return CertificateFiles(ca: ca, own: CertificateFiles.Pair(certificate: certificate, key: key))
    }

    func validate() throws {
        if files == nil, [tlsCa, tlsCert, tlsKey].contains(where: { $0 != nil }) {
            throw ValidationError("TLS needs --certs-dir, or all of --tls-ca, --tls-cert and --tls-key.")
        }
    }

    /// `nil` without TLS options. From here on, SIGHUP only reloads the files.
    func load(mode: ServerTLS.Mode = .require, nodeAddress: Address? = nil, log: SecurityLog) throws -> ServerTLS? {
        guard let files else {
            signal(SIGHUP, SIG_IGN)
            return nil
        }
        let store = try CertificateStore(files, verifier: .openSSL, nodeAddress: nodeAddress, log: log)
        store.reloadOnHangup()
        return ServerTLS(store, mode: mode)
    }
}

extension SecurityLog {
    convenience init(level: Logger.Level) {
        let logger: Logger = ServerLog.logger(level)
        self.init(info: { logger.notice("\($0)") }, warning: { logger.warning("\($0)") })
    }
}
