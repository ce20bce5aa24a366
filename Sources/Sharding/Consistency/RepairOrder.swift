internal import Bytes
internal import Engines
package import RaftLog

/// A replica's staged instruction to replace one scope when it reaches a checkpoint entry.
///
///     stage the order ─> request the checkpoint ─> apply pauses there ─> fetch the scope as of that entry
///                     ─> stage its families, and the order with `replacement` ─> apply swaps the scope and resumes
///
/// Discarding the order cancels the repair. The replica appends and votes throughout.
package struct RepairOrder: Sendable {
    package static let name: String = "repair"

    package let checkpointID: UInt64
    package let scope: CheckScope
    package var replacement: SnapshotHeader?

    package init(checkpointID: UInt64, scope: CheckScope) {
        self.checkpointID = checkpointID
        self.scope = scope
    }

    /// The name under which a replacement family is staged.
    package static func stagedName(of family: String) -> String { "\(name)/\(family)" }

    package var row: StagedFamily {
        var writer: ByteWriter = ByteWriter()
        writer.fixed64(checkpointID)
        writer.string(scope.name)
        writer.optional(replacement) { $0.blob($1.encoded) }
        return StagedFamily(family: nil, note: writer.bytes)
    }

    fileprivate init(_ row: StagedFamily) throws(CodingError) {
        var reader: ByteReader = ByteReader(row.note, place: "repair order")
        checkpointID = try reader.fixed64()
        guard let scope = CheckScope(name: try reader.string()) else { throw CodingError("repair order") }
        self.scope = scope
        replacement = try reader.optional { (reader) throws(CodingError) in
            try SnapshotHeader(encoded: try reader.blob())
        }
        try reader.finish()
    }
}

extension GroupMachine {
    /// Changes nothing on a healthy replica.
    mutating func checkpoint(_ id: UInt64, at index: LogIndex, in context: inout ApplyContext) throws(EngineError) {
        // Offline tools replay the log too, and no replacement would arrive there.
        guard context.takesCheckpoints else { return }
        guard let row = try context.staged(RepairOrder.name), let order = try? RepairOrder(row),
            order.checkpointID == id
        else { return context.takeCheckpoint() }
        guard let replacement = order.replacement else { return context.wait(forStaged: RepairOrder.name) }
        // A retried request can put the same id into the log twice.
        guard replacement.applied.position.index == index else { return }
        try flush(in: &context)
        for row in try context.stateRows(prefix: []) where CheckScope(stateKey: row.key[...]) == order.scope {
            context.setStateRow(row.key, nil)
        }
        for row in replacement.stateRows { context.setStateRow(Array(row.key.dropFirst()), row.value) }
        for family in order.scope.families {
            context.unmapFamily(family)
            try context.mapStaged(RepairOrder.stagedName(of: family), as: family)
        }
        try context.discardStaged(RepairOrder.name)
        try context.discardStaged(ReplicaMarks.quarantineName(order.scope))
        context.requireSync()
        try load(in: &context)
    }
}
