internal import Keyspace
internal import RaftLog

/// Which moves of a group end without arriving, and what its log must say of them
/// (decision 0028).
struct MoveEndings: Sendable {
    typealias Moves = [(shard: ShardID, move: ShardMap.Move)]

    private let own: GroupID
    /// The map's moves out of this group that are to end without arriving.
    private var ending: Moves = []
    /// Those that may still arrive.
    private var outward: Moves = []
    /// Since when the map has had them.
    private var outwardSince: [ShardEpoch: Milliseconds] = [:]
    var targets: TargetWatch
    /// Staged here, or on their way here by an earlier map, and not decided.
    private var undecided: Set<ShardEpoch> = []
    /// Shards that have gone from here, and the map gives back: said once.
    private var gone: Set<ShardEpoch> = []

    init(of own: GroupID, patience: Milliseconds?) {
        self.own = own
        targets = TargetWatch(patience: patience)
    }

    /// - Parameter arriving: by the map before.
    mutating func hear(_ map: ShardMap, after arriving: [ShardEpoch], now: Milliseconds) {
        undecided.formUnion(arriving)
        ending = map.moves.filter { $0.move.from == own && $0.move.phase.isEnding }
        outward = map.moves.filter { $0.move.from == own && $0.move.phase == .moving }
        let before = outwardSince
        outwardSince = Dictionary(
            uniqueKeysWithValues: outward.map { shard, move in
                let shard = ShardEpoch(shard: shard, epoch: move.epoch)
                return (shard, before[shard] ?? now)
            })
    }

    /// Whoever leads looks at each; others only keep what lies here now.
    mutating func hear(undecided found: [ShardEpoch], leads: Bool) {
        undecided = leads ? undecided.union(found) : Set(found)
    }

    /// The map wants a move out of this group to end.
    var areOrdered: Bool { !ending.isEmpty }

    /// When `targetsToAsk` has somebody to name.
    var wakeAt: Milliseconds? { outward.isEmpty ? nil : targets.wakeAt }

    /// Whose leaders are to be looked for now.
    mutating func targetsToAsk(now: Milliseconds) -> [GroupID] {
        targets.next(among: Set(outward.map(\.move.to)), now: now)
    }

    /// Moves out of this group that are to end: by the map's word, or since nobody is there to take the shard.
    func unwanted(in records: [ShardID: ShardRecord], _ now: Milliseconds) -> Moves {
        ending
            + outward.filter { shard, move in
                // A group that was silent before gets its time for each move: otherwise one would follow the other at once.
                let since = outwardSince[ShardEpoch(shard: shard, epoch: move.epoch)] ?? now
                return targets.isGivenUp(move.to, now: now) && targets.patience.map { now >= since + $0 } ?? false
                    && records[shard]?.state == .serving
            }
    }

    /// What the log must say of moves that the map ends or has ended.
    ///
    /// - Parameter ending: as `unwanted` has them.
    mutating func commands(
        _ map: ShardMap, _ records: [ShardID: ShardRecord], _ ending: Moves, plant: MovePlant?,
        notes: inout [MoveNote]
    ) -> [GroupCommand] {
        var commands: [GroupCommand] = []
        for (number, move) in ending {
            let shard = ShardEpoch(shard: number, epoch: move.epoch)
            switch records[number]?.state {
            case .serving where records[number]?.rejectedEpoch ?? 0 < move.epoch:
                if move.phase == .moving { notes.append(.nobodyTakes(shard, move.to)) }
                commands.append(.abandon(shard))
            case .frozen where plant == .abandonsFrozen: commands.append(.abandon(shard))
            // The controller has heard of the target's word.
            case .frozen(_, shard.epoch) where move.phase == .rejected: commands.append(.unfreeze(shard))
            default: break
            }
        }
        for (number, record) in records.sorted(by: { $0.key < $1.key }) {
            guard let row = map.row(number), row.gid == own else { continue }
            let shard = ShardEpoch(shard: number, epoch: row.epoch)
            switch record.state {
            case _ where record.isVoid(afterResetAt: map.resetEpochs[number]):
                // Otherwise the shard has migrated here since, and the records are about to show that.
                guard row.isBlank, let epoch = map.resetEpochs[number] else { break }
                commands.append(.reset(ShardEpoch(shard: number, epoch: epoch)))
            case _ where row.isBlank && record.beginsAnew(under: row.epoch): break
            // Also if the next move has begun: it can't be prepared before.
            case .frozen(_, let epoch) where epoch < row.epoch: commands.append(.thaw(shard))
            case _ where row.move != nil: break
            // So that a try of the overruled target that comes late finds the epoch used up.
            case .serving where max(record.epoch, record.rejectedEpoch) < row.epoch: commands.append(.thaw(shard))
            case .gone where record.epoch < row.epoch && !row.isBlank && gone.insert(shard).inserted:
                notes.append(.goneFromHere(shard))
            default: break
            }
        }
        // Whatever is staged for them goes once the log has rejected them, on every member.
        for shard in undecided.sorted(by: { ($0.shard, $0.epoch) < ($1.shard, $1.epoch) }) {
            guard let row = map.row(shard.shard), max(row.epoch, row.move?.epoch ?? 0) >= shard.epoch else { continue }
            if row.move?.epoch == shard.epoch, row.move?.to == own { continue }
            undecided.remove(shard)
            if row.gid != own || row.epoch != shard.epoch { commands.append(.reject(shard)) }
        }
        return commands
    }
}
