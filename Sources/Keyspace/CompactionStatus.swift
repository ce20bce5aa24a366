/// A node's running or most recent `flotilla group compact`.
package struct CompactionStatus: Sendable {
    /// Random for each compaction; 0 if there has been none since the node started.
    package var id: UInt64 = 0
    package var isRunning: Bool = false
    package var percent: UInt32 = 0
    package var bytesBefore: UInt64 = 0
    package var bytesAfter: UInt64 = 0
    /// Empty unless it failed.
    package var error: String = ""
    /// Whether the node's engine accepts no writes while it compacts.
    package var blocksWrites: Bool = false

    package init() {}
}
