internal import NIOSSL

/// Classifies BoringSSL's errors. It only words failures; it never accepts a connection.
enum HandshakeDiagnosis {
    case hostMismatch
    case invalidChain
    /// The peer refused our certificate with the generic alert.
    case rejectedWithoutReason
    /// A cause and its remedy.
    case other(String)

    static let untrustedCA: String = "it does not trust the CA of our certificate; use certificates of the cluster's CA"
    static let notANode: String = """
        is not a node certificate, which has the common name \(CertificateSummary.nodeCommonName) and the extended \
        key usages serverAuth and clientAuth; see `flotilla cert create-node`
        """

    /// BoringSSL's reason codes, which NIOSSL exposes only as text.
    private static let causes: KeyValuePairs<String, String> = [
        "WRONG_VERSION_NUMBER": "it does not use TLS; start it with certificates, or connect without TLS options",
        "ALERT_CERTIFICATE_EXPIRED": "it rejected our certificate as expired; renew it, or check the clocks",
        "ALERT_UNKNOWN_CA": untrustedCA,
        "ALERT_DECRYPT_ERROR": "it could not verify our certificate's signature; use certificates of the cluster's CA",
        "ALERT_UNSUPPORTED_CERTIFICATE": "it rejected our certificate's extended key usage",
        "ALERT_BAD_CERTIFICATE": "it rejected our certificate; check its CA, host names and validity period",
        "UNSUPPORTED_PROTOCOL": "it does not support TLS 1.2 or newer",
    ]

    /// `nil` for network errors.
    init?(_ error: any Error) {
        if error as? NIOSSLExtraError == .failedToValidateHostname {
            self = .hostMismatch
            return
        }
        guard error is NIOSSLError || error is BoringSSLError else { return nil }
        let text = "\(error)"
        if text.contains("CERTIFICATE_VERIFY_FAILED") {
            self = .invalidChain
        } else if text.contains("ALERT_CERTIFICATE_UNKNOWN") {
            self = .rejectedWithoutReason
        } else if let known = Self.causes.first(where: { text.contains($0.key) }) {
            self = .other(known.value)
        } else if case .handshakeFailed? = error as? NIOSSLError, let code = text.firstRange(of: "OPENSSL_internal:") {
            self = .other(String(text[code.upperBound...].prefix { $0 != " " }))
        } else {
            return nil
        }
    }
}
