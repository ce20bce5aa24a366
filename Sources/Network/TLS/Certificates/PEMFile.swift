internal import NIOSSL
internal import SwiftASN1

#if canImport(FoundationEssentials)
    internal import FoundationEssentials
#else
    internal import Foundation
#endif
#if canImport(Glibc)
    internal import Glibc
#else
    internal import Darwin
#endif

/// The content of a PEM file, without byte order marks, indentation, blank lines and carriage returns.
package struct PEMFile: Equatable, Sendable {
    package struct Entry {
        let certificate: NIOSSLCertificate
        let der: [UInt8]
        package let summary: CertificateSummary

        package var pem: String { PEMDocument(type: "CERTIFICATE", derBytes: der).pemString + "\n" }
    }

    private static let bytesMax: Int = 4 << 20

    let path: String
    let text: String

    package init(_ path: String) throws(TLSError) {
        var status: stat = stat()
        guard stat(path, &status) == 0, access(path, R_OK) == 0 else {
            throw TLSError("can't read \(path): \(String(cString: strerror(errno)))")
        }
        // A pipe could not be read again for a reload.
        guard status.st_mode & S_IFMT == S_IFREG, status.st_size <= Self.bytesMax,
            let data: Data = FileManager.default.contents(atPath: path)
        else { throw TLSError("can't read \(path): give a regular file of at most \(Self.bytesMax >> 20) MiB") }
        // PEM is ASCII, so this also decodes UTF-16.
        let ascii: [UInt8] = Array(data).filter { $0 != 0 && $0 < 0x80 }
        var normalized: [UInt8] = []
        for line in ascii.split(whereSeparator: { $0 == 0x0A || $0 == 0x0D }) {
            guard let last: Int = line.lastIndex(where: { $0 > 0x20 }) else { continue }
            normalized += line[...last].drop { $0 <= 0x20 }
            normalized.append(0x0A)
        }
        self.path = path
        // `cat` joins two markers if the first file lacks a final newline.
        text = String(decoding: normalized, as: UTF8.self).replacing("----------", with: "-----\n-----")
    }

    /// Never empty.
    func certificates() throws(TLSError) -> [NIOSSLCertificate] {
        guard !text.isEmpty, let found: [NIOSSLCertificate] = try? NIOSSLCertificate.fromPEMBytes(Array(text.utf8)),
            !found.isEmpty
        else { throw TLSError("\(path) is not a complete PEM certificate file; convert DER with `openssl x509`") }
        return found
    }

    /// Never empty.
    package func entries() throws(TLSError) -> [Entry] {
        try certificates().map { certificate throws(TLSError) in
            guard let der = try? certificate.toDERBytes() else { throw TLSError("\(path) has a malformed certificate") }
            return Entry(certificate: certificate, der: der, summary: CertificateSummary(certificate))
        }
    }

    package func unencryptedKeyText() throws(TLSError) -> String {
        guard !text.contains("BEGIN ENCRYPTED"), !text.contains(",ENCRYPTED") else {
            throw TLSError("the key in \(path) is encrypted; remove its passphrase with `openssl pkey`")
        }
        guard text.contains("PRIVATE KEY-----") else {
            throw TLSError("\(path) contains no PEM private key; give an RSA, ECDSA or Ed25519 key")
        }
        return text
    }

    func privateKey() throws(TLSError) -> NIOSSLPrivateKey {
        let bytes = Array(try unencryptedKeyText().utf8)
        guard let key = try? NIOSSLPrivateKey(bytes: bytes, format: .pem) else {
            throw TLSError(
                """
                the key in \(path) is damaged or of an unsupported type, such as RSA-PSS or Ed448; give a plain RSA, \
                ECDSA or Ed25519 key
                """)
        }
        return key
    }
}
