internal import Bytes
internal import Keyspace

/// What commands of the controller make of the map.
extension ShardMap {
    mutating func join(_ joining: [GroupID: [String]], isHeld: Bool) throws(ControllerRefusal) {
        guard !joining.isEmpty else { throw ControllerRefusal(.invalid, "join names no group") }
        guard Set(groups.keys).union(joining.keys).count <= Limits.groupsMax else {
            throw ControllerRefusal(.invalid, "a cluster has at most \(Limits.groupsMax) groups")
        }
        for (gid, addresses) in joining.sorted(by: { $0.key < $1.key }) {
            guard gid != .none else { throw ControllerRefusal(.invalid, "gid 0 means \"no group\"; choose another") }
            try Self.check(addresses, of: gid)
            for (other, theirs) in joining.merging(groups.mapValues(\.addresses), uniquingKeysWith: { mine, _ in mine })
                .sorted(by: { $0.key < $1.key }) where other != gid
            {
                if let shared = addresses.first(where: theirs.contains) {
                    throw ControllerRefusal(
                        .precondition, "group \(gid) shares the address \(shared) with group \(other)")
                }
            }
            if let present = groups[gid], Set(present.addresses) != Set(addresses) {
                throw ControllerRefusal(
                    .precondition,
                    "group \(gid) has joined already with \(present.addresses.joined(separator: ",")); "
                        + "change its nodes with `group member`")
            }
        }
        let before = self
        for (gid, addresses) in joining {
            if groups[gid] == nil {
                groups[gid] = Group(addresses: addresses, hasReported: false)
            } else {
                groups[gid]?.isLeaving = false
            }
        }
        if groups != before.groups { balance(isHeld: isHeld) }
    }

    /// The door asks for more (`Address`); what the log has taken must fit into rows on every replica alike.
    private static func check(_ addresses: [String], of gid: GroupID) throws(ControllerRefusal) {
        guard !addresses.isEmpty, addresses.allSatisfy({ !$0.isEmpty }) else {
            throw ControllerRefusal(.invalid, "group \(gid) names no address; give GID=HOST:PORT,…")
        }
        guard addresses.count <= Limits.groupAddressesMax else {
            throw ControllerRefusal(
                .invalid,
                "group \(gid) names \(addresses.count) addresses; at most \(Limits.groupAddressesMax) are kept")
        }
        guard addresses.allSatisfy({ $0.utf8.count <= Limits.addressBytesMax }) else {
            throw ControllerRefusal(
                .invalid, "group \(gid) names an address of more than \(Limits.addressBytesMax) bytes")
        }
        guard Set(addresses).count == addresses.count else {
            throw ControllerRefusal(.invalid, "group \(gid) names an address twice")
        }
    }

    /// A group says who it is, and where its members are.
    mutating func relocate(
        _ gid: GroupID, _ addresses: [String], membershipIndex: UInt64, identity: [UInt8]
    ) throws(ControllerRefusal) {
        guard var group = groups[gid] else { throw unknown(gid) }
        guard identity.count <= Limits.clusterIDBytesMax else {
            throw ControllerRefusal(.invalid, "a group's identity has at most \(Limits.clusterIDBytesMax) bytes")
        }
        groups[gid]?.hasReported = true
        group.hasReported = true
        // A group that was given up may have been founded elsewhere, with the membership that it began with.
        let isFirstWord = group.identity.isEmpty && !identity.isEmpty
        if !identity.isEmpty {
            guard group.identity.isEmpty || group.identity == identity else {
                throw ControllerRefusal(
                    .precondition,
                    """
                    group \(gid) was re-bootstrapped and its data is lost; restore it from a backup, or run \
                    `controller give-up \(gid)`
                    """)
            }
            group.identity = identity
            groups[gid] = group
        }
        // A leader that was deposed meanwhile may come late.
        guard membershipIndex > group.membershipIndex || (isFirstWord && group.membershipIndex == 0), !addresses.isEmpty
        else { return }
        try Self.check(addresses, of: gid)
        for (other, theirs) in groups.sorted(by: { $0.key < $1.key }) where other != gid {
            if let shared = addresses.first(where: theirs.addresses.contains) {
                throw ControllerRefusal(
                    .precondition, "group \(gid) shares the address \(shared) with group \(other)")
            }
        }
        group.addresses = addresses
        group.membershipIndex = membershipIndex
        groups[gid] = group
    }

    /// - Parameter waiting: where shards go once moves are no longer held.
    mutating func leave(
        _ named: [GroupID], isHeld: Bool, waiting: [ShardID: GroupID] = [:]
    ) throws(ControllerRefusal) {
        // Each of them costs a look at all shards.
        var seen: Set<GroupID> = []
        let gids = named.filter { seen.insert($0).inserted }
        guard !gids.isEmpty else { throw ControllerRefusal(.invalid, "leave names no group") }
        for gid in gids where groups[gid] == nil { throw unknown(gid) }
        for gid in gids.sorted() where groups[gid]?.isLeaving == false {
            let kept = pins(of: gid, waiting: waiting)
            guard kept.isEmpty else { throw Self.isKept(kept, by: gid) }
        }
        for gid in gids { groups[gid]?.isLeaving = true }
        for gid in gids where groups[gid]?.hasReported == false { takeBack(from: gid) }
        if openGroups.isEmpty, shards.contains(where: { $0.gid != .none }) {
            let remedy =
                groups.filter { !$0.value.isLeaving }.keys.min().map {
                    "group \(gids[0]) is the last one that takes shards; give another a weight first, as in "
                        + "`controller weight \($0)=1`"
                } ?? "group \(gids[0]) is the last one and holds data; join another group first"
            throw ControllerRefusal(.precondition, remedy)
        }
        abortMoves(to: gids)
        balance(isHeld: isHeld)
        removeEmptiedGroups()
    }

