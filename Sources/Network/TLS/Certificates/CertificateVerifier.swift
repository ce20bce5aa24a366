/// The library that verifies certificate chains. The `FlotillaOpenSSL` product adds `openSSL`.
public struct CertificateVerifier: Sendable {
    /// Each list is the concatenated DER encodings of its certificates. Returns `nil` if one is malformed.
    package typealias MakeTrust = @Sendable (_ anchors: [UInt8], _ intermediates: [UInt8]) -> (any ChainTrust)?

    /// NIOSSL's BoringSSL, which needs no system library.
    public static let builtIn: CertificateVerifier = CertificateVerifier(makeTrust: nil)

    let makeTrust: MakeTrust?

    package init(makeTrust: MakeTrust?) { self.makeTrust = makeTrust }
}

/// Checks signatures, validity periods, key usages and constraints against a set of CAs. It does not check host names.
package protocol ChainTrust: Sendable {
    /// `chain` is concatenated DER, with the leaf first. Returns `nil` if it is valid.
    func verify(_ chain: [UInt8], for usage: CertificateUsage) -> ChainFailure?
}

package enum CertificateUsage: String, Sendable { case serverAuth, clientAuth }

package enum ChainFailure: Sendable {
    case unknownIssuer
    case wrongUsage
    case invalid(reason: String, isLeaf: Bool)
}
