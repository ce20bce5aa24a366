internal import Bytes
internal import Keyspace

/// A session as Redis' clients name it: 32 hexadecimal digits, a dash, and when it ends, in Unix milliseconds.
public enum SessionToken {
    /// How long one lasts that a node gives. Groups take at most 25 hours, and their clocks differ.
    public static let lifetime: UInt64 = 24 * 3_600_000

    public static func text(_ token: [UInt8], end: UInt64) -> String { "\(token.hexadecimal)-\(end)" }

    static func read(_ text: [UInt8]) -> (token: [UInt8], end: UInt64)? {
        let parts = text.split(separator: UInt8(ascii: "-"), omittingEmptySubsequences: false)
        guard parts.count == 2, parts[0].count == 2 * SessionStamp.tokenBytes,
            let end = UInt64(String(decoding: parts[1], as: UTF8.self))
        else { return nil }
        let digits = parts[0].compactMap { Character(Unicode.Scalar($0)).hexDigitValue }
        guard digits.count == parts[0].count else { return nil }
        let token = stride(from: 0, to: digits.count, by: 2).map { UInt8(digits[$0] << 4 | digits[$0 + 1]) }
        return (token, end)
    }
}
