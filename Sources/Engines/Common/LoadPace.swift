internal import FlotillaSystem
internal import Synchronization

/// How fast a family is loaded into an engine that has one writer.
///
/// Alone it goes on without a pause. While batches are written, slices are short and rests follow them. Taking turns isn't enough:
/// a batch takes a tenth of a slice's time, and each one would wait for a whole slice.
final class LoadPace: Sendable {
    private static let sliceBytesAlone = 2 << 20
    static let sliceBytesShared = 512 << 10
    /// So long after a batch another one is expected.
    private static let quietMin: Duration = .milliseconds(100)

    private let writtenAt = Mutex<ContinuousClock.Instant?>(nil)
    let rest: Mutex<SliceRest> = Mutex(.long)

    /// A batch that somebody waits for.
    func noteWrite() { writtenAt.withLock { $0 = .now } }

    var isShared: Bool { writtenAt.withLock { $0.map { .now < $0 + Self.quietMin } } ?? false }

    /// The size of the next slice.
    var sliceBytes: Int { isShared ? Self.sliceBytesShared : Self.sliceBytesAlone }

    /// Does a slice, and rests. The caller holds no lock.
    func slice(_ body: () throws(EngineError) -> Void) throws(EngineError) {
        let start = ContinuousClock.now
        try body()
        if isShared { rest.withLock { $0 }.take(after: .now - start, isCrowded: Crowding.isFelt) }
    }

    /// Whether an export that starts now syncs its next piece, given its size so far. See `passingBytesMax`.
    func exportSyncRule() -> (UInt64) -> Bool {
        // The log entry that has started the export is no sign of clients.
        let before = writtenAt.withLock { $0 }
        return { [self] bytes in
            bytes <= pacedBytesMax && (bytes > passingBytesMax || isShared && writtenAt.withLock { $0 } != before)
        }
    }
}

/// An engine whose loads take turns with its only writer.
public protocol SlicedLoadingEngine {
    /// Also applies to running loads.
    func setLoadRest(_ rest: SliceRest)
}
