package import Keyspace

/// How moves end that don't arrive, and what becomes of shards whose group is lost
/// (decision 0028).
extension ShardMap {
    /// An operator wants the move to end. Who decides is the target's log, as ever, or the source's as long as it hasn't
    /// frozen the shard; the map only says that they are to reject it.
    ///
    /// - Parameter isForced: the target is lost for good: the source serves again under a higher epoch, which overrules
    ///   whatever the target has made of the move. What it has acknowledged is lost.
    mutating func abort(_ shard: ShardID, isForced: Bool, isHeld: Bool) throws(ControllerRefusal) {
        guard let row = row(shard) else { throw outOfRange(shard) }
        guard let move = row.move else {
            throw ControllerRefusal(.precondition, "shard \(shard) is not migrating; `query` lists the migrations")
        }
        switch move.phase {
        case .rejected: return
        case .moving where !isForced: self[shard].move?.phase = .aborting
        case .aborting where !isForced: return
        case .collecting where !isForced:
            throw ControllerRefusal(
                .precondition,
                """
                group \(move.to) has already activated shard \(shard); `controller move \(shard) \(move.from)` \
                moves it back
                """)
        case .moving, .aborting, .collecting:
            overrule(move, of: shard)
            moveHasEnded(isHeld: isHeld, avoiding: [shard: move.to])
        }
    }

    /// The target is lost: the source serves its copy again. Once the target has served, the source may have removed that without
    /// anybody having heard of it, and then it begins with nothing (decision 0055).
    private mutating func overrule(_ move: Move, of shard: ShardID) {
        guard move.from != .none else { return declareLost(shard) }
        self[shard] = Row(
            gid: move.from, epoch: move.epoch + 1, isBlank: self[shard].isBlank || move.phase == .collecting)
    }

    /// A target that was overruled must not go on to have its source's copy removed.
    func checkActivation(of shard: ShardID, epoch: UInt64) throws(ControllerRefusal) {
        guard let row = row(shard), row.epoch > epoch else { return }
        throw ControllerRefusal(
            .precondition, "the move of shard \(shard) under epoch \(epoch) is over; group \(row.gid) serves it")
    }

    /// Shards that a group serves while they are copied.
    package func leaving(_ gid: GroupID) -> Set<ShardID> {
        Set(moves.filter { $0.move.from == gid && $0.move.phase == .moving }.map(\.shard))
    }

    /// Groups that leave or are drained take nothing over any more, unless they have done so already.
    mutating func abortMoves(to gids: [GroupID]) {
        for (shard, move) in moves where move.phase == .moving && gids.contains(move.to) && !pinned.contains(shard) {
            self[shard].move?.phase = .aborting
        }
    }

    /// The group's data is lost for good: it may begin again with empty shards, or leave. What is on the move from it ends where its
    /// newest copy is: the target's log decides whether it has that copy, and needs nothing of the source to do so. What is on
    /// its way to it stays with its source, as by force.
    ///
    /// - Parameter keepsArrivals: a planted defect.
    mutating func giveUp(_ gid: GroupID, isHeld: Bool, keepsArrivals: Bool = false) throws(ControllerRefusal) {
        guard groups[gid] != nil else { throw unknown(gid) }
        groups[gid]?.identity = []
        groups[gid]?.membershipIndex = 0
        // It may never be founded anew: then it leaves without handing anything over.
        groups[gid]?.hasReported = false
        var hasEnded = false
        for shard in shardIDs {
            let row = self[shard]
            guard let move = row.move else {
                if row.gid == gid { self[shard] = Row(gid: gid, epoch: row.epoch + 1, isBlank: true) }
                continue
            }
            if move.to == gid, move.phase != .rejected, !keepsArrivals {
                overrule(move, of: shard)
                hasEnded = true
                continue
            }
            // Somebody else serves it, or may soon: it must not begin here as well.
            if row.gid == gid { self[shard].isBlank = false }
            guard move.from == gid else { continue }
            switch move.phase {
            case .moving, .aborting:
                self[shard].move?.phase = .aborting
                self[shard].move?.from = .none
            case .rejected:
                declareLost(shard)
                hasEnded = true
            case .collecting:
                self[shard].move = nil
                hasEnded = true
            }
        }
        if hasEnded || groups[gid]?.isLeaving == true { moveHasEnded(isHeld: isHeld) }
    }

    /// Nobody has the shard any more: the group that had it begins with nothing, under an epoch that nothing was ever
    /// frozen for.
    mutating func declareLost(_ shard: ShardID) {
        let row = self[shard]
        self[shard] = Row(gid: row.gid, epoch: (row.move?.epoch ?? row.epoch) + 1, isBlank: true)
    }
}
