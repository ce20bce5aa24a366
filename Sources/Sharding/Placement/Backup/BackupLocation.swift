package import Keyspace

/// An absolute path on the hosts, or `s3://BUCKET/PREFIX`. It never contains credentials.
package struct BackupLocation: Sendable, Hashable, Codable, CustomStringConvertible {
    package static let scheme: String = "s3://"
    private static let bytesMax: Int = 900

    package let description: String

    /// Errors do not repeat the text, which may contain a secret.
    package init(_ text: String) throws(KvError) {
        let isURL = text.hasPrefix(Self.scheme)
        let parts = text.dropFirst(isURL ? Self.scheme.count : 0).split(separator: "/")
        guard isURL || text.hasPrefix("/"), let first = parts.first else {
            throw KvError(.invalidArgument, "give an absolute path on the hosts, or s3://BUCKET/PREFIX")
        }
        guard text.utf8.count <= Self.bytesMax, !parts.contains("."), !parts.contains(".."),
            !text.unicodeScalars.contains(where: { $0.properties.generalCategory == .control })
        else {
            throw KvError(
                .invalidArgument,
                "give a location of at most \(Self.bytesMax) bytes, without \".\", \"..\" or control characters")
        }
        let isBucket = first.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || ".-_".contains($0)) }
        guard !isURL || (isBucket && !text.contains(where: "@?#".contains)) else {
            throw KvError(
                .invalidArgument,
                """
                an S3 URL has only a bucket and a prefix; set AWS_ENDPOINT_URL, AWS_ACCESS_KEY_ID and \
                AWS_SECRET_ACCESS_KEY on each host
                """)
        }
        description = (isURL ? Self.scheme : "/") + parts.joined(separator: "/")
    }

    package init(from decoder: any Decoder) throws { try self.init(String(from: decoder)) }
    package func encode(to encoder: any Encoder) throws { try description.encode(to: encoder) }

    /// `BUCKET/PREFIX`; `nil` for a path.
    package var bucketPath: String? {
        description.hasPrefix(Self.scheme) ? String(description.dropFirst(Self.scheme.count)) : nil
    }

    /// The last component.
    package var name: String { String(description.split(separator: "/").last ?? "") }

    package func parent() throws(KvError) -> BackupLocation { try Self(String(description.dropLast(name.count))) }

    package func appending(_ path: String) throws(KvError) -> BackupLocation { try Self("\(self)/\(path)") }
}
