internal import Bytes
package import FlotillaDataModel
internal import Keyspace

/// The disk space that a write needs. The accounting decides refusals in apply, so it is part of the log format.
public struct WriteSize: Sendable, Equatable {
    private static let rowOverhead: Int = 32
    private static let transactionOverhead: Int = 128
    /// About 64 of the longest keys then make the largest delete that a full disk admits.
    private static let longKeyFactor: Int = 31

    package private(set) var bytes: Int
    /// The size of its largest row or log entry.
    package private(set) var rowBytes: Int

    package init(bytes: Int = 0, rowBytes: Int = 0) { (self.bytes, self.rowBytes) = (bytes, rowBytes) }

    /// The expansion of a transaction: the rows that it writes beyond its own size.
    ///
    /// - Parameter keepsResult: a session stores the result for retries.
    init(expanding transaction: Transaction, to execution: Execution, keepsResult: Bool) {
        self.init()
        if execution.outcome.isCarriedOut {
            for key in execution.keys where key.isChanged {
                addRow(key: key.key.count, value: key.record?.value.count ?? 0)
                if key.record?.end != key.storedExpiry { addRow(key: key.key.count, value: 0) }
            }
            for row in execution.rows { addRow(key: row.key.count, value: row.value?.count ?? 0) }
        }
        if keepsResult { addRow(key: 0, value: execution.outcome.payloadBytes) }
        bytes = max(0, bytes - transaction.payloadBytes - Self.transactionOverhead)
    }

    /// Adds a transaction to a log entry, and rows of the same size.
    package mutating func addLogged(_ transaction: Transaction) {
        bytes += 2 * transaction.payloadBytes + Self.transactionOverhead
        rowBytes = max(rowBytes, Self.transactionOverhead) + transaction.payloadBytes
    }

    /// Deleting a long key rewrites many pages in LMDB. Only the leader's admission counts them.
    package mutating func addLongKeys(deletedBy transaction: Transaction) {
        guard transaction.payloadBytes > Limits.shortKeyBytesMax else { return }
        var keys = RowMap<Bool>()
        for command in transaction.flattenedCommands where command.traits.intersection([.writes, .addsData]) == .writes
        {
            let cost = RequestBudget.cost(ofKey: command.key)
            if cost > 0, keys.set(command.key, true) == nil { bytes += Self.longKeyFactor * cost }
        }
    }

    package mutating func add(_ other: WriteSize) {
        bytes += other.bytes
        rowBytes = max(rowBytes, other.rowBytes)
    }

    /// An index, or a migration's change log, repeats the key.
    private mutating func addRow(key: Int, value: Int) {
        add(WriteSize(bytes: 2 * key + value + Self.rowOverhead, rowBytes: key + value + 2 * Self.rowOverhead))
    }
}
