internal import Bytes
internal import Engines
internal import Keyspace
internal import RaftLog
internal import Synchronization

/// The bytes of an incoming transfer. The total is the sender's estimate, unless the export was complete at the start.
final class TransferProgress: Sendable {
    private struct State {
        var expected: FamilyStatistics = FamilyStatistics(keys: 0, bytes: 0)
        var isExact: Bool = false
        var startedAt: Milliseconds = 0
        var rows: UInt64 = 0
        var bytes: UInt64 = 0
        var partialBytes: UInt64 = 0
    }

    private let runtime: any Runtime
    private let state: Mutex<State> = Mutex(State())

    init(_ runtime: any Runtime) { self.runtime = runtime }

    func begin(_ offer: ExportOffer) {
        state.withLock { $0 = State(expected: offer.size, isExact: offer.outline == nil, startedAt: runtime.now) }
    }

    func setPartial(_ bytes: Int) { state.withLock { $0.partialBytes = UInt64(bytes) } }

    func add(_ batch: [UInt8]) {
        state.withLock {
            $0.rows += UInt64(ExportBatch.rowCount(batch))
            ($0.bytes, $0.partialBytes) = ($0.bytes + UInt64(ExportBatch.dataBytes(batch)), 0)
        }
    }

    func finish() { state.withLock { ($0.expected.bytes, $0.isExact) = ($0.bytes, true) } }

    var current: NodeStatus.Rebuild {
        let state = state.withLock { $0 }
        let copied = state.bytes + state.partialBytes
        var total = state.expected.bytes
        if !state.isExact {
            // Rows differ in size, so their count is a guide only where compression has made the estimate far too low.
            if state.bytes > total.addingClamped(total / 4) {
                total = UInt64(
                    min(Double(state.bytes) * Double(state.expected.keys) / Double(max(1, state.rows)), 1e18))
            }
            total = max(total, copied + copied / 50)
        }
        return NodeStatus.Rebuild(
            copiedBytes: copied, totalBytes: total,
            bytesPerSecond: copied * 1_000 / max(1, runtime.now - state.startedAt))
    }
}
