package import FlotillaDataModel
package import Keyspace

/// Divides independent transactions into command batches. It refers to them by their positions.
package struct BatchPlan {
    /// The results of so many commands fit into a session's row, so a retry gets them on every cluster version.
    package static let commandsMax: Int = 256
    package static let bytesMax: Int = CommandBatch.payloadBytesMax / 4

    package private(set) var batchesByGroup: [[[Int]]] = []
    /// The transactions that need a request of their own.
    package private(set) var singles: [Int] = []

    /// - Parameter shardCount: `nil` without a shard map.
    package init(_ transactions: [Transaction], shardCount: Int?, owner: (ShardID) -> GroupID?) {
        var byShard: [ShardID: [Int]] = [:]
        for (index, transaction) in transactions.enumerated() {
            if let shardCount, Self.fitsBatch(transaction) {
                byShard[Slot.shard(ofSlot: transaction.slot, shardCount: shardCount), default: []].append(index)
            } else {
                singles.append(index)
            }
        }
        // A server cuts a batch at a shard that has moved or has its own clock, so a shard's keys stay together.
        var byGroup: [GroupID?: [Int]] = [:]
        for (shard, indices) in byShard { byGroup[owner(shard), default: []] += indices }
        batchesByGroup = byGroup.values.map { Self.batches(of: $0, in: transactions) }
    }

    /// A cluster that does not allow long keys yet refuses a single request at once, but asks to retry a batch.
    private static func fitsBatch(_ transaction: Transaction) -> Bool {
        transaction.isBatchable && !transaction.isRead && transaction.payloadBytes <= bytesMax
            && transaction.key.count <= Limits.shortKeyBytesMax
    }

    private static func batches(of indices: [Int], in transactions: [Transaction]) -> [[Int]] {
        var batches: [[Int]] = []
        var (commands, bytes) = (0, 0)
        for index in indices {
            let transaction = transactions[index]
            (commands, bytes) = (commands + transaction.commands.count, bytes + transaction.payloadBytes)
            if batches.isEmpty || commands > commandsMax || bytes > bytesMax {
                batches.append([])
                (commands, bytes) = (transaction.commands.count, transaction.payloadBytes)
            }
            batches[batches.count - 1].append(index)
        }
        return batches
    }
}
