internal import FlotillaAuth
package import FlotillaDataModel
package import FlotillaSharding
package import Keyspace

/// A decoded request on its way through the pipeline. One stage owns it at a time, so it needs no lock.
package final class Request: @unchecked Sendable {
    package enum Operation: Sendable {
        case execute(CommandBatch)
        case scan(KvScan)
        case listSessions(KvSessionQuestion)
        case closeSession(ShardID, token: [UInt8])
        /// Deletes a page of a shard's keys. The response is a page with the last deleted key, or an empty one at the end.
        case clear(ShardID, after: [UInt8])
        /// Between nodes. The response is a value with the encoded pages.
        case history(HistoryQuery)
    }

    enum Routing: Sendable {
        /// Serve it here, or return a redirect.
        case direct
        /// Serve it here if possible, and forward it otherwise.
        case localFirst
        case remote
    }

    let id: UInt64
    let caller: Caller
    let sink: any ResponseSink
    /// It needs no log entry.
    let isRead: Bool
    /// The transaction of a batch that has only one. Stages use it to avoid copying `operation`.
    package let single: Transaction?
    @exclusivity(unchecked) package var operation: Operation
    /// Without a session, a retry executes again.
    @exclusivity(unchecked) var session: SessionStamp?
    @exclusivity(unchecked) var routing: Routing
    /// The shard that routes the request, once the shard count is known.
    @exclusivity(unchecked) package var shard: ShardID?
    /// The arrival time, in `PipelineHost.nanoseconds`.
    @exclusivity(unchecked) package var start: UInt64 = 0
    /// For how long it may have waited before `start`, during a pause.
    @exclusivity(unchecked) var heldNanoseconds: UInt64 = 0
    /// Serve it even if the caller has too many unread responses.
    @exclusivity(unchecked) var ignoresBackpressure: Bool = false
    /// A read that this node may serve as a follower. `locate` clears it where that does not apply.
    @exclusivity(unchecked) var isFollowerRead: Bool = false
    /// A read may wait once for log time to reach an expiry.
    @exclusivity(unchecked) var mayWait: Bool = true
    /// The original caller of a request that another node forwarded.
    @exclusivity(unchecked) var onBehalfOf: String?
    /// It has the form of a forwarded request. Imports and restores of collections use that form too.
    @exclusivity(unchecked) var isForwarded: Bool = false
    /// Its client has a session but no shard map, and needs the shard to close that session.
    @exclusivity(unchecked) var reportsShard: Bool = false
    /// A Redis client's pop. It needs a session in cluster mode too, so the owner's leader forwards it to itself.
    @exclusivity(unchecked) var isClientPop: Bool = false
    /// It is its Redis connection's only request in flight, and its client never sees a key version.
    @exclusivity(unchecked) var mayMerge: Bool = false
    /// When its Redis connection got the previous result, in the units of `start`.
    @exclusivity(unchecked) var previousResultAt: UInt64?
    /// How `OpenWork` counts it until its response.
    @exclusivity(unchecked) var kind: OpenWork.Kind = .request
    /// Its share of the `SpaceLedger`, until its result.
    @exclusivity(unchecked) var reservedBytes: Int = 0
    /// It may wait for the next disk measurement, because no later write of its client can overtake it.
    @exclusivity(unchecked) var waitsForSpace: Bool = false
    /// It has entered `RequestPipeline.largeResults`, and leaves once it is applied.
    @exclusivity(unchecked) var holdsResultPlace: Bool = false
    /// If set, a history poll reads only these shards.
    @exclusivity(unchecked) var changedCursors: [HistoryQuery.Cursor]?
    /// Restores the tokens in a list of sessions.
    @exclusivity(unchecked) var sessionMask: SessionMask?

    @inline(__always)
    init(_ operation: Operation, session: SessionStamp? = nil, forwards: Bool, id: UInt64, sink: any ResponseSink) {
        self.operation = operation
        self.session = session
        self.id = id
        self.sink = sink
        caller = sink.caller(of: id)
        routing = forwards ? .localFirst : .direct
        switch operation {
        case .execute(let batch): (isRead, single) = (batch.isRead, batch.count == 1 ? batch.first : nil)
        case .scan, .listSessions, .history: (isRead, single) = (true, nil)
        case .closeSession, .clear: (isRead, single) = (false, nil)
        }
        self.session?.origin = caller.origin.rawValue
    }

    var batch: CommandBatch? { if case .execute(let batch) = operation { batch } else { nil } }

    /// The `shards` of a `ScanRange`.
    var shardList: [ShardID]? { if case .scan(let scan) = operation { scan.shards } else { nil } }

    /// Returns the first transaction's refusal. If a later one is refused, the batch is cut before it.
    @inline(__always)
    func checkTransactions(_ refusal: (Transaction) -> KvError?) -> KvError? {
        if let single { return refusal(single) }
        guard case .execute(let batch) = operation else { return nil }
        if let error = refusal(batch.first) { return error }
        if let index = batch.rest.firstIndex(where: { refusal($0) != nil }) { truncate(to: index + 1) }
        return nil
    }

    func truncate(to count: Int) {
        guard var batch, count < batch.count else { return }
        batch.truncate(to: count)
        operation = .execute(batch)
    }

    /// The reason not to produce a possibly large result now.
    var backpressure: KvError? {
        caller.isGone ? .dropped : !ignoresBackpressure && sink.isFull(for: id) ? .unreadResponses : nil
    }
}