    /// What was given to a group that nobody has heard of, ever or since it was given up: it has served nothing, frozen nothing and decided nothing,
    /// so nothing need come from it, and no move to it has begun.
    mutating func takeBack(from gid: GroupID) {
        for shard in shardIDs {
            let row = self[shard]
            if let move = row.move, move.from == gid {
                // Nobody will ever say that it has ended.
                if move.phase == .collecting {
                    // Of a group that was given up and was only cut off.
                    self[shard].move = nil
                } else if pinned.contains(shard), groups[move.to]?.isLeaving == false {
                    self[shard] = Row(gid: move.to, epoch: move.epoch + 1, isBlank: true)
                    resetEpochs[shard] = move.epoch + 1
                } else {
                    self[shard] = Row(gid: .none, epoch: move.epoch, isBlank: false)
                }
            } else if let move = row.move {
                guard move.to == gid, move.phase.isOpen else { continue }
                if move.from == .none {
                    declareLost(shard)
                    continue
                }
                // The epoch is used up: a next move must have a higher one.
                self[shard] = Row(gid: row.gid, epoch: move.epoch, isBlank: row.isBlank)
            } else if row.gid == gid, row.isBlank {
                self[shard] = Row(gid: .none, epoch: row.epoch, isBlank: false)
            }
        }
    }

    /// Spreads the shards, or leaves that for the end of the hold.
    mutating func balance(isHeld: Bool) {
        if isHeld { isBalancePending = true } else { rebalance() }
    }

    /// - Parameter pins: the shard is to stay there: then it doesn't matter where it was pinned before, or whether balancing
    ///   gives the group anything.
    mutating func move(_ shard: ShardID, to gid: GroupID, pins: Bool = false) throws(ControllerRefusal) {
        guard let row = row(shard) else { throw outOfRange(shard) }
        guard let group = groups[gid] else { throw unknown(gid) }
        if group.isLeaving { throw ControllerRefusal(.precondition, "group \(gid) is leaving") }
        if pins { pinned.insert(shard) }
        if isPlacedBySize { movedByOperator.insert(shard) }
        if destination(shard) == gid { return }
        if !pins {
            if pinned.contains(shard) {
                throw ControllerRefusal(
                    .precondition,
                    """
                    shard \(shard) is pinned to group \(destination(shard)); move it with `controller pin \
                    \(shard) \(gid)`, or run `controller unpin \(shard)`
                    """)
            }
            if group.weight == .zero {
                throw ControllerRefusal(
                    .precondition,
                    "group \(gid) has weight 0 and takes only shards that are pinned to it; `controller pin \(shard) \(gid)` "
                        + "does that")
            }
        }
        if let move = row.move {
            throw ControllerRefusal(
                .busy, "shard \(shard) is migrating from group \(move.from) to group \(move.to); try again later")
        }
        send(shard, to: gid)
    }

    func unknown(_ gid: GroupID) -> ControllerRefusal {
        ControllerRefusal(.notFound, "there is no group \(gid); `query` lists the groups")
    }

    func outOfRange(_ shard: ShardID) -> ControllerRefusal {
        ControllerRefusal(.invalid, "shard \(shard) is out of range; there are shards 0 to \(shards.count - 1)")
    }

    mutating func report(
        _ shard: ShardID, epoch: UInt64, _ event: ControllerCommand.MoveEvent, isHeld: Bool
    ) {
        // A report about anything but the move in progress is old news.
        guard var move = row(shard)?.move, move.epoch == epoch else { return }
        switch (event, move.phase) {
        case (.activated, .moving), (.activated, .aborting):
            invariant(
                epoch > self[shard].epoch, "shard \(shard) is served under epoch \(self[shard].epoch): not \(epoch)")
            move.phase = .collecting
            // Of a source that was given up nothing is left to remove.
            self[shard] = Row(gid: move.to, epoch: epoch, move: move.from == .none ? nil : move)
        case (.rejected, .moving), (.rejected, .aborting):
            move.phase = .rejected
            self[shard].move = move
            if move.from == .none { declareLost(shard) }
        case (.collected, .collecting): self[shard].move = nil
        case (.collected, .rejected):
            // The epoch is used up: a next move must have a higher one.
            // Its source may not have begun yet with what was declared lost. That it once was the first owner says nothing any more.
            self[shard] = Row(gid: move.from, epoch: epoch, isBlank: self[shard].isBlank && self[shard].epoch > 1)
        default: return
        }
        guard self[shard].move == nil else { return }
        moveHasEnded(isHeld: isHeld, avoiding: move.phase == .rejected ? [shard: move.to] : [:])
    }

    /// While moves are held the next ones wait, and only what is under way ends.
    mutating func moveHasEnded(isHeld: Bool, avoiding: [ShardID: GroupID] = [:]) {
        if isHeld { removeEmptiedGroups() } else { settle(avoiding: avoiding) }
    }

    /// Starts what waited for others to arrive.
    mutating func settle(avoiding: [ShardID: GroupID] = [:]) {
        if isBalancePending { rebalance(avoiding: avoiding) } else { placeOrphans(avoiding: avoiding) }
        removeEmptiedGroups()
    }
}
