/// The limits of keys and values, equal on every engine.
public enum Limits {
    /// 8 KiB, and the prefix of a standalone Redis database.
    public static let keyBytesMax = 8_200
    /// A longer key needs `ClusterFeature.longKeys`.
    package static let shortKeyBytesMax: Int = 480
    /// Above this a put is refused, so that one value can't fill a log, a message or a batch.
    public static let valueBytesMax = 8 << 20
    /// Of one request: a compare-and-set of the largest value with the largest value, and room for what goes with it.
    public static let requestBytesMax = 2 * valueBytesMax + (1 << 20)
    /// Steps of one transaction.
    public static let transactionStepsMax = 32_768
    /// More steps, or more keys in one command, need `ClusterFeature.bulkCommands`.
    package static let smallTransactionStepsMax: Int = 16_384
    /// Keys and values in one transaction, as it is sent.
    public static let transactionPayloadMax = 2 * valueBytesMax + (1 << 19)
    /// What a transaction that writes may answer: it is held until its batch is on the disk.
    public static let transactionAnswersMax = valueBytesMax + (1 << 20)
    /// Bytes of keys and values that one transaction may read and write: it holds up whoever comes after it.
    public static let transactionBytesMax = 4 * valueBytesMax
    /// Keys that one step of a transaction lists or deletes.
    public static let transactionKeysMax = 4_096
    /// Such steps in one transaction.
    public static let transactionListsMax = 16
    /// Milliseconds of a key's end: what others, and their clients, can still calculate with.
    public static let timeMax = UInt64(Int64.max)
    /// What Redis Cluster's specification fixes.
    public static let slotCount = 16384
    public static let shardCountMax = 1024
    /// Of the id under which a controller recognises a request that comes again.
    public static let requestIDBytesMax = 64
    /// Of a cluster's identity; one that is founded has 16.
    public static let clusterIDBytesMax = 64
    /// More groups than shards would have nothing to serve.
    public static let groupsMax = 1024
    /// Nodes of a group that the shard map names.
    public static let groupAddressesMax = 32
    /// Of HOST:PORT: a name of 253 bytes, a colon, a port.
    public static let addressBytesMax = 259
}

/// Why a key or value was refused; the sentence names the thing and the remedy.
public enum KeyspaceError: Error, Equatable, Sendable, CustomStringConvertible {
    case emptyKey
    case keyTooLarge(bytes: Int)
    case valueTooLarge(bytes: Int)

    public var description: String {
        switch self {
        case .emptyKey: "the key is empty; a key has 1 to \(Limits.keyBytesMax) bytes"
        case .keyTooLarge(let bytes): "the key has \(bytes) bytes; a key has 1 to \(Limits.keyBytesMax) bytes"
        case .valueTooLarge(let bytes):
            "the value has \(bytes) bytes; a value has at most \(Limits.valueBytesMax) bytes"
        }
    }
}

extension Limits {
    @inlinable
    public static func check(key: some Collection<UInt8>) throws(KeyspaceError) {
        if key.isEmpty { throw .emptyKey }
        if key.count > keyBytesMax { throw .keyTooLarge(bytes: key.count) }
    }

    @inlinable
    public static func check(value: some Collection<UInt8>) throws(KeyspaceError) {
        if value.count > valueBytesMax { throw .valueTooLarge(bytes: value.count) }
    }
}
