/// What came of a request.
public struct KvResponse: Sendable, Equatable {
    public enum Result: Sendable, Equatable {
        /// `nil`: the key is absent.
        case value([UInt8]?)
        case page(pairs: [KvPair], more: Bool)
        /// - Parameter logTime: the shard's time, which the ends are of.
        case sessions([KvSession], more: Bool, logTime: UInt64)
        case written(KeyReply)
        case transacted(KvOutcome)
        case failed(KvError)
    }

    /// The request's.
    public var id: UInt64
    public var result: Result
    /// The key's version after a get or a put. It is 0 otherwise, and for a put before cluster version 5.
    public var version: UInt64 = 0
    /// The shard that keeps a write's session. It is set for a client that does not route, and so cannot know it.
    package var shard: ShardID?

    public init(id: UInt64, _ result: Result) {
        self.id = id
        self.result = result
    }

    package init(id: UInt64 = 0, _ result: Result, version: UInt64) {
        (self.id, self.result, self.version) = (id, result, version)
    }

    public init(id: UInt64, _ error: KvError) { self.init(id: id, .failed(error)) }

    /// As `KvRequest.payloadBytes`.
    public var payloadBytes: Int {
        switch result {
        case .value(let value): (value?.count ?? 0) + Self.frameBytes
        case .page(let pairs, _): pairs.reduce(Self.frameBytes) { $0 + $1.key.count + $1.value.count + 8 }
        case .sessions(let sessions, _, _): sessions.count * Self.frameBytes
        case .written: Self.frameBytes
        case .transacted(let outcome): outcome.answers.reduce(Self.frameBytes) { $0 + $1.payloadBytes }
        case .failed(let error): error.message.utf8.count + Self.frameBytes
        }
    }

    private static let frameBytes = 32
}
