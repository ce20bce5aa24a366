internal import FlotillaDataModel
package import FlotillaListeners

/// The parameters of `GET /api/keys/scan`, and the range of keys that one request examines.
package struct KeyQuery: Sendable {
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

        let first = try request.bytes("after").map { $0 + [0] } ?? []
        let range = ScanRange(start: first, prefix: try request.bytes("prefix") ?? []).narrowed(to: glob)
        (start, end) = (range.start, range.end)
        if pattern.isEmpty {
            window = type == nil ? limit : Self.readsMax
        } else {
            window = range.isEmpty ? 0 : min(Self.matchesMax, Self.matchingBudget / pattern.count)
        }
    }

    var isSelective: Bool { glob != nil || type != nil }

    func matches(_ key: [UInt8]) -> Bool { glob?.matches(key) ?? true }
}
