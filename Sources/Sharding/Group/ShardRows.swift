internal import FlotillaDataModel

/// The rows of a shard's family, by the first byte of their key. `KeyRows` has the rows of user keys.
public enum ShardRows {
    /// Token (16 bytes) -> `SessionRow`.
    public static let session: UInt8 = 0x01
    /// End (8 bytes, big-endian), token -> `SessionEndRow`: which sessions end first, and whose they are.
    public static let sessionEnd: UInt8 = 0x02
    /// Token, sequence number (8 bytes, big-endian) -> a result that is too large for the `SessionRow`.
    public static let result: UInt8 = 0x09
    /// The only row of its kind: `HistoryState`.
    public static let historyState: UInt8 = 0x0c
    /// 0 and a watched key, or 1 and a watched prefix -> `Interest`.
    public static let interest: UInt8 = 0x0d
    /// Version (8 bytes, big-endian), sequence (4 bytes, big-endian) -> `HistoryRow`.
    public static let history: UInt8 = 0x0e
}
