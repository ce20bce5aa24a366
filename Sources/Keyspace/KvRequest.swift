/// What a client asks of a group, whatever protocol brought it (docs/guides/grpc.md).
public struct KvRequest: Sendable, Equatable {
    public enum Operation: Sendable, Equatable {
        case get(key: [UInt8])
        case scan(KvScan)
        /// - Parameter stamp: `nil`: a retry executes again.
        case write(key: [UInt8], KeyOperation, SessionStamp?)
        /// - Parameter stamp: as a write's.
        case transact(KvTransaction, SessionStamp?)
        /// The client will not use the session again in this shard. The answer is that of a put.
        case closeSession(ShardID, token: [UInt8])
        case listSessions(KvSessionQuestion)
    }

    /// The request types on the wire. `Operation` is released and cannot gain cases.
    package enum Body: Sendable, Equatable {
        case operation(Operation)
        /// A command batch in its log encoding.
        case batch([UInt8], SessionStamp?)
        /// An encoded `HistoryQuery`.
        case history([UInt8])
    }

    /// Chosen by the client, unique among its unanswered requests; the answer carries it.
    public var id: UInt64
    /// The number of the shard map by which the client chose the group; 0: none.
    public var config: UInt64
    /// The cluster that is meant (`ShardMap.mark(ofCluster:)`): whoever listens at the address may be of another one by now.
    /// 0: the client doesn't say.
    public var cluster: UInt64
    package var body: Body
    public var operation: Operation {
        get {
            switch body {
            case .operation(let operation): operation
            case .batch(_, let stamp): .transact(KvTransaction([]), stamp)
            case .history: .transact(KvTransaction([]), nil)
            }
        }
        set { body = .operation(newValue) }
    }
    /// The user whose rights apply to a forwarded request. It counts only if the sender has a node certificate.
    package var onBehalfOf: String?
    /// The `SessionStamp.origin` of a forwarded write. It counts only if the sender is a node.
    package var sessionOrigin: UInt32?
    /// Asks a node that does not serve the key to forward the request instead of returning a redirect.
    public var forward: Bool = false
    /// Lets a follower serve a read, which stays linearizable.
    public var followerRead: Bool = false

    public init(id: UInt64, config: UInt64 = 0, cluster: UInt64 = 0, _ operation: Operation) {
        self.init(id: id, config: config, cluster: cluster, body: .operation(operation))
    }

    package init(id: UInt64, config: UInt64 = 0, cluster: UInt64 = 0, body: Body) {
        (self.id, self.config, self.cluster, self.body) = (id, config, cluster, body)
    }

    /// Bytes of keys and values in it, and something for what goes with them: what queues are bounded by.
    public var payloadBytes: Int {
        if case .batch(let bytes, _) = body { return bytes.count + Self.frameBytes }
        if case .history(let bytes) = body { return bytes.count + Self.frameBytes }
        return switch operation {
        case .get(let key): key.count + Self.frameBytes
        case .closeSession(_, let token): token.count + Self.frameBytes
        case .listSessions: SessionStamp.tokenBytes + Self.frameBytes
        case .scan(let scan): scan.start.count + scan.end.count + 4 * (scan.shards?.count ?? 0) + Self.frameBytes
        case .transact(let transaction, _): transaction.payloadBytes + Self.frameBytes
        case .write(let key, let operation, _):
            switch operation {
            case .put(let value), .append(let value): key.count + value.count + Self.frameBytes
            case .delete: key.count + Self.frameBytes
            case .compareAndSet(let expected, let value):
                key.count + (expected?.count ?? 0) + (value?.count ?? 0) + Self.frameBytes
            }
        }
    }

    private static let frameBytes = 64
}

/// A page of one shard's pairs, in the order of their keys.
public struct KvScan: Sendable, Equatable {
    public var shard: ShardID
    /// The first key, or the first after it.
    public var start: [UInt8]
    /// Exclusive; empty: the end of the shard.
    public var end: [UInt8]
    /// Pairs at most; 0: the server's choice.
    public var limit: Int
    public var keysOnly: Bool
    /// Fill in `KvPair.expiry`. It has no effect with `keysOnly`.
    package var withExpiry: Bool = false
    /// Makes it a `ScanRange` of these shards, of which `shard` is the first. Empty means the whole cluster.
    package var shards: [ShardID]? { didSet { shard = shards?.first ?? shard } }
    /// The page ends with the pair that reaches this size; 0: the server's choice. Only `ScanRange` transmits it.
    package var bytesMax: Int = 0

    package static let pageRowsMax: Int = 1_000
    package static let pageBytesMax: Int = 1 << 20

    package var pageRows: Int { limit == 0 ? Self.pageRowsMax : min(limit, Self.pageRowsMax) }
    package var pageBytes: Int { bytesMax == 0 ? Self.pageBytesMax : min(bytesMax, Self.pageBytesMax) }

    public init(shard: ShardID, start: [UInt8] = [], end: [UInt8] = [], limit: Int = 0, keysOnly: Bool = false) {
        self.shard = shard
        self.start = start
        self.end = end
        self.limit = limit
        self.keysOnly = keysOnly
    }
}

/// A key with its value; a keys-only scan leaves the value empty.
public struct KvPair: Sendable, Equatable {
    public var key: [UInt8]
    public var value: [UInt8]
    /// The key's version in a scan with values, and 0 otherwise.
    public var version: UInt64 = 0
    /// In Unix milliseconds; `UInt64.max` for a key without a TTL, and 0 if it was not requested.
    package var expiry: UInt64 = 0
    /// In a scan, the Redis type name of a collection, whose `value` is empty. `nil` for a string.
    package var type: String?

    public init(key: [UInt8], value: [UInt8]) {
        self.key = key
        self.value = value
    }
}
