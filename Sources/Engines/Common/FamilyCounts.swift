internal import Synchronization

/// Counts a family's rows by scanning it. The count of a large family is reused for 100 times the scan's duration.
enum FamilyCounts {
    private struct Count {
        weak var engine: (any StorageEngine)?
        let family: FamilyID
        let statistics: FamilyStatistics
        let expiry: ContinuousClock.Instant
    }

    private static let (smallRowsMax, smallBytesMax): (UInt64, UInt64) = (1_000, 1 << 20)
    private static let counts: Mutex<[Count]> = Mutex([])

    static func count(_ family: FamilyID, of engine: any StorageEngine) throws(EngineError) -> FamilyStatistics {
        let (start, view) = (ContinuousClock.now, try engine.snapshot())
        defer { view.close() }
        let known = counts.withLock { counts in
            counts.removeAll { $0.expiry < start }
            return counts.last { $0.family == family && $0.engine === engine }?.statistics
        }
        var (found, isSmall) = (FamilyStatistics(keys: 0, bytes: 0), true)
        try view.scan(family) { key, value in
            found.keys += 1
            found.bytes += UInt64(key.count + value.count)
            isSmall = found.keys <= smallRowsMax && found.bytes <= smallBytesMax
            return isSmall || known == nil
        }
        if isSmall { return found }
        if let known { return known }
        let count = Count(
            engine: engine, family: family, statistics: found, expiry: start + start.duration(to: .now) * 100)
        counts.withLock { $0.append(count) }
        return found
    }
}
