package import Keyspace
internal import NIOSSL
internal import SwiftASN1

#if canImport(FoundationEssentials)
    internal import FoundationEssentials
#else
    internal import Foundation
#endif

/// The fields of a certificate that Flotilla acts on. Fields that can't be parsed count as absent.
package struct CertificateSummary: Sendable {
    package static let nodeCommonName: String = "flotilla-node"
    /// The start of the common name of a CA from `flotilla cert create-ca`.
    package static let generatedCAPrefix: String = "Flotilla CA "

    /// `nil` unless the subject has exactly one.
    package let commonName: String?
    package let hosts: [String]
    package let isCA: Bool
    /// Unix seconds.
    package let notBefore: Int
    package let notAfter: Int
    private let hasNodeUsages: Bool

    init(_ certificate: NIOSSLCertificate) {
        (notBefore, notAfter) = (certificate.notValidBefore, certificate.notValidAfter)
        let names = certificate.subjectName.filter { $0.type == .commonName }
        commonName = names.count == 1 ? names[0].value : nil
        let extensions = CertificateExtensions(certificate: (try? certificate.toDERBytes()) ?? [])
        (isCA, hosts) = (extensions.isCA, extensions.hosts)
        hasNodeUsages = Set(extensions.usages)
            .isSuperset(of: [CertificateExtensions.serverAuth, CertificateExtensions.clientAuth])
    }

    package static func read(_ path: String) throws(TLSError) -> [CertificateSummary] {
        try PEMFile(path).certificates().map(CertificateSummary.init)
    }

    /// Whom the certificate identifies, provided that its chain was verified.
    package var identity: ConnectionIdentity {
        guard let commonName else { return .anonymous }
        guard commonName == Self.nodeCommonName else { return .client(commonName) }
        return hasNodeUsages ? .node : .anonymous
    }

    package var expiryText: String { Self.text(notAfter) }

    package static var now: Int { Int(Date().timeIntervalSince1970) }

    /// Completes "the certificate …"; `nil` within the validity period.
    package func validityProblem(at time: Int = now) -> String? {
        if time > notAfter { return "expired on \(expiryText); renew it" }
        return time < notBefore ? "is not valid before \(Self.text(notBefore)); check the clocks" : nil
    }

    /// True in the last 30 days, or in the last quarter of a short lifetime. cert-manager renews with a third left.
    package func expiresSoon(at time: Int = now) -> Bool {
        notAfter - time < min(30 * 86_400, (notAfter - notBefore) / 4)
    }

    private static func text(_ seconds: Int) -> String { Date(timeIntervalSince1970: Double(seconds)).ISO8601Format() }

    /// Whether a DNS name of the certificate matches. A wildcard stands for the whole first label.
    func names(host: String) -> Bool {
        func normalized(_ name: String) -> String { name.dropLast(name.hasSuffix(".") ? 1 : 0).lowercased() }
        let host = normalized(host)
        let wildcard = host.firstIndex(of: ".").map { "*\(host[$0...])" }
        return hosts.map(normalized).contains { $0 == host || $0 == wildcard }
    }
}
