internal import NIOSSL
internal import SwiftASN1

/// The certificates of a CA file at one point in time.
///
/// A chain must end at an anchor: a root, or an intermediate whose issuer is not in the file. Other intermediates only
/// complete chains, so that their root's constraints and expiry still apply.
package struct TrustedAuthorities: Sendable {
    let path: String
    /// Without the expired or future copies of a currently valid CA.
    let summaries: [CertificateSummary]
    /// The trust roots for BoringSSL.
    let roots: [NIOSSLCertificate]
    /// The next Unix time at which a certificate becomes valid or invalid. The file must then be loaded again.
    let nextChange: Int
    /// The earliest expiry of an intermediate anchor. BoringSSL does not check it.
    let intermediateExpiry: Int
    /// The latest expiry of an anchor. No chain is valid after it.
    private(set) var lastExpiry: Int = .min
    /// `nil` with the built-in verifier.
    private let trust: (any ChainTrust)?

    package init(_ file: PEMFile, verifier: CertificateVerifier) throws(TLSError) {
        let now = CertificateSummary.now
        let all = try file.entries()
        func isValid(_ entry: PEMFile.Entry) -> Bool { entry.summary.validityProblem(at: now) == nil }
        let validNames = Set(all.filter(isValid).map(\.certificate.subjectName))
        if validNames.isEmpty, let problem = all[0].summary.validityProblem(at: now) {
            throw TLSError("the CA certificate in \(file.path) \(problem)")
        }
        // BoringSSL takes the first certificate with the issuer's name, even if it has expired.
        let current = all.filter { isValid($0) || !validNames.contains($0.certificate.subjectName) }
        let names = Set(current.map(\.certificate.subjectName))
        var (anchors, intermediates, roots) = ([UInt8](), [UInt8](), [NIOSSLCertificate]())
        var intermediateExpiry = Int.max
        for entry in current {
            let issuer = entry.certificate.issuerName
            let isIntermediateAnchor = entry.summary.isCA && !names.contains(issuer)
            if isIntermediateAnchor || issuer == entry.certificate.subjectName {
                anchors += entry.der
                lastExpiry = max(lastExpiry, entry.summary.notAfter)
            } else {
                intermediates += entry.der
            }
            if isIntermediateAnchor, isValid(entry), let trusted = try? Self.explicitlyTrusted(entry.der) {
                roots.append(trusted)
                intermediateExpiry = min(intermediateExpiry, entry.summary.notAfter)
            } else {
                roots.append(entry.certificate)
            }
        }
        (path, summaries) = (file.path, current.map(\.summary))
        (self.roots, self.intermediateExpiry) = (roots, intermediateExpiry)
        nextChange = all.flatMap { [$0.summary.notBefore, $0.summary.notAfter + 1] }.filter { $0 > now }.min() ?? .max
        trust = verifier.makeTrust?(anchors, intermediates)
        if trust == nil, verifier.makeTrust != nil {
            throw TLSError("\(file.path) contains a malformed certificate; check it with `openssl x509`")
        }
    }

    /// False with the built-in verifier, which runs only inside a handshake.
    var canVerify: Bool { trust != nil }

    /// Completes "the certificate …"; `nil` if the chain is valid. Requires `canVerify`.
    func problem(with chain: [NIOSSLCertificate], for usage: CertificateUsage) -> String? {
        guard let trust, let leaf = chain.first, let der = try? chain.flatMap({ try $0.toDERBytes() }) else {
            return "can't be verified"
        }
        guard let failure = trust.verify(der, for: usage) else { return nil }
        if let problem = CertificateSummary(leaf).validityProblem() { return problem }
        switch failure {
        case .unknownIssuer: return unknownIssuer
        case .wrongUsage: return "is not valid for \(usage); check its key usages and those of its CAs"
        case .invalid(let reason, isLeaf: true): return "is invalid: \(reason); reissue it"
        case .invalid(let reason, isLeaf: false):
            return "has an invalid CA: \(reason); check \(path) and any intermediate certificates"
        }
    }

    package func problem(withPEM chain: String, for usage: CertificateUsage) -> String? {
        problem(with: (try? NIOSSLCertificate.fromPEMBytes(Array(chain.utf8))) ?? [], for: usage)
    }

    var unknownIssuer: String {
        "is not signed by a CA in \(path); check the CA file and any intermediate certificates"
    }

    /// BoringSSL ends a chain at an intermediate only if it has trust settings, as `openssl x509 -addtrust` appends them.
    private static func explicitlyTrusted(_ der: [UInt8]) throws -> NIOSSLCertificate? {
        // The settings override the certificate's own extended key usage.
        let own = CertificateExtensions(certificate: der).usages
        let usages = [CertificateExtensions.serverAuth, CertificateExtensions.clientAuth]
            .filter { own.isEmpty || own.contains($0) }
        var settings = DER.Serializer()
        try settings.appendConstructedNode(identifier: .sequence) {
            try $0.serializeSequenceOf(usages)
        }
        let document = PEMDocument(type: "TRUSTED CERTIFICATE", derBytes: der + settings.serializedBytes)
        return try NIOSSLCertificate.fromPEMBytes(Array(document.pemString.utf8)).first
    }
}
