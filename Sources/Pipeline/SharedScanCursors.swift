package import FlotillaRESP
internal import Synchronization

/// The `SCAN` cursors of a node's connections and scripts.
package final class SharedScanCursors: ScanCursorStore {
    private let cursors: Mutex<ScanCursors>

    /// The start time tells this process's cursors from those of others. The factor spreads it over all bits.
    init(startNanoseconds: UInt64) { cursors = Mutex(ScanCursors(seed: startNanoseconds &* 0x9e37_79b9_7f4a_7c15)) }

    package func keep(_ position: ScanCursors.Position) -> UInt64 { cursors.withLock { $0.keep(position) } }
    package func resume(_ cursor: UInt64) -> ScanCursors.Position? { cursors.withLock { $0.resume(cursor) } }
    package func resumeIssued(_ cursor: UInt64) -> ScanCursors.Position? {
        cursors.withLock { $0.resumeIssued(cursor) }
    }
    package func adopt(_ cursor: UInt64, after key: [UInt8]) { cursors.withLock { $0.adopt(cursor, after: key) } }
}
