internal import FlotillaInspect
internal import FlotillaSystem

/// JSON as the commands print it.
extension JSONText {
    /// An object over several lines.
    static func pretty(_ value: some Encodable) throws -> String {
        try encode(value, isPretty: true)
    }

    /// An object on one line.
    static func line(_ value: some Encodable) throws -> String {
        try encode(value, isPretty: false)
    }

    private static func encode(_ value: some Encodable, isPretty: Bool) throws -> String {
        do { return try jsonText(value, isPretty: isPretty) } catch {
            throw Failure("encoding JSON: \(error)")
        }
    }
}
