internal import FoundationEssentials
package import Keyspace
internal import NIOCore
internal import NIOSSL
internal import SwiftASN1
internal import X509

/// The fields of a certificate that Flotilla acts on. Fields that can't be parsed count as absent.
package struct CertificateSummary: Sendable {
    package static let nodeCommonName: String = "flotilla-node"

    /// `nil` unless the subject has exactly one.
    package private(set) var commonName: String?
    package private(set) var hosts: [String] = []
    package private(set) var isCA: Bool = false
    /// Unix seconds.
    package let notBefore: Int
    package let notAfter: Int
    private var hasNodeUsages: Bool = false

    init(_ certificate: NIOSSLCertificate) {
        (notBefore, notAfter) = (certificate.notValidBefore, certificate.notValidAfter)
        guard let parsed: Certificate = try? Certificate(derEncoded: certificate.toDERBytes()) else { return }
        let names: [RelativeDistinguishedName.Attribute] = parsed.subject.flatMap { $0 }
            .filter { $0.type == .RDNAttributeType.commonName }
        if names.count == 1 { commonName = String(names[0].value) }
        if case .isCertificateAuthority? = try? parsed.extensions.basicConstraints { isCA = true }
        if let usages: ExtendedKeyUsage = try? parsed.extensions.extendedKeyUsage {
            hasNodeUsages = usages.contains(.serverAuth) && usages.contains(.clientAuth)
        }
        hosts = (try? parsed.extensions.subjectAlternativeNames)?.compactMap(Self.host) ?? []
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

    private static func host(_ name: GeneralName) -> String? {
        switch name {
        // The names appear in log lines.
        case .dnsName(let host): host.utf8.allSatisfy { (0x21...0x7E).contains($0) } ? host : nil
        case .ipAddress(let address):
            try? SocketAddress(packedIPAddress: ByteBuffer(bytes: address.bytes), port: 0).ipAddress
        default: nil
        }
    }
}
