internal import FlotillaCCrypto
package import FlotillaTLS
internal import Keyspace

#if canImport(Glibc)
    internal import Glibc
#else
    internal import Darwin
#endif

/// Issues node and client certificates with new P-256 keys.
package struct CertificateAuthority {
    /// PEM text.
    package struct Issued {
        package var certificate: String
        package let key: String
    }

    /// A new certificate is also valid on hosts whose clocks are behind by this many seconds.
    private static let backdating: Int = 3_600
    /// RFC 5280's limit for a common name.
    private static let nameBytesMax: Int = 64

    package let certificatePEM: String
    private let notAfter: Int
    private let key: String
    private let authorities: TrustedAuthorities

    /// Selects the certificate that belongs to the key; the file holds several during a rotation or after a renewal.
    package init(_ files: CertificateFiles.Pair) throws(TLSError) {
        let file = try PEMFile(files.certificate)
        let key = try PEMFile(files.key).unencryptedKeyText()
        let matching = try file.entries().filter { flotilla_key_matches($0.pem, key) }
        let valid = matching.filter { $0.summary.validityProblem() == nil }
        guard let newest = (valid.isEmpty ? matching : valid).max(by: { $0.summary.notAfter < $1.summary.notAfter })
        else { throw TLSError("the key in \(files.key) does not match a certificate in \(files.certificate)") }
        guard newest.summary.notAfter > CertificateSummary.now else {
            throw TLSError("the CA in \(files.certificate) has expired; run `flotilla cert create-ca --rotate`")
        }
        (certificatePEM, notAfter, self.key) = (newest.pem, newest.summary.notAfter, key)
        authorities = try TrustedAuthorities(file, verifier: .openSSL)
    }

    /// The certificates of a CA file as PEM text, without any key that the file also holds.
    package static func bundle(at path: String) throws(TLSError) -> String {
        try PEMFile(path).entries().map(\.pem).joined()
    }

    package static func create(days: Int) throws(TLSError) -> Issued {
        // Verifiers look issuers up by name, so the CAs of a rotation need distinct names.
        let name = CertificateSummary.generatedCAPrefix + String(UInt32.random(in: 0x1000_0000 ... .max), radix: 16)
        return try issue(
            name, days: days, by: nil,
            extensions: ["basicConstraints=critical,CA:true", "keyUsage=critical,keyCertSign,cRLSign"])
    }

    package func issueNode(hosts: [String], days: Int) throws(TLSError) -> Issued {
        let names = try hosts.map(Self.alternativeName).joined(separator: ",")
        return try issueLeaf(
            CertificateSummary.nodeCommonName, days: days, usages: [.serverAuth, .clientAuth],
            extensions: ["subjectAltName=\(names)"])
    }

    package func issueClient(user: String, days: Int) throws(TLSError) -> Issued {
        guard user != CertificateSummary.nodeCommonName else {
            throw TLSError("the name \(user) is reserved for nodes; choose another user name")
        }
        guard (1...Self.nameBytesMax).contains(user.utf8.count),
            user.utf8.allSatisfy({ $0 > 0x20 && $0 != 0x7F && !"/:".utf8.contains($0) })
        else { throw TLSError("a user name has 1 to \(Self.nameBytesMax) bytes, without spaces, slashes or colons") }
        return try issueLeaf(user, days: days, usages: [.clientAuth], extensions: [])
    }

    /// Verifies the result, because an external CA may restrict names and usages.
    private func issueLeaf(
        _ name: String, days: Int, usages: [CertificateUsage], extensions: [String]
    ) throws(TLSError) -> Issued {
        let common = [
            "basicConstraints=critical,CA:false", "keyUsage=critical,digitalSignature",
            "extendedKeyUsage=" + usages.map(\.rawValue).joined(separator: ","),
        ]
        let issued = try Self.issue(name, days: days, by: self, extensions: common + extensions)
        for usage in usages {
            if let problem = authorities.problem(withPEM: issued.certificate, for: usage) {
                throw TLSError("nodes would refuse the new certificate: it \(problem)")
            }
        }
        return issued
    }

    private static func issue(
        _ name: String, days: Int, by issuer: CertificateAuthority?, extensions: [String]
    ) throws(TLSError) -> Issued {
        guard let key = flotilla_key_create() else { throw TLSError("libcrypto can't generate a P-256 key") }
        defer { free(key) }
        let now = CertificateSummary.now
        var reason: UnsafePointer<CChar>?
        let certificate = flotilla_certificate_issue(
            name, key, Int64(now - backdating), Int64(min(now + days * 86_400, issuer?.notAfter ?? .max)),
            extensions.joined(separator: "\n"), issuer?.certificatePEM, issuer?.key, &reason)
        guard let certificate else {
            throw TLSError("can't sign the certificate: \(reason.map { String(cString: $0) } ?? "libcrypto failed")")
        }
        defer { free(certificate) }
        return Issued(certificate: String(cString: certificate), key: String(cString: key))
    }

    /// The validation also keeps separators out of the extension's text.
    private static func alternativeName(_ host: String) throws(TLSError) -> String {
        var address = in6_addr()
        if [AF_INET, AF_INET6].contains(where: { inet_pton($0, host, &address) == 1 }) { return "IP:\(host)" }
        guard !host.contains(":"), Address("\(host.trimmingPrefix("*.")):1") != nil else {
            throw TLSError("\(host.debugDescription) is not a host name or IP address; give it without a port")
        }
        return "DNS:\(host)"
    }
}
