internal import Engines
internal import Synchronization

/// A `RowCache` that the writer shares with readers. Its table is built and freed outside the lock.
///
/// A reader with a snapshot skips the cache while it is locked. `ReaderPool` would take its sleep for a disk read, and
/// add threads that contend even more.
final class SharedRowCache: @unchecked Sendable {
    /// Readers wait while the cache goes through a batch. For a longer one it is emptied instead.
    private static let operationsMax: Int = 32_768

    private let bytesMax: Int
    /// Not a `Mutex`, which spins for long while its holder is preempted.
    private let monitor: Monitor = Monitor()
    @exclusivity(unchecked) private var cache: RowCache
    private let isBuilding: Atomic<Bool> = Atomic(false)

    init(bytesMax: Int, seed: UInt64) { (self.bytesMax, cache) = (bytesMax, RowCache(bytesMax: bytesMax, seed: seed)) }

    var written: UInt64 { monitor.withLock { cache.written } }

    func find(_ family: FamilyID, _ key: [UInt8], asOf write: UInt64, waits: Bool) -> [UInt8]?? {
        if let result = monitor.withLockIfAvailable({ cache.find(family, key, asOf: write) }) { return result }
        guard waits else { return nil }
        return monitor.withLock { cache.find(family, key, asOf: write) }
    }

    /// The first reader builds the table. Other readers keep nothing meanwhile.
    func keep(_ family: FamilyID, _ key: [UInt8], _ value: [UInt8]?, asOf write: UInt64) {
        let hasTable = monitor.withLockIfAvailable {
            cache.keep(family, key, value, asOf: write)
            return cache.hasTable
        }
        guard hasTable == false, !isBuilding.exchange(true, ordering: .acquiring) else { return }
        defer { isBuilding.store(false, ordering: .releasing) }
        var table = RowCache.Table(bytesMax: bytesMax)
        monitor.withLock {
            if !cache.hasTable { cache.install(&table) }
            cache.keep(family, key, value, asOf: write)
        }
        withExtendedLifetime(table) {}
    }

    func beginWrite(_ batch: WriteBatch, but unread: FamilyID) {
        if batch.count > Self.operationsMax { removeAll() }
        withExtendedLifetime(monitor.withLock { cache.beginWrite(batch, but: unread) }) {}
    }

    func endWrite() { monitor.withLock { cache.endWrite() } }

    func removeAll() { withExtendedLifetime(monitor.withLock { cache.removeTable() }) {} }
}
