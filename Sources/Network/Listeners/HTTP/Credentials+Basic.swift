package import FlotillaAuth
internal import FoundationEssentials

/// HTTP Basic authentication.
extension Credentials {
    /// The header of a 401 response.
    package static let challenge: (name: String, value: String) = (
        "WWW-Authenticate", #"Basic realm="Flotilla", charset="UTF-8""#
    )

    /// Parses an `Authorization` header.
    package init?(header: String) {
        let parts: [Substring] = header.split(separator: " ", maxSplits: 2)
        guard parts.count == 2, parts[0].lowercased() == "basic", let pair = Data(base64Encoded: String(parts[1])),
            let colon = pair.firstIndex(of: UInt8(ascii: ":"))
        else { return nil }
        self.init(user: pair[..<colon], password: pair[(colon + 1)...])
    }
}
