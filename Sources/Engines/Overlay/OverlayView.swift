#if LMDB || SQLite
    /// The rows of an `Overlay` at one moment. A snapshot reads them before the file.
    package struct OverlayView: Sendable {
        static var empty: OverlayView { OverlayView(fresh: [:], journaled: [:], compactor: nil) }

        let fresh: [FamilyID: RowOverlay]
        let journaled: [FamilyID: RowOverlay]
        let compactor: OverlayCompactor?

        package func find(_ family: FamilyID, _ key: [UInt8]) -> RowOverlay.Found {
            if !fresh.isEmpty, let found = fresh[family]?.find(key), found != .absent { return found }
            return journaled.isEmpty ? .absent : journaled[family]?.find(key) ?? .absent
        }

        func layers(of family: FamilyID) -> (newer: RowOverlay, older: RowOverlay) {
            (fresh[family] ?? RowOverlay(), journaled[family] ?? RowOverlay())
        }

        /// Of so many rows of each layer it is looked up whether they are new.
        private static let samplesMax: Int = 16

        /// About what a family has, by what the file has of it.
        func statistics(
            of family: FamilyID, inFile: FamilyStatistics, fileHas: ([UInt8]) throws(EngineError) -> Bool
        ) throws(EngineError) -> FamilyStatistics {
            var (keys, bytes) = (Int(clamping: inFile.keys), Int(clamping: inFile.bytes))
            let (newer, older) = layers(of: family)
            for (rows, below) in [(older, RowOverlay()), (newer, older)] where !rows.isEmpty {
                let samples = rows.samples(atMost: Self.samplesMax)
                var (added, addedBytes, deleted) = (0, 0, 0)
                for (key, valueCount) in samples {
                    let found = below.find(key)
                    let wasThere = found == .absent ? try fileHas(key) : found != .deleted
                    if let valueCount, !wasThere {
                        (added, addedBytes) = (added + 1, addedBytes + key.count + valueCount)
                    }
                    if valueCount == nil, wasThere { deleted += 1 }
                }
                // One large value among the samples doesn't stand for many.
                bytes += min(rows.bytes, (addedBytes - deleted * (bytes / max(1, keys))) * rows.count / samples.count)
                keys += (added - deleted) * rows.count / samples.count
            }
            return FamilyStatistics(keys: UInt64(clamping: keys), bytes: UInt64(clamping: bytes))
        }
    }
#endif
