internal import Engines
internal import FlotillaSharding
internal import FoundationEssentials
internal import RaftLog
internal import Wire

extension ShardChanges {
    init(_ wire: Flotilla_V1_ShardChangesPage) {
        self.init(
            rows: wire.rows.map { Row(key: $0.key.array, value: $0.hasValue ? $0.value.array : nil) },
            through: wire.through, isAll: wire.isAll, isFrozen: wire.isFrozen)
        endsInsideEntry = wire.endsInsideEntry
    }

    func wire(checksum: ContentHash) -> Flotilla_V1_ShardChangesPage {
        var wire = Flotilla_V1_ShardChangesPage()
        wire.rows = rows.map { row in
            var changed = Flotilla_V1_ChangedRow()
            changed.key = Data(row.key)
            if let value = row.value { changed.value = Data(value) }
            return changed
        }
        (wire.through, wire.isAll, wire.isFrozen) = (through, isAll, isFrozen)
        wire.endsInsideEntry = endsInsideEntry
        wire.checksum = checksum.description
        return wire
    }
}

extension LastChanges {
    /// `nil`: there are none, or nobody could tell whether they are what was sent. They are asked for then.
    init?(_ wire: Flotilla_V1_ShardChangesPage, after index: LogIndex) {
        guard let checksum = ContentHash(wire.checksum) else { return nil }
        self.init(after: index, page: ShardChanges(wire), checksum: checksum)
    }
}
