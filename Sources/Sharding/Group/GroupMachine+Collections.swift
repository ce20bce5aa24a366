internal import Bytes
internal import Engines
internal import FlotillaDataModel
internal import Keyspace
internal import RaftLog

/// Stores element rows, and removes those of deleted collections in the background.
extension GroupMachine {
    /// The rows and bytes that one log entry may still visit.
    struct RowBudget {
        /// For the element rows that a `passTime` entry removes or counts.
        static let garbage: RowBudget = RowBudget(rows: 16_384, bytes: 16 << 20)

        var rows: Int
        var bytes: Int
        var longKeyBytes: Int = RequestBudget.deletedKeyCostMax

        var isSpent: Bool { rows <= 0 || bytes <= 0 }
    }

    mutating func storeElements(
        _ rows: [(key: [UInt8], value: [UInt8]?)], at place: Place, _ context: inout ApplyContext
    ) throws(EngineError) {
        // Growing the write batch in steps would copy it repeatedly. The extra eighth is for the entry's other rows.
        let bytes = rows.reduce(0) { $0 + $1.key.count + ($1.value?.count ?? 0) }
        if bytes > RequestBudget.batchCostMax { context.reserve(rows: rows.count * 9 / 8, bytes: bytes * 9 / 8) }
        for row in rows {
            if row.key.first == KeyRows.lastCollection {
                // A shard without older collections needs no search for uncounted sets.
                if version.supports(.collectionMaintenance), try context.get(place.family, row.key) == nil {
                    try setRow(place.shard, place.family, [KeyRows.rankSearch], [], at: place.index, in: &context)
                }
                hasCollections[place.shard] = true
            }
            try setRow(place.shard, place.family, row.key, row.value, at: place.index, in: &context)
        }
    }

    /// False if the shard has never held a collection, so that a put need not read the record that it replaces.
    mutating func mayHoldCollections(_ shard: ShardID, _ family: FamilyID, in context: ApplyContext) throws(EngineError)
        -> Bool
    {
        if let known = hasCollections[shard] { return known }
        let found: Bool = try context.get(family, [KeyRows.lastCollection]) != nil
        hasCollections[shard] = found
        return found
    }

    /// For a record that is replaced or deleted outside a transaction.
    mutating func discardElements(
        of record: [UInt8]?, _ shard: ShardID, _ family: FamilyID, at index: LogIndex, _ context: inout ApplyContext
    ) throws(EngineError) {
        guard let prefix = record.flatMap(KeyRows.elementPrefix(ofRecord:)) else { return }
        try setRow(shard, family, KeyRows.key(KeyRows.garbage, prefix), prefix, at: index, in: &context)
    }

    mutating func removeGarbage(
        _ shard: ShardID, within budget: inout RowBudget, at index: LogIndex, _ context: inout ApplyContext
    ) throws(EngineError) {
        guard !budget.isSpent, let family = context.families[ShardRecord.family(shard)],
            try mayHoldCollections(shard, family, in: context)
        else { return }
        for garbage in try context.scan(
            family, lower: [KeyRows.garbage], upper: [KeyRows.garbage + 1], limit: Self.keysEndedAtOnce)
        {
            let end: [UInt8]? = successor(ofPrefix: Array(garbage.key.dropFirst()))
            let keys: [[UInt8]] = try Self.keys(from: garbage.value, to: end, in: family, within: &budget, context)
            for key in keys { try setRow(shard, family, key, nil, at: index, in: &context) }
            try setRow(shard, family, garbage.key, budget.isSpent ? keys.last : nil, at: index, in: &context)
            if budget.isSpent { return }
        }
    }

    @inline(never)
    static func keys(
        from lower: [UInt8], to upper: [UInt8]?, in family: FamilyID, within budget: inout RowBudget,
        _ context: ApplyContext
    ) throws(EngineError) -> [[UInt8]] {
        let next: RowIterator<EngineError> = try context.storage.rows(
            family, lower: lower, upper: upper, reverse: false, reading: .pairs)
        var keys: [[UInt8]] = []
        while !budget.isSpent, let row = try next() {
            keys.append(row.key)
            budget.rows -= 1
            budget.bytes -= row.value.count
        }
        return keys
    }
}

extension GroupReader {
    func hasGarbage(in family: FamilyID) throws(EngineError) -> Bool {
        try view.cursor(family, lower: [KeyRows.garbage], upper: [KeyRows.garbage + 1], reverse: false).next { _, _ in
            true
        } ?? false
    }
}
