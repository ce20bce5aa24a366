internal import NIOCore
internal import SwiftASN1

/// Reads the RFC 5280 extensions that NIOSSL's public API does not expose. A malformed extension counts as absent.
struct CertificateExtensions {
    static let serverAuth: ASN1ObjectIdentifier = [1, 3, 6, 1, 5, 5, 7, 3, 1]
    static let clientAuth: ASN1ObjectIdentifier = [1, 3, 6, 1, 5, 5, 7, 3, 2]
    private static let subjectAltName: ASN1ObjectIdentifier = [2, 5, 29, 17]
    private static let basicConstraints: ASN1ObjectIdentifier = [2, 5, 29, 19]
    private static let extendedKeyUsage: ASN1ObjectIdentifier = [2, 5, 29, 37]
    private static let extensionsTag: ASN1Identifier = ASN1Identifier(tagWithNumber: 3, tagClass: .contextSpecific)
    private static let dnsNameTag: ASN1Identifier = ASN1Identifier(tagWithNumber: 2, tagClass: .contextSpecific)
    private static let ipAddressTag: ASN1Identifier = ASN1Identifier(tagWithNumber: 7, tagClass: .contextSpecific)

    private var values: [ASN1ObjectIdentifier: ArraySlice<UInt8>] = [:]

    init(certificate der: [UInt8]) {
        let signedFields = (try? DER.parse(der))?.children.first?.children ?? []
        for item in signedFields.first(where: { $0.identifier == Self.extensionsTag })?.children.first?.children ?? [] {
            let fields = item.children
            guard let id = try? fields.first.map({ try ASN1ObjectIdentifier(derEncoded: $0) }) else { continue }
            values[id] = try? fields.last.map { try ASN1OctetString(derEncoded: $0).bytes }
        }
    }

    var isCA: Bool { elements(of: Self.basicConstraints).first.flatMap { try? Bool(derEncoded: $0) } ?? false }

    var usages: [ASN1ObjectIdentifier] {
        elements(of: Self.extendedKeyUsage).compactMap { try? ASN1ObjectIdentifier(derEncoded: $0) }
    }

    /// DNS names and IP addresses. Unprintable names are left out, because the list appears in log lines.
    var hosts: [String] {
        elements(of: Self.subjectAltName).compactMap { name -> String? in
            guard case .primitive(let bytes) = name.content else { return nil }
            if name.identifier == Self.ipAddressTag {
                return try? SocketAddress(packedIPAddress: ByteBuffer(bytes: bytes), port: 0).ipAddress
            }
            guard name.identifier == Self.dnsNameTag, bytes.allSatisfy({ $0 > 0x20 && $0 < 0x7F }) else { return nil }
            return String(decoding: bytes, as: UTF8.self)
        }
    }

    private func elements(of id: ASN1ObjectIdentifier) -> [ASN1Node] {
        values[id].flatMap { try? DER.parse($0) }?.children ?? []
    }
}

extension ASN1Node {
    fileprivate var children: [ASN1Node] {
        if case .constructed(let nodes) = content { Array(nodes) } else { [] }
    }
}
