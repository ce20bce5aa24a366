package import Engines
package import RaftLog

/// Durable changes to the families that a replica has loaded beside its log, and to their notes. Every method blocks.
package struct StagedFamilies {
    /// A `nil` value deletes the row.
    package typealias Change = (rows: [(key: [UInt8], value: [UInt8]?)], note: [UInt8])

    private let engine: any StorageEngine
    private let layout: GroupLayout
    private let families: FamilyTable
    private let drop: ([FamilyID]) -> Void

    package init(
        _ engine: any StorageEngine, _ layout: GroupLayout, _ families: FamilyTable,
        drop: @escaping ([FamilyID]) -> Void
    ) {
        (self.engine, self.layout, self.families, self.drop) = (engine, layout, families, drop)
    }

    package func put(_ name: String, _ staged: StagedFamily) throws(EngineError) {
        var batch = WriteBatch()
        layout.putStaged(name, staged, in: &batch)
        try engine.write(batch, durability: .synced)
    }

    /// Writes the rows and the note in one batch. Returns false if the family is mapped or has another note by now.
    ///
    /// - Parameter makeChange: can read the family's current rows.
    package func change(
        _ name: String, noted note: [UInt8],
        _ makeChange: (_ row: @escaping ([UInt8]) throws(EngineError) -> [UInt8]?) throws(EngineError) -> Change
    ) throws(EngineError) -> Bool {
        let snapshot = try engine.snapshot()
        defer { snapshot.close() }
        guard let staged = try layout.staged(name, in: snapshot), staged.note == note else { return false }
        let change = try makeChange { (key) throws(EngineError) in
            try staged.family.flatMap { (family) throws(EngineError) in try snapshot.get(family, key: key) }
        }
        var family = staged.family
        if family == nil, !change.rows.isEmpty { family = try families.take() }
        var batch = WriteBatch()
        if let family {
            for (key, value) in change.rows {
                if let value { batch.put(family, key: key, value: value) } else { batch.delete(family, key: key) }
            }
        }
        layout.putStaged(name, StagedFamily(family: family, note: change.note), in: &batch)
        // `.synced` would also flush other families while the shard may be frozen.
        do throws(EngineError) { try engine.write(batch, durability: .logged) } catch {
            if staged.family == nil, let family { drop([family]) }
            throw error
        }
        return true
    }

    /// - Parameter note: discards only the families with this note.
    package func discard(_ names: [String], noted note: [UInt8]?) throws(EngineError) {
        let snapshot = try engine.snapshot()
        defer { snapshot.close() }
        var (batch, dropped) = (WriteBatch(), [FamilyID]())
        for name in names {
            guard let staged = try layout.staged(name, in: snapshot), note == nil || staged.note == note else {
                continue
            }
            layout.deleteStaged(name, in: &batch)
            if let family = staged.family { dropped.append(family) }
        }
        snapshot.close()
        if !batch.isEmpty { try engine.write(batch, durability: .synced) }
        if !dropped.isEmpty { drop(dropped) }
    }
}
