extension NodeStatus {
    /// The progress of an incoming Raft snapshot or repair.
    package struct Rebuild: Sendable, Equatable, Encodable {
        package var copiedBytes: UInt64
        /// An estimate.
        package var totalBytes: UInt64
        package var bytesPerSecond: UInt64

        package init(copiedBytes: UInt64, totalBytes: UInt64, bytesPerSecond: UInt64) {
            (self.copiedBytes, self.bytesPerSecond) = (copiedBytes, bytesPerSecond)
            self.totalBytes = max(totalBytes, copiedBytes)
        }
    }

    /// One node's progress with the first copy of a migrating shard.
    package struct CopyStep: Sendable, Equatable {
        /// Only nodes of release 0.3.0 report other steps than `transferring`. The raw value is sent.
        package enum Kind: Int, CaseIterable, Sendable {
            case exporting = 1
            case transferring, loading, verifying
        }

        package var shard: ShardID
        package var epoch: UInt64
        package var kind: Kind
        package var doneBytes: UInt64
        /// An estimate.
        package var totalBytes: UInt64

        package init(shard: ShardID, epoch: UInt64, kind: Kind, doneBytes: UInt64, totalBytes: UInt64) {
            self.shard = shard
            self.epoch = epoch
            self.kind = kind
            self.doneBytes = doneBytes
            self.totalBytes = max(totalBytes, doneBytes)
        }
    }
}
