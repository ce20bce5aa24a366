internal import Bytes
internal import FlotillaDashboardModel
internal import FlotillaDataModel
package import FlotillaHTTPService

/// The parameters of `GET /api/keys/scan`, and the range of keys that one request examines.
package struct KeyFilter: Sendable {
    /// Each key that matches the pattern is read, to learn its type and value.
    static let readsMax: Int = 1_000
    private static let matchesMax: Int = 10_000
    /// Bounds the pattern's length times the number of keys, because a long pattern is slow to match.
    private static let matchingBudget: Int = 200_000

    package let start: [UInt8]
    package let end: [UInt8]
    /// The most keys to examine; 0 if no key can match.
    package let window: Int
    let limit: Int
    let type: ValueType?
    private let glob: Glob?

    package init(_ request: HTTPQuestion) throws {
        limit = try request.number("limit", 1...Self.readsMax, default: 100)
        let name = request.parameter("type") ?? ""
        type = ValueType(name: name)
        guard type != nil || name.isEmpty else {
            let names = ValueType.allCases.map(\.name).joined(separator: ", ")
            throw APIError(.badRequest, "type=\(name): give one of \(names)")
        }
        let pattern = try request.bytes("pattern") ?? []
        guard pattern.count <= Glob.bytesMax else {
            throw APIError(.badRequest, "the pattern has \(pattern.count) bytes; give at most \(Glob.bytesMax)")
        }
        glob = pattern.isEmpty ? nil : Glob(pattern)

        let (given, literal) = (try request.bytes("prefix") ?? [], glob?.prefix ?? [])
        let prefix = literal.starts(with: given) ? literal : given
        start = try request.bytes("after").flatMap { $0.lexicographicallyPrecedes(prefix) ? nil : $0 + [0] } ?? prefix
        end = successor(ofPrefix: prefix) ?? []
        if pattern.isEmpty {
            window = type == nil ? limit : Self.readsMax
        } else {
            window = prefix.starts(with: literal) ? min(Self.matchesMax, Self.matchingBudget / pattern.count) : 0
        }
    }

    var isSelective: Bool { glob != nil || type != nil }

    func matches(_ key: [UInt8]) -> Bool { glob?.matches(key) ?? true }
}
