internal import FlotillaAuth
internal import FlotillaDataModel
internal import FlotillaPipeline
internal import FlotillaRESP
internal import FlotillaTransfer
internal import Keyspace
internal import RaftHost
internal import Synchronization

/// Counts the keys of the standalone databases for `INFO`, which many clients send on every new connection.
///
/// A large database is estimated, and an unavailable one counts as empty.
final class DatabaseSizes: Sendable {
    /// `INFO` must respond while a group is down.
    private static let timeoutNanoseconds: UInt64 = 1_000_000_000
    private static let countedPagesMax: Int = 10
    private static let estimateLifetimeMilliseconds: UInt64 = 1_000
    /// The keys that a database must still have for its estimate to be reused.
    private static let probedKeys: Int = 16

    /// By database number, with the monotonic time at which they expire.
    private let estimates: Mutex<[Int: (keys: UInt64, expiry: UInt64)]> = Mutex([:])

    func measure(_ service: RedisService) async -> [UInt64] {
        guard let map = service.backend.map else { return [] }
        let caller = Caller(.node, origin: .unknown, timeoutNanoseconds: Self.timeoutNanoseconds)
        let now = HostClock.monotonic()
        let recent = estimates.withLock { $0.filter { $0.value.expiry > now } }
        let counts = await RedisDatabase.standalone.concurrentMap { database in
            let scanner = KeyScanner(service, caller, database)
            if let estimate = recent[database.number], await scanner.count(upTo: Self.probedKeys).hasMore {
                return (number: database.number, keys: estimate.keys, isPartial: false)
            }
            let count = await scanner.count(upTo: Self.countedPagesMax * KeyScanner.pageKeys)
            return (number: database.number, keys: count.keys, isPartial: count.hasMore)
        }.sorted { $0.number < $1.number }
        let partial = Set(counts.filter(\.isPartial).map(\.number))
        guard !partial.isEmpty, let own = try? await service.status() else { return counts.map(\.keys) }
        let sizes = RedisDatabase.estimateSizes(
            counted: counts.map(\.keys), partial: partial,
            shardKeys: await service.directory.shardKeys(in: map, own: own))
        let expiry = HostClock.monotonic() + Self.estimateLifetimeMilliseconds
        estimates.withLock { for number in partial { $0[number] = (sizes[number], expiry) } }
        return sizes
    }
}
