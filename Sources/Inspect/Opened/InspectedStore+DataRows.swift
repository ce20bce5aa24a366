package import Engines
internal import FlotillaDataModel

extension InspectedStore {
    /// Visits the rows of keys, live elements and the TTL index, ordered by shard and row key, until `body`
    /// returns false. `shard` counts the store's shards from 0. Throws for a replica with quarantined data.
    package func scanDataRows(
        _ progress: ReadProgress,
        _ body: (_ shard: Int, _ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) -> Bool
    ) throws(EngineError) {
        try checkPages(progress)
        for group in groups {
            if let quarantine = try group.quarantine() { throw quarantine.refusal(for: path) }
        }
        var continues = true
        for (number, shard) in try userShards().enumerated() where continues {
            // The prefixes of deleted elements. They precede the elements, in the same order.
            var deleted: ArraySlice<[UInt8]> = []
            try shard.group.scan(shard.family.family, shard.family.name, progress) { key, value in
                if key.first == KeyRows.garbage { deleted.append(Array(key.dropFirst())) }
                while let prefix = deleted.first, !key.lexicographicallyPrecedes(prefix) {
                    if key.starts(with: prefix) { return true }
                    deleted.removeFirst()
                }
                if key.first == KeyRows.user || key.first == KeyRows.element || key.first == KeyRows.keyEnd {
                    continues = body(number, key, value)
                }
                return continues
            }
        }
    }
}
