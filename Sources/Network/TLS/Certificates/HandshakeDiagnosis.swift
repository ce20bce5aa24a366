internal import NIOSSL

/// Turns BoringSSL's errors into a cause and a remedy. It only words failures; it never accepts a connection.
struct HandshakeDiagnosis {
    static let notANode: String = """
        is not a node certificate, which has the common name \(CertificateSummary.nodeCommonName) and the extended \
        key usages serverAuth and clientAuth; see `flotilla cert create-node`
        """

    /// BoringSSL's reason codes, which NIOSSL exposes only as text.
    private static let causes: KeyValuePairs<String, String> = [
        "WRONG_VERSION_NUMBER": "it does not use TLS; start it with certificates, or connect without TLS options",
        "ALERT_CERTIFICATE_EXPIRED": "it rejected our certificate as expired; renew it, or check the clocks",
        "ALERT_UNKNOWN_CA": "it does not trust the CA of our certificate; use certificates of the cluster's CA",
        "ALERT_DECRYPT_ERROR": "it could not verify our certificate's signature; use certificates of the cluster's CA",
        "ALERT_UNSUPPORTED_CERTIFICATE": "it rejected our certificate's extended key usage",
        "ALERT_BAD_CERTIFICATE": "it rejected our certificate; check its CA, host names and validity period",
        "UNSUPPORTED_PROTOCOL": "it does not support TLS 1.2 or newer",
    ]

    /// How messages refer to the certificate under verification.
    let subject: String
    let certificate: CertificateSummary?
    let caPath: String
    /// The host that was dialed; `nil` in a server.
    let host: String?

    /// `nil` for network errors, which a retry may overcome.
    func cause(of error: any Error) -> String? {
        if error as? NIOSSLExtraError == .failedToValidateHostname {
            let names: [String] = certificate?.hosts ?? []
            return """
                \(subject) is not valid for the host \(host ?? ""); it names \
                \(names.isEmpty ? "no hosts" : names.joined(separator: ", "))
                """
        }
        guard error is NIOSSLError || error is BoringSSLError else { return nil }
        let text: String = "\(error)"
        if text.contains("CERTIFICATE_VERIFY_FAILED") {
            if let problem: String = certificate?.validityProblem() { return "\(subject) \(problem)" }
            return """
                \(subject) is not signed by a CA in \(caPath) for \(host == nil ? "clientAuth" : "serverAuth"); \
                check the CA file and any intermediate certificates
                """
        }
        if let known: String = Self.causes.first(where: { text.contains($0.key) })?.value { return known }
        guard case .handshakeFailed? = error as? NIOSSLError else { return nil }
        return text.firstRange(of: "OPENSSL_internal:").map { String(text[$0.upperBound...].prefix { $0 != " " }) }
    }
}
