internal import Engines
internal import FlotillaDataModel
internal import FlotillaSharding
internal import Keyspace
internal import RaftLog

/// A shard's rows fail their checksums on one replica. No operator steps in: the node must keep running and repair itself.
extension World {
    /// Once in a run, in a group that keeps its other disks. It hits a run of rows, as a damaged block does.
    mutating func injectUnreadableRows(on node: Int) throws {
        guard report.madeUnreadable == 0, !isCalm, !knobs.changesMembers, !knobs.losesData, faults < options.faultsMax,
            let shell = nodes[node].shell, chance(2), canLoseDisk(node)
        else { return }
        // A power failure must not take the replica back to a version that has no repair.
        try shell.engine.sync()
        let view = try nodes[node].disk.observed()
        defer { view.close() }
        let reader = GroupReader(shell.layout, in: view)
        guard let shard = try reader.records().keys.sorted().randomElement(using: &random),
            let family = try reader.family(shard)
        else { return }
        var keys: [[UInt8]] = []
        try view.scan(family, lower: chance(50) ? [KeyRows.user] : [], reading: .keys) { key, _ in
            keys.append(Array(key))
            return keys.count < 16
        }
        for key in keys { nodes[node].disk.damage(family, key: key) }
        guard nodes[node].disk.isDamaged else { return }
        note(node, "\(keys.count) rows of shard \(shard) become unreadable")
        report.madeUnreadable += 1
        silentDamage.flipped.insert(node)
        groups[nodes[node].group].ailing = WorldGroup.Ailing(node: node, repairsItself: true)
    }
}
