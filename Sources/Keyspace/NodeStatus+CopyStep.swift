extension NodeStatus {
    /// One node's progress with the first copy of a migrating shard.
    package struct CopyStep: Sendable, Equatable {
        /// In order. The source exports, and each target replica does the rest. The raw value is sent.
        package enum Kind: Int, CaseIterable, Sendable {
            case exporting = 1
            case transferring, loading, verifying
        }

        package var shard: ShardID
        package var epoch: UInt64
        package var kind: Kind
        package var doneBytes: UInt64
        /// An estimate while exporting.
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
