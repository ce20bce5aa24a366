internal import Crypto
internal import FoundationEssentials
internal import Glibc
internal import Keyspace
internal import NIOSSL
internal import SwiftASN1
internal import X509

/// Issues node and client certificates with new P-256 keys.
package struct CertificateAuthority {
    /// PEM text.
    package struct Issued {
        package var certificate: String
        package let key: String
    }

    /// A new certificate is also valid on hosts whose clocks are behind by this many seconds.
    private static let backdating: Double = 3_600
    /// RFC 5280's limit for a common name.
    private static let nameBytesMax: Int = 64

    private let certificate: Certificate
    private let key: Certificate.PrivateKey

    /// Selects the certificate that belongs to the key; the file holds several during a rotation.
    package init(_ files: CertificateFiles.Pair) throws {
        let candidates: [Certificate] = try PEMFile(files.certificate).certificates()
            .compactMap { try? Certificate(derEncoded: $0.toDERBytes()) }
        let keyFile: PEMFile = try PEMFile(files.key)
        _ = try keyFile.privateKey()
        let keys: [Certificate.PrivateKey] = try PEMDocument.parseMultiple(pemString: keyFile.text)
            .compactMap { try? Certificate.PrivateKey(pemDocument: $0) }
        guard let key: Certificate.PrivateKey = keys.first,
            let certificate: Certificate = candidates.first(where: { $0.publicKey == key.publicKey })
        else { throw TLSError("the key in \(files.key) does not match a certificate in \(files.certificate)") }
        guard certificate.notValidAfter > Date() else {
            throw TLSError("the CA in \(files.certificate) has expired; run `flotilla cert create-ca --rotate`")
        }
        (self.certificate, self.key) = (certificate, key)
    }

    /// The certificates of a CA file as PEM text, without any key that the file also holds.
    package static func bundle(at path: String) throws -> String {
        try PEMFile(path).certificates()
            .map { PEMDocument(type: "CERTIFICATE", derBytes: try $0.toDERBytes()).pemString + "\n" }.joined()
    }

    package static func create(days: Int) throws -> Issued {
        // Verifiers look issuers up by name, so the CAs of a rotation need distinct names.
        let name: String = "Flotilla CA " + String(UInt32.random(in: 0x1000_0000 ... .max), radix: 16)
        return try issue(
            name, days: days, by: nil,
            extensions: [
                Certificate.Extension(BasicConstraints.isCertificateAuthority(maxPathLength: nil), critical: true),
                Certificate.Extension(KeyUsage(keyCertSign: true, cRLSign: true), critical: true),
            ])
    }

    package func certificatePEM() throws -> String { try certificate.serializeAsPEM().pemString + "\n" }

    package func issueNode(hosts: [String], days: Int) throws -> Issued {
        let names: SubjectAlternativeNames = SubjectAlternativeNames(try hosts.map(Self.alternativeName))
        return try Self.issue(
            CertificateSummary.nodeCommonName, days: days, by: self,
            extensions: leafExtensions([.serverAuth, .clientAuth]) + [Certificate.Extension(names, critical: false)])
    }

    package func issueClient(user: String, days: Int) throws -> Issued {
        guard user != CertificateSummary.nodeCommonName else {
            throw TLSError("the name \(user) is reserved for nodes; choose another user name")
        }
        guard (1...Self.nameBytesMax).contains(user.utf8.count),
            user.utf8.allSatisfy({ $0 > 0x20 && $0 != 0x7F && !"/:".utf8.contains($0) })
        else { throw TLSError("a user name has 1 to \(Self.nameBytesMax) bytes, without spaces, slashes or colons") }
        return try Self.issue(user, days: days, by: self, extensions: leafExtensions([.clientAuth]))
    }

    private func leafExtensions(_ usages: [ExtendedKeyUsage.Usage]) throws -> [Certificate.Extension] {
        var extensions: [Certificate.Extension] = try [
            Certificate.Extension(BasicConstraints.notCertificateAuthority, critical: true),
            Certificate.Extension(KeyUsage(digitalSignature: true), critical: true),
            Certificate.Extension(ExtendedKeyUsage(usages), critical: false),
        ]
        if let id: ArraySlice<UInt8> = try certificate.extensions.subjectKeyIdentifier?.keyIdentifier {
            extensions.append(try Certificate.Extension(AuthorityKeyIdentifier(keyIdentifier: id), critical: false))
        }
        return extensions
    }

    private static func issue(
        _ name: String, days: Int, by issuer: CertificateAuthority?, extensions: [Certificate.Extension]
    ) throws -> Issued {
        let key: Certificate.PrivateKey = Certificate.PrivateKey(P256.Signing.PrivateKey())
        let subject: DistinguishedName = try DistinguishedName { CommonName(name) }
        let id: Certificate.Extension = try .init(SubjectKeyIdentifier(hash: key.publicKey), critical: false)
        let end: Date = Date().addingTimeInterval(Double(days) * 86_400)
        let certificate: Certificate = try Certificate(
            version: .v3, serialNumber: Certificate.SerialNumber(), publicKey: key.publicKey,
            notValidBefore: Date().addingTimeInterval(-backdating),
            notValidAfter: min(end, issuer?.certificate.notValidAfter ?? end),
            issuer: issuer?.certificate.subject ?? subject, subject: subject,
            extensions: Certificate.Extensions(extensions + [id]), issuerPrivateKey: issuer?.key ?? key)
        return Issued(
            certificate: try certificate.serializeAsPEM().pemString + "\n",
            key: try key.serializeAsPEM().pemString + "\n")
    }

    private static func alternativeName(_ host: String) throws -> GeneralName {
        for (family, length) in [(AF_INET, 4), (AF_INET6, 16)] {
            var bytes: [UInt8] = Array(repeating: 0, count: length)
            if inet_pton(family, host, &bytes) == 1 { return .ipAddress(ASN1OctetString(contentBytes: bytes[...])) }
        }
        guard !host.contains(":"), Address("\(host.trimmingPrefix("*.")):1") != nil else {
            throw TLSError("\(host.debugDescription) is not a host name or IP address; give it without a port")
        }
        return .dnsName(host)
    }
}
