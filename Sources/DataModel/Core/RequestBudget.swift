internal import Keyspace

/// The work, memory and written bytes of one transaction, including its scripts. It is checked while commands run.
///
/// The accounting decides refusals in apply, so changing a charge or a limit needs a cluster version.
public final class RequestBudget {
    /// Throws to stop a request that is abandoned or out of time. Apply has none, because it must be deterministic.
    public typealias Interruption = () throws -> Void

    /// A `CommandBatch` is cut once its transactions and their results have cost this many bytes.
    public static let batchCostMax: Int = 2 << 20
    /// The work between two calls of the `Interruption`, in bytes.
    package static let interruptionInterval: Int = 256 << 10
    /// The cost of the keys that one entry expires, flushes or deletes by range. Deleting a long key rewrites many
    /// pages in LMDB, and they must fit on a full disk.
    package static let deletedKeyCostMax: Int = 512 << 10
    static let rowOverhead: Int = 32
    /// Writes delay the whole group, while a read occupies only one reader thread.
    private static let loggedWorkMax: Int = 256 << 20
    private static let loggedWorkMaxBeforeBulk: Int = 128 << 20
    private static let readWorkMax: Int = 1 << 30
    private static let memoryMax: Int = 2 * Limits.transactionBytesMax

    private let workMax: Int
    private let isLogged: Bool
    let allowsBulk: Bool
    private let chargesMerges: Bool
    let maintainsCollections: Bool
    let allowsRenewals: Bool
    let aggregatesLikeRedis: Bool
    @exclusivity(unchecked) private var isMaintaining: Bool = false
    private let interruption: Interruption?
    @exclusivity(unchecked) private var interruptedAt: Int = 0
    /// Bytes of records that were loaded or written. They stay in memory.
    var recordBytes: Int = 0
    /// Bytes of elements that were scanned or written.
    @exclusivity(unchecked) var work: Int = 0
    /// Bytes of elements that were loaded or written.
    @exclusivity(unchecked) private var memory: Int = 0
    /// Bytes of stored elements that scans have merged with the transaction's writes, which may hide them.
    @exclusivity(unchecked) private var merged: Int = 0
    /// Bytes that `maintaining` has read or written.
    private var maintenance: Int = 0

    init(isLogged: Bool, rules: ClusterVersion = .newest, interruption: Interruption? = nil) {
        chargesMerges = rules.supports(.requestBudgets)
        maintainsCollections = rules.supports(.collectionMaintenance)
        allowsRenewals = rules.supports(.renewals)
        aggregatesLikeRedis = rules.supports(.scoreAggregation)
        (self.isLogged, allowsBulk) = (isLogged, rules.supports(.bulkCommands))
        workMax = !isLogged ? Self.readWorkMax : allowsBulk ? Self.loggedWorkMax : Self.loggedWorkMaxBeforeBulk
        self.interruption = interruption
    }

    /// Counts of keys bound the size of short keys, so only the rest of a long key is charged.
    package static func cost(ofKey key: some Collection<UInt8>) -> Int { max(0, key.count - Limits.shortKeyBytesMax) }

    var cost: Int { recordBytes + work + merged + maintenance }
    var isExceeded: Bool { work > workMax || merged > Self.readWorkMax || memory > Self.memoryMax }

    /// Runs work that is proportional to earlier charges. It adds to the cost, but it never causes a refusal.
    func maintaining(_ body: () throws -> Void) rethrows {
        let before = work
        isMaintaining = true
        defer { (isMaintaining, maintenance, work) = (false, maintenance + work - before, before) }
        try body()
    }

    func charge(work bytes: Int) throws {
        work += bytes + Self.rowOverhead
        try checkScan(work, limit: workMax)
    }

    /// Deleting a range reads it twice, so this charge does not count against the smaller limit of a write.
    func charge(merged bytes: Int) throws {
        guard chargesMerges, !isMaintaining else { return }
        merged += bytes
        try checkScan(merged, limit: Self.readWorkMax)
    }

    private func checkScan(_ bytes: Int, limit: Int) throws {
        guard !isMaintaining else { return }
        guard bytes <= limit else {
            throw CommandRefusal(
                overBudget: "the command would scan more than the limit of \(limit) bytes")
        }
        guard work + merged - interruptedAt >= Self.interruptionInterval else { return }
        interruptedAt = work + merged
        try interruption?()
    }

    func charge(memory bytes: Int) throws {
        guard !isMaintaining else { return }
        memory += bytes + 2 * Self.rowOverhead
        guard memory > Self.memoryMax else { return }
        throw CommandRefusal(
            overBudget: "the command would load or write more than the limit of \(Self.memoryMax) bytes")
    }

    /// Reverses `charge(memory:)` for a loaded element that a write will share.
    func release(memory bytes: Int) { if allowsBulk, !isMaintaining { memory -= bytes + 2 * Self.rowOverhead } }

    /// A deleted value leaves memory, so reading it counts as work instead.
    func release(deletedValue bytes: Int) throws {
        guard allowsBulk else { return }
        recordBytes -= min(recordBytes, bytes)
        try charge(work: bytes)
    }

    func checkRecords(resultBytes: Int = 0) throws {
        guard recordBytes + resultBytes <= Limits.transactionBytesMax,
            !isLogged || resultBytes <= Limits.transactionAnswersMax
        else { throw isLogged ? CommandRefusal.tooLarge : .replyTooLarge }
    }
}
