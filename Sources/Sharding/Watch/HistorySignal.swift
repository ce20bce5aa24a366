package import Keyspace
internal import Synchronization

/// Tells a node that its replica has recorded changes. It is only a hint: the write batch may not be stored yet, and
/// a snapshot brings changes without a signal.
package final class HistorySignal: Sendable {
    /// Receives the latest version of each changed shard, on the writer thread. It must not block.
    package typealias Handler = @Sendable ([ShardID: UInt64]) -> Void

    private let handler: Mutex<Handler?> = Mutex(nil)

    package init() {}

    package func connect(_ new: @escaping Handler) { handler.withLock { $0 = new } }

    func send(_ versions: [ShardID: UInt64]) { handler.withLock { $0 }?(versions) }
}
