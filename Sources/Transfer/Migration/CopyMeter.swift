internal import FlotillaSharding
package import Keyspace
internal import Synchronization

/// The progress of this node's running exports or imports, for its status.
package final class CopyMeter: Sendable {
    /// It may read the disk.
    typealias Reading = @Sendable () -> (done: UInt64, total: UInt64)

    private let running: Mutex<[ShardEpoch: (kind: NodeStatus.CopyStep.Kind, read: Reading)]> = Mutex([:])

    func watch(_ shard: ShardEpoch, _ kind: NodeStatus.CopyStep.Kind, _ read: @escaping Reading) {
        running.withLock { $0[shard] = (kind, read) }
    }

    func end(_ shard: ShardEpoch) { running.withLock { $0[shard] = nil } }

    package var steps: [NodeStatus.CopyStep] {
        running.withLock { $0 }.map { shard, step in
            let (done, total) = step.read()
            return NodeStatus.CopyStep(
                shard: shard.shard, epoch: shard.epoch, kind: step.kind, doneBytes: done, totalBytes: total)
        }
    }
}
