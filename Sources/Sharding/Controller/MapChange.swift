public import Keyspace

/// What differs between two versions of the shard map that follow each other, for people.
public enum MapChange: Sendable, Equatable {
    case group(GroupID, GroupEvent)
    /// The same has become of all of these, which are in order.
    case shards([ShardID], ShardEvent)
    case movePriority(MovePriority)
    case notifications(NotificationFlags)

    public enum GroupEvent: Sendable, Hashable {
        case joined([String])
        case leaves
        /// It was leaving.
        case stays
        case left
        case isAt([String])
        /// It has said for the first time who founded it, or was given up and founded anew.
        case saidWhoItIs
        case wasGivenUp
        case weighs(GroupWeight)
    }

    public enum ShardEvent: Sendable, Hashable {
        /// With nothing in it: nobody had it, or what it held was given up.
        case begins(at: GroupID)
        case moves(from: GroupID, to: GroupID)
        /// The target serves it; the source has its copy yet.
        case arrived(at: GroupID)
        case collected(from: GroupID)
        case isToStay(at: GroupID)
        case wasRejected(by: GroupID)
        /// Its move has ended without arriving.
        case stays(at: GroupID)
        /// Its target had it and is lost: the source serves what it had frozen, or nothing if it has removed that.
        case goesBack(to: GroupID)
        case belongsToNobody
        case pinned(to: GroupID)
        case unpinned
    }
}

extension ShardMap {
    /// What makes this version of the one before it: groups first, both in order.
    public func changes(since before: ShardMap) -> [MapChange] {
        var changes: [MapChange] = []
        for gid in Set(groups.keys).union(before.groups.keys).sorted() {
            changes += Self.events(before.groups[gid], groups[gid]).map { .group(gid, $0) }
        }
        var events: [MapChange.ShardEvent: [ShardID]] = [:]
        for shard in shardIDs {
            for event in self.events(of: shard, since: before) { events[event, default: []].append(shard) }
        }
        for (event, shards) in events.sorted(by: { ($0.value[0], "\($0.key)") < ($1.value[0], "\($1.key)") }) {
            changes.append(.shards(shards, event))
        }
        if movePriority != before.movePriority { changes.append(.movePriority(movePriority)) }
        if notifications != before.notifications { changes.append(.notifications(notifications)) }
        return changes
    }

    private static func events(_ before: Group?, _ after: Group?) -> [MapChange.GroupEvent] {
        guard let after else { return before == nil ? [] : [.left] }
        guard let before else { return [.joined(after.addresses)] }
        var events: [MapChange.GroupEvent] = []
        if after.isLeaving != before.isLeaving { events.append(after.isLeaving ? .leaves : .stays) }
        if after.addresses != before.addresses { events.append(.isAt(after.addresses)) }
        if after.identity != before.identity { events.append(after.identity.isEmpty ? .wasGivenUp : .saidWhoItIs) }
        if after.weight != before.weight { events.append(.weighs(after.weight)) }
        return events
    }

    private func events(of shard: ShardID, since before: ShardMap) -> [MapChange.ShardEvent] {
        guard let old = before.row(shard) else { return [] }
        let new = self[shard]
        var events: [MapChange.ShardEvent] = []
        if let move = old.move {
            // The next one may have begun in the same version.
            if new.move?.epoch != move.epoch {
                events.append(Self.end(of: move, new))
            } else if let phase = new.move?.phase, phase != move.phase {
                switch phase {
                case .moving: break
                case .collecting: events.append(.arrived(at: move.to))
                case .rejected: events.append(.wasRejected(by: move.to))
                case .aborting: events.append(.isToStay(at: new.gid))
                }
            }
        } else if new.gid == .none, old.gid != .none {
            events.append(.belongsToNobody)
        } else if new.isBlank, new.epoch != old.epoch {
            events.append(.begins(at: new.gid))
        }
        if let move = new.move, move.epoch != old.move?.epoch { events.append(.moves(from: move.from, to: move.to)) }
        if pinned.contains(shard) != before.pinned.contains(shard) {
            events.append(pinned.contains(shard) ? .pinned(to: destination(shard)) : .unpinned)
        }
        return events
    }

    private static func end(of move: Move, _ row: Row) -> MapChange.ShardEvent {
        // Its source has left, and had nothing of it.
        if row.isBlank, row.epoch > move.epoch, row.gid != move.from { return .begins(at: row.gid) }
        if row.gid == move.to { return move.phase == .collecting ? .collected(from: move.from) : .arrived(at: move.to) }
        if move.phase == .collecting { return .goesBack(to: move.from) }
        // What a group has had from the beginning counts as blank, whatever is in it now.
        let isLost = move.from == .none || move.phase == .rejected && row.epoch > move.epoch
        return row.isBlank && isLost ? .begins(at: row.gid) : .stays(at: row.gid)
    }
}
