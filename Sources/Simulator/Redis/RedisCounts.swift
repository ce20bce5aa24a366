/// The paths that the Redis clients of a run have reached.
package struct RedisCounts: Sendable, Codable {
    package enum Event: String, CaseIterable {
        case replies, refusals, batches, scripts
        case unknown = "unknown outcomes"
        case forwarded = "forwarded requests"
        case retries = "deduplicated retries"
        case cutBatches = "cut batches"
        case scans = "cluster scans"
        case conflicts = "script conflicts"
        case timedScripts = "scripts retried past an expiry"
        case largeReplies = "large replies"
        case wakeups = "served after blocking"
        case gatewayReplies = "replies of gateways"
        case gatewayWakeups = "served after blocking on a gateway"
        case wakeBatches = "batches of woken clients"
        case mergedBatches = "batches of several connections"
        case heldBatches = "waits for prompt clients"
        case guardedTransactions = "transactions after WATCH"
        case abortedTransactions = "transactions aborted by WATCH"
        case scriptBatches = "script batches"
        case largeRanks = "counts of large sorted sets"
        case largeRemovals = "removals of large ranges"
        case partialFlushes = "partial flushes of long keys"
        case partialPrefixDeletes = "partial prefix deletes of long keys"
        case partialExpiries = "partial expiries of long keys"
        case partialTrims = "partial TTL trims of long keys"
        case refusedDeletes = "deletes too large for the disk"
        case keyspaceReads = "keyspace reads in apply"
        case tooNew = "commands newer than the cluster"
        case overAllowance = "writes over their allowance"
        case closes = "closed connections"
        case abandonedWrites = "writes abandoned on a paused gateway"
        case longPauses = "gateway pauses past the deadline"
        case pausesWithHeldBatch = "gateway pauses with a held batch"
        case stops = "graceful stops"
        case requeued = "requeued elements"
        case watchEvents = "watch events"
        case overwrittenEvents = "overwritten events"
        case expireEvents = "expire events"
        case listedKeys = "keys listed by watches"
        case resumedWatches = "resumed watches"
        case expiredWatches = "expired watches"
        case locks = "acquired locks"
        case outvoted = "outvoted script rounds"
        /// The client's node died before the reply, or an outage outlasted its session.
        case lost = "elements lost with their node or session"
    }

    private var counts: [String: Int] = [:]

    package subscript(event: Event) -> Int {
        get { counts[event.rawValue] ?? 0 }
        set { counts[event.rawValue] = newValue }
    }

    mutating func add(_ other: RedisCounts) { counts.merge(other.counts, uniquingKeysWith: +) }

    var summary: String {
        Event.allCases.filter { self[$0] > 0 }.map { ", \(self[$0]) \($0.rawValue)" }.joined()
    }
}
