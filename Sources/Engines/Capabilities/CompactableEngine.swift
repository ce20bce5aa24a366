internal import Synchronization

/// An engine that can rewrite its files to return their unused space to the file system.
public protocol CompactableEngine: StorageEngine {
    /// Whether writes wait until `rewrite` returns. Reads never do.
    var rewriteBlocksWrites: Bool { get }
    /// The tombstones that cursors have skipped, not counting short runs.
    var skippedTombstones: Int { get }

    /// Blocks until it is done. A crash, a cancellation or a lack of space loses nothing.
    func rewrite(_ progress: CompactionProgress) throws(EngineError)
}

extension StorageEngine {
    /// The most thorough compaction that the engine has.
    package func compactFiles(_ progress: CompactionProgress = CompactionProgress()) throws(EngineError) {
        if let engine = self as? any CompactableEngine { try engine.rewrite(progress) } else { try compact() }
    }
}

/// Shared between a running `rewrite` and the threads that watch or cancel it.
public final class CompactionProgress: Sendable {
    private let total: Atomic<UInt64> = Atomic(0)
    private let done: Atomic<UInt64> = Atomic(0)
    private let cancelled: Atomic<Bool> = Atomic(false)

    public init() {}

    /// An estimate from 0 to 99.
    package var percent: Int {
        Int(min(99, done.load(ordering: .relaxed) * 100 / max(1, total.load(ordering: .relaxed))))
    }

    /// Makes `rewrite` throw `closed`.
    package func cancel() { cancelled.store(true, ordering: .relaxed) }

    /// Sets the total amount of work, in any unit.
    public func expect(_ units: UInt64) { total.store(units, ordering: .relaxed) }

    /// Throws `closed` after a cancellation.
    public func advance(by units: UInt64) throws(EngineError) {
        done.add(units, ordering: .relaxed)
        if cancelled.load(ordering: .relaxed) { throw .closed }
    }
}

func requireCompactionSpace(_ bytes: UInt64, in directory: String) throws(EngineError) {
    guard let free = diskFreeBytes(directory), free < bytes else { return }
    throw .noSpace(place: "\(directory): compaction needs \(bytes >> 20) MiB, but \(free >> 20) MiB are free")
}
