internal import Engines

/// A `RowCache` that the writer shares with readers.
///
/// A reader with a snapshot skips the cache while it is locked. `ReaderPool` would take its sleep for a disk read, and
/// add threads that contend even more.
final class SharedRowCache: @unchecked Sendable {
    /// Not a `Mutex`, which spins for long while its holder is preempted.
    private let monitor: Monitor = Monitor()
    @exclusivity(unchecked) private var cache: RowCache

    init(bytesMax: Int, seed: UInt64) { cache = RowCache(bytesMax: bytesMax, seed: seed) }

    var written: UInt64 { monitor.withLock { cache.written } }

    func find(_ family: FamilyID, _ key: [UInt8], asOf write: UInt64, waits: Bool) -> [UInt8]?? {
        if let result = monitor.withLockIfAvailable({ cache.find(family, key, asOf: write) }) { return result }
        guard waits else { return nil }
        return monitor.withLock { cache.find(family, key, asOf: write) }
    }

    func keep(_ family: FamilyID, _ key: [UInt8], _ value: [UInt8]?, asOf write: UInt64) {
        monitor.withLockIfAvailable { cache.keep(family, key, value, asOf: write) }
    }

    func beginWrite(_ batch: WriteBatch, but unread: FamilyID) {
        monitor.withLock { cache.beginWrite(batch, but: unread) }
    }

    func endWrite() { monitor.withLock { cache.endWrite() } }

    func removeAll() { monitor.withLock { cache.removeAll() } }
}
