#if RocksDB
    /// The tombstones of one family since its last compaction, and whether they justify another.
    struct RocksDBTombstones: Sendable {
        struct KeyRange: Sendable {
            var lower: [UInt8] = []
            /// Inclusive; `nil` is the end of the family.
            var upper: [UInt8]?
        }

        private static let familyBytesMin: UInt64 = 256 << 10
        /// About 15 s.
        private static let settledChecks: Int = 30
        /// Most of a larger family is in the last level, which has no overwritten versions.
        private static let overwrittenBytesMax: UInt64 = 1 << 30
        private static let sampleIntervalMax: UInt64 = 1_024
        /// Sequence numbers, lengths and index entries of a row and its tombstone.
        private static let rowOverheadBytes: Int = 48

        private(set) var deletes: UInt64
        /// An estimate from samples, before compression.
        private(set) var deletedBytes: UInt64
        private var deletesUntilSample: UInt64 = 0
        var debt: ScanDebt = ScanDebt()
        /// Covers the tombstones that scans have skipped.
        var scanned: KeyRange?
        private var deletesAtLastCheck: UInt64 = 0
        private var checksWithoutDeletes: Int = 0

        init(deletes: UInt64, deletedBytes: UInt64) { (self.deletes, self.deletedBytes) = (deletes, deletedBytes) }

        /// If the row should be measured, returns the number of deletes that it stands for.
        mutating func countDelete() -> UInt64? {
            deletes += 1
            defer { deletesUntilSample -= 1 }
            guard deletesUntilSample == 0 else { return nil }
            // A fixed interval could always hit the same kind of row.
            deletesUntilSample = .random(in: 1...min(1 + deletes / 8, Self.sampleIntervalMax))
            return deletesUntilSample
        }

        mutating func noteSample(keyBytes: Int, valueBytes: Int, weight: UInt64) {
            deletedBytes += UInt64(2 * keyBytes + valueBytes + Self.rowOverheadBytes) * weight
        }

        mutating func noteSkipped(_ count: Int, in range: KeyRange) {
            debt.skipped += count
            var union: KeyRange = scanned ?? range
            if compareKeys(range.lower, union.lower) < 0 { union.lower = range.lower }
            if let upper = union.upper, range.upper.map({ compareKeys($0, upper) > 0 }) ?? true {
                union.upper = range.upper
            }
            scanned = union
        }

        /// Whether more than 0.5% of the deletes arrived since the last call. A bulk delete is thus compacted when it ends,
        /// and steady deletes after every 200 calls.
        mutating func checkIsGrowing() -> Bool {
            defer { deletesAtLastCheck = deletes }
            checksWithoutDeletes = deletes == deletesAtLastCheck ? checksWithoutDeletes + 1 : 0
            return deletes - min(deletes, deletesAtLastCheck) > deletes / 200
        }

        /// Forgets the deletes that preceded a successful compaction.
        mutating func subtract(_ compacted: RocksDBTombstones) {
            deletes -= min(deletes, compacted.deletes)
            deletedBytes -= min(deletedBytes, compacted.deletedBytes)
            (deletesAtLastCheck, deletesUntilSample) = (0, 0)
        }

        /// Whether `justifiesFullCompaction` can become true without more deletes.
        var isSettling: Bool { deletes > 0 && checksWithoutDeletes < Self.settledChecks }

        /// The deletes must be a large share of both the rows and the bytes.
        ///
        /// - Parameter liveRows: RocksDB's estimate. It includes overwritten versions, so a much smaller share suffices once
        ///   the deletes have stopped.
        func justifiesFullCompaction(liveRows: UInt64, bytes: UInt64) -> Bool {
            let isStrict = isSettling || bytes > Self.overwrittenBytesMax
            return deletes > liveRows / (isStrict ? 2 : 16) && deletedBytes > bytes / (isStrict ? 4 : 20)
                && bytes >= Self.familyBytesMin
        }
    }
#endif
