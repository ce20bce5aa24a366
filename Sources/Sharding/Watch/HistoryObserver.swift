package import Keyspace

/// Learns that a replica has recorded changes. That is only a hint: the write batch may not be stored yet, and a snapshot
/// brings changes without a call.
package protocol HistoryObserver: Sendable {
    /// Receives the latest version of each changed shard, on the writer thread. It must not block.
    func didRecord(_ versions: [ShardID: UInt64])
}
