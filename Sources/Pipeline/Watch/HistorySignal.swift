internal import FlotillaSharding
package import Keyspace
internal import Synchronization

/// Connects a state machine to its pipeline, which is created later.
package final class HistorySignal: HistoryObserver {
    typealias Handler = @Sendable ([ShardID: UInt64]) -> Void

    private let handler: Mutex<Handler?> = Mutex(nil)

    package init() {}

    func connect(_ new: @escaping Handler) { handler.withLock { $0 = new } }

    package func didRecord(_ versions: [ShardID: UInt64]) { handler.withLock { $0 }?(versions) }
}
