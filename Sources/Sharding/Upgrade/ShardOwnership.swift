package import Keyspace

/// The shard records of the groups that responded. They show where the data is, independently of any shard map.
package struct ShardOwnership: Sendable {
    package var records: [GroupID: [ShardID: ShardRecord]]
    /// Groups that were queried and did not respond.
    package var unreachable: Set<GroupID>

    package init(_ records: [GroupID: [ShardID: ShardRecord]] = [:], unreachable: Set<GroupID> = []) {
        self.records = records
        self.unreachable = unreachable
    }

    /// The shards for which the records do not confirm the map.
    package func conflicts(with map: ShardMap) -> [ShardID] { map.shardIDs.filter { !confirms(map[$0], of: $0) } }

    /// The groups that hold data although the map says that they have never served. A `leave` would reassign their
    /// shards without a migration. Replaying a join of cada8d8 produces this state.
    func unreported(in map: ShardMap) -> [GroupID] {
        records.filter { map.groups[$0.key]?.hasReported == false && !$0.value.isEmpty }.keys.sorted()
    }

    func markReported(in map: inout ShardMap) {
        for gid in unreported(in: map) { map.groups[gid]?.hasReported = true }
    }

    private func copies(of shard: ShardID) -> [GroupID: ShardRecord] { records.compactMapValues { $0[shard] } }

    /// Groups act before they report, so each record may be one step of a migration ahead of the row.
    private func confirms(_ row: ShardMap.Row, of shard: ShardID) -> Bool {
        let copies: [GroupID: ShardRecord] = copies(of: shard)
        guard unreachable.isDisjoint(with: row.groups), copies.allSatisfy({ row.allows($1, in: $0) }) else {
            return false
        }
        let holders: [GroupID] = copies.filter { $0.value.state != .gone }.map(\.key)
        // The owner would start with an empty shard, which is right only if no group has data.
        if holders.isEmpty { return (row.isBlank || row.gid == .none) && unreachable.isEmpty }
        return holders.contains { $0 == row.gid || copies[$0]?.state == .serving }
    }

    /// Corrects the rows of `base` that conflict with the records.
    ///
    /// - Parameter groups: every group that any replica's map names.
    func rebuild(_ base: ShardMap, groups: [GroupID: ShardMap.Group]) throws(KvError) -> ShardMap {
        var map: ShardMap = base
        for shard in conflicts(with: base) {
            map[shard] = try row(of: shard, replacing: base[shard])
            for gid in map[shard].groups where map.groups[gid] == nil {
                guard let group = groups[gid] else { throw Self.ambiguous(shard, "names the unknown group \(gid)") }
                map.groups[gid] = group
            }
        }
        markReported(in: &map)
        return map
    }

    private func row(of shard: ShardID, replacing old: ShardMap.Row) throws(KvError) -> ShardMap.Row {
        let copies: [GroupID: ShardRecord] = copies(of: shard)
        let epoch: UInt64 = copies.values.map(\.highestEpoch).max() ?? 0
        let serving: [GroupID] = copies.filter { $0.value.state == .serving }.keys.sorted()
        guard serving.count <= 1 else { throw Self.ambiguous(shard, "is served by groups \(serving)") }
        for (source, record) in copies.sorted(by: { $0.key < $1.key }) {
            guard case .frozen(let target, epoch) = record.state else { continue }
            let move: ShardMap.Move = ShardMap.Move(from: source, to: target, epoch: epoch, phase: .moving)
            return ShardMap.Row(gid: source, epoch: record.epoch, move: move, isBlank: false)
        }
        if let owner = serving.first {
            guard copies[owner]?.highestEpoch == epoch else { throw Self.ambiguous(shard, "has only a stale copy") }
            return ShardMap.Row(gid: owner, epoch: epoch, isBlank: false)
        }
        guard let lost = unreachable.contains(old.gid) ? old.gid : unreachable.min() else {
            throw Self.ambiguous(shard, "is in no known group")
        }
        return ShardMap.Row(
            gid: lost, epoch: max(epoch, old.epoch), isBlank: old.isBlank && lost == old.gid && copies.isEmpty)
    }

    private static func ambiguous(_ shard: ShardID, _ finding: String) -> KvError {
        KvError(
            .failedPrecondition,
            "cannot rebuild the shard map: shard \(shard) \(finding); nothing was changed; restore a backup")
    }
}

extension ShardMap.Row {
    fileprivate var groups: [GroupID] { [gid, move?.from, move?.to].compactMap { $0 }.filter { $0 != GroupID.none } }

    fileprivate func allows(_ record: ShardRecord, in group: GroupID) -> Bool {
        guard record.highestEpoch <= move?.epoch ?? epoch else { return false }
        switch record.state {
        case .gone: return true
        case .serving: return group == gid || (move?.to == group && move?.epoch == record.epoch)
        case .frozen(let target, let frozenEpoch):
            if let move, move.epoch == frozenEpoch { return move.from == group && move.to == target }
            // A forced abort leaves a frozen copy at the target, and one at the source until that thaws.
            return group != gid || frozenEpoch < epoch
        }
    }
}

extension ShardRecord {
    /// The highest epoch that the group has acted on.
    fileprivate var highestEpoch: UInt64 {
        guard case .frozen(_, let frozenEpoch) = state else { return max(epoch, rejectedEpoch, tracking?.epoch ?? 0) }
        return max(frozenEpoch, rejectedEpoch)
    }
}
