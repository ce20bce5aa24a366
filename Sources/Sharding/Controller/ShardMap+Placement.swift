internal import Keyspace

/// What an operator says about where shards belong.
extension ShardMap {
    /// Balancing may move the shards again. One that was only pinned to its group goes on at once.
    mutating func unpin(_ shards: [ShardID], isHeld: Bool) throws(ControllerRefusal) {
        guard !shards.isEmpty else { throw ControllerRefusal(.invalid, "unpin names no shard") }
        for shard in shards where row(shard) == nil { throw outOfRange(shard) }
        pinned.subtract(shards)
        movedByOperator.subtract(shards)
        if !isHeld { placeOrphans() }
    }

    /// Groups are to have other parts of the shards than before.
    mutating func weigh(_ weights: [GroupID: GroupWeight], isHeld: Bool) throws(ControllerRefusal) {
        guard !weights.isEmpty else { throw ControllerRefusal(.invalid, "weight names no group") }
        let before = self
        for (gid, weight) in weights.sorted(by: { $0.key < $1.key }) {
            guard groups[gid] != nil else { throw unknown(gid) }
            guard weight <= .max else {
                throw ControllerRefusal(.invalid, "a group's weight is 0 to \(GroupWeight.max), not \(weight)")
            }
            groups[gid]?.weight = weight
        }
        guard groups != before.groups else { return }
        guard !openGroups.isEmpty else {
            throw ControllerRefusal(
                .precondition, "no group would take shards any more; give one a weight above 0, or join another first")
        }
        abortMoves(to: weights.filter { $0.value == .zero }.keys.sorted())
        balance(isHeld: isHeld)
    }

    /// What balancing leaves in the group, in order.
    func pins(of gid: GroupID, waiting: [ShardID: GroupID] = [:]) -> [ShardID] {
        pinned.sorted().filter { (waiting[$0] ?? destination($0)) == gid }
    }

    static func isKept(_ shards: [ShardID], by gid: GroupID) -> ControllerRefusal {
        // A sentence, and not a page.
        let named = shards.prefix(16).map(\.description)
        let names = named.joined(separator: ", ") + (shards.count > named.count ? ", …" : "")
        return ControllerRefusal(
            .precondition,
            """
            \(shards.count == 1 ? "shard \(names) is" : "\(shards.count) shards (\(names)) are") pinned to group \
            \(gid); run `controller unpin \(named.joined(separator: " "))` first
            """)
    }
}
