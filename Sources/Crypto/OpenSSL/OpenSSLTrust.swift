internal import FlotillaCCrypto
@_exported public import FlotillaTLS

extension CertificateVerifier {
    /// Verifies with the system's libcrypto, as the `flotilla` program does. Unlike the built-in verifier, it supports
    /// all RSA-PSS signatures and name constraints on IP addresses.
    public static let openSSL: CertificateVerifier = CertificateVerifier {
        OpenSSLTrust(anchors: $0, intermediates: $1)
    }
}

/// Immutable, and libcrypto's certificate store has its own lock.
private final class OpenSSLTrust: ChainTrust, @unchecked Sendable {
    private let handle: OpaquePointer

    init?(anchors: [UInt8], intermediates: [UInt8]) {
        guard let handle = flotilla_trust_create(anchors, anchors.count, intermediates, intermediates.count) else {
            return nil
        }
        self.handle = handle
    }

    deinit { flotilla_trust_destroy(handle) }

    func verify(_ chain: [UInt8], for usage: CertificateUsage) -> ChainFailure? {
        let result = flotilla_trust_verify(handle, chain, chain.count, usage == .serverAuth)
        switch result.status {
        case .valid: return nil
        case .unknown_issuer: return .unknownIssuer
        case .wrong_usage: return .wrongUsage
        case .invalid: return .invalid(reason: String(cString: result.reason), isLeaf: result.depth == 0)
        }
    }
}
