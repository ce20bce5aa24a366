#if canImport(FoundationEssentials)
    internal import FoundationEssentials
#else
    internal import Foundation
#endif

/// The PEM files of one TLS endpoint.
package struct CertificateFiles: Sendable {
    package struct Pair: Sendable {
        /// The endpoint's certificate, followed by any intermediates.
        package var certificate: String
        package var key: String

        package init(certificate: String, key: String) { (self.certificate, self.key) = (certificate, key) }
    }

    package var ca: String
    /// `nil` for a client without a certificate.
    package var own: Pair?

    package init(ca: String, own: Pair?) { (self.ca, self.own) = (ca, own) }
}

/// The file names in a `--certs-dir`.
package struct CertificateDirectory: Sendable {
    package static let defaultUser: String = "admin"

    package let path: String

    package init(_ path: String) { self.path = path }

    package var ca: CertificateFiles.Pair { pair("ca") }
    package var node: CertificateFiles.Pair { pair("node") }
    package func client(_ user: String) -> CertificateFiles.Pair { pair("client.\(user)") }

    /// `preferred` if it exists, else `tls.crt` and `tls.key` as in a mounted Kubernetes secret.
    package func find(_ preferred: CertificateFiles.Pair) -> CertificateFiles.Pair? {
        [preferred, pair("tls")].first { FileManager.default.fileExists(atPath: $0.certificate) }
    }

    /// A named user never falls back to another certificate, which could carry more rights.
    package func findClient(_ user: String?) -> CertificateFiles.Pair? {
        user.map(client) ?? find(client(Self.defaultUser))
    }

    private func pair(_ name: String) -> CertificateFiles.Pair {
        CertificateFiles.Pair(certificate: "\(path)/\(name).crt", key: "\(path)/\(name).key")
    }
}
