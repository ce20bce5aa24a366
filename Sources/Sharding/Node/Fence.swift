internal import Bytes
package import Engines
package import Keyspace
package import RaftLog

/// What a replica must not serve, because the shard map has replaced it as the owner.
///
/// Each replica derives its fence from the newest map and its own disk, so fencing needs no quorum. It stores that map
/// for as long as the fence is not empty.
package struct Fence: Sendable, Equatable {
    package enum Replacement: Sendable {
        /// The group's data was declared lost.
        case givenUp
        /// The group continues with other members.
        case removed
    }

    /// A row of the node family, which is local to the replica.
    private static let mapKey: [UInt8] = Array("fence".utf8)

    package let map: ShardMap
    private let gid: GroupID
    /// If set, the replica serves no shard at all.
    package private(set) var replacement: Replacement?
    /// Outdated copies that the group's log has not yet frozen or reset.
    private var shards: Set<ShardID> = []

    /// Returns `nil` if the replica may serve everything that its log says it serves.
    package init?(_ map: ShardMap, replica id: ReplicaID, _ layout: GroupLayout, in view: any ReadView)
        throws(EngineError)
    {
        (self.map, gid) = (map, layout.gid)
        let reader: GroupReader = GroupReader(layout, in: view)
        let records: [ShardID: ShardRecord] = try reader.records()
        let identity: [UInt8] = try layout.bootstrapRecord(in: view)?.hash ?? []
        if map.hasGivenUp(gid, identity: identity, records: records) {
            replacement = .givenUp
        } else if map.groups[gid]?.hasRemoved(
            id, of: try GroupStorageRows.load(layout, in: view).membership, identity: identity) == true
        {
            replacement = .removed
        }
        // The log may hold an activation that is not applied yet.
        var copies: [ShardID: UInt64] = records.filter { $0.value.state == .serving }.mapValues(\.epoch)
        for staged in try reader.undecided() where records[staged.shard]?.state != .serving {
            copies[staged.shard] = max(copies[staged.shard] ?? 0, staged.epoch)
        }
        for (shard, epoch) in copies {
            guard let row = map.row(shard) else { continue }
            if epoch < (row.gid == gid ? map.resetEpochs[shard] ?? 0 : row.epoch) { shards.insert(shard) }
        }
        if replacement == nil, shards.isEmpty { return nil }
    }

    /// The redirect for a request, or `nil` if it may pass. `shard` is `nil` for a request to the whole group.
    package func refusal(of shard: ShardID?) -> KvError? {
        guard replacement != nil || shard.map(shards.contains) == true else { return nil }
        let owner: ShardOwner? = shard.flatMap(map.row).flatMap {
            $0.gid == gid || $0.gid == .none ? nil : ShardOwner(gid: $0.gid, epoch: $0.epoch)
        }
        return KvError(
            .wrongGroup, advice ?? "this node's copy of the shard is outdated", config: map.number,
            retryAfterMilliseconds: 20,
            owner: owner)
    }

    /// For the operator of a replica that serves nothing.
    package var advice: String? {
        switch replacement {
        case nil: nil
        case .givenUp?:
            """
            this node is fenced and serves nothing, because group \(gid) was given up; stop it, and bootstrap the group \
            on empty directories if that is not done yet (`flotilla snapshot dump DIR` can still read the old keys)
            """
        case .removed?:
            """
            this node is fenced and serves nothing, because group \(gid) continues with other members; a managed \
            host stops it by itself; if it is hand-run, stop it, unless its address has just changed and it is \
            still catching up
            """
        }
    }

    // MARK: - Storage

    package static func storedMap(in view: any ReadView) throws(EngineError) -> ShardMap? {
        guard let row = try view.get(FamilyTable.node, key: mapKey) else { return nil }
        do throws(CodingError) { return try ShardMap(encoded: row) } catch {
            throw .corruption(place: "the fence: \(error.place)")
        }
    }

    /// The write that makes `fence` durable, or `nil` if it is already.
    package static func batch(storing fence: Fence?, over view: any ReadView) throws(EngineError) -> WriteBatch? {
        let row: [UInt8]? = fence?.map.encoded
        guard try view.get(FamilyTable.node, key: mapKey) != row else { return nil }
        var batch: WriteBatch = WriteBatch()
        if let row {
            batch.put(FamilyTable.node, key: mapKey, value: row)
        } else {
            batch.delete(FamilyTable.node, key: mapKey)
        }
        return batch
    }
}

extension ShardMap {
    /// Whether these records predate a `give-up` of their group. Those of its successor never do, even by an old map.
    func hasGivenUp(_ gid: GroupID, identity: [UInt8], records: [ShardID: ShardRecord]) -> Bool {
        guard let group = groups[gid] else { return false }
        let hasSuccessor: Bool = !group.identity.isEmpty && !identity.isEmpty && group.identity != identity
        guard hasSuccessor || !group.hasReported else { return false }
        return records.contains { shard, record in
            guard let row = row(shard), record.state != .gone else { return false }
            // A group that left may join again with a void copy.
            guard hasSuccessor || (row.gid == gid && !record.isVoid(afterResetAt: resetEpochs[shard])) else {
                return false
            }
            return record.epoch < row.epoch || (record.epoch == row.epoch && row.move?.from == GroupID.none)
        }
    }
}

extension ShardMap.Group {
    /// Whether the group has reported a newer membership without this replica, as it does after `group recover`.
    func hasRemoved(_ id: ReplicaID, of membership: Membership, identity: [UInt8]) -> Bool {
        // With fewer than three members, those that were left behind cannot form a quorum.
        guard identity.isEmpty || identity == self.identity, membership.members.count >= 3, let own = membership[id]
        else { return false }
        return membershipIndex > membership.index && !addresses.contains(own.address)
    }
}
