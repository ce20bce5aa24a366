package import Engines

extension FamilyTable {
    /// Reads everything that a replica reads when it starts, so that damage is found before the first write.
    package static func validate(_ engine: any StorageEngine, for machine: some StateMachine) throws(EngineError) {
        let snapshot: any ReadSnapshot = try engine.snapshot()
        defer { snapshot.close() }
        var unmapped: Set<FamilyID> = Set(try engine.families())
        try snapshot.scan(node) { _, _ in true }
        let groups: [GroupLayout] = try layouts(in: snapshot)
        // Every other family would be dropped as unmapped.
        guard !groups.isEmpty else { throw .corruption(place: "the family table lists no group") }
        for layout in groups {
            let rows: GroupStorageRows = try GroupStorageRows.load(layout, in: snapshot)
            for family in Set([layout.log, layout.meta] + rows.families.values) {
                guard unmapped.remove(family) != nil else { throw .familyMissing(family) }
            }
            _ = try GroupStorage.open(layout, machine: machine, in: snapshot)
        }
        for family in unmapped {
            _ = try snapshot.cursor(family, lower: [], upper: nil, reverse: false, reading: .keys).next { _, _ in true }
        }
    }
}
