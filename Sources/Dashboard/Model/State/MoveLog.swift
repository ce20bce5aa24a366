internal import Keyspace

/// Moves that are under way, and those that have ended while the dashboard looked.
struct MoveLog: Sendable, Equatable {
    static let historyMax = 500
    /// More changes at a time than this are one event: a join moves hundreds of shards.
    static let eventsAtOnceMax = 10

    /// Milliseconds after which events tell how far a move is.
    private static let longMin: UInt64 = 2_000

    struct Key: Sendable, Hashable, Comparable {
        var shard: ShardID
        var epoch: UInt64

        static func < (a: Key, b: Key) -> Bool { (a.shard, a.epoch) < (b.shard, b.epoch) }
    }

    struct Entry: Sendable, Equatable {
        var key: Key
        var from: GroupID
        var to: GroupID
        var phase: Answer.MovePhase
        /// Unix milliseconds at which it was first seen; of a move that began and ended between two observations, the
        /// earlier one.
        var startedAt: UInt64
        var endedAt: UInt64?
        var copied: UInt64?
        var total: UInt64?
        var step: NodeStatus.Arrival.Step?
        var behind: UInt64?
        var outage: UInt64?
        /// Quarters of the copy that events have told of; one more once it follows its source.
        var told = 0

        /// How far it is, if that is further than was told.
        mutating func news(of arrival: NodeStatus.Arrival) -> String? {
            if arrival.step == .following, told <= 4 {
                told = 5
                return "copied, and \(arrival.behindBytes >> 10) KiB behind its source"
            }
            guard arrival.step == .copying, let copied, let total, copied < total else { return nil }
            let quarters = Int(4 * Double(copied) / Double(total))
            guard quarters > told else { return nil }
            told = quarters
            let rate = max(1, copied / max(1, arrival.sinceMs / 1_000))
            return "\(copied >> 20) of \(total >> 20) MiB, \(rate >> 10) KiB/s, about \((total - copied) / rate) s left"
        }

        var answer: Answer.Move {
            Answer.Move(
                shardId: key.shard, epoch: key.epoch, from: from, to: to, phase: phase,
                startedAt: Timestamp.text(unixMilliseconds: startedAt),
                endedAt: endedAt.map { Timestamp.text(unixMilliseconds: $0) }, copiedBytes: copied, totalBytes: total,
                step: step?.rawValue, behindBytes: behind, outageMs: outage)
        }
    }

    private var live: [Key: Entry] = [:]
    /// Oldest first.
    private var history: [Entry] = []

    init() {}

    var liveAnswers: [Answer.Move] { live.values.sorted { $0.key < $1.key }.map(\.answer) }
    var historyAnswers: [Answer.Move] { history.suffix(Self.historyMax).reversed().map(\.answer) }

    /// Another cluster's moves are nobody's.
    mutating func forgetLive() { live = [:] }

    // MARK: - Configs

    /// Takes over a config of the same cluster.
    ///
    /// - Parameters:
    ///   - before: the one before; `nil` for the first, whose moves have begun at some earlier time.
    ///   - lastAt: when `before` was seen.
    mutating func observe(
        _ config: ShardMap, after before: ShardMap?, lastAt: UInt64, at now: UInt64, _ events: inout EventLog
    ) {
        var changed: [Entry] = []
        var present: Set<Key> = []
        for (shard, move) in config.moves {
            let key = Key(shard: shard, epoch: move.epoch)
            present.insert(key)
            let phase = Answer.MovePhase(move.phase)
            guard var entry = live[key] else {
                let entry = Entry(key: key, from: move.from, to: move.to, phase: phase, startedAt: now)
                live[key] = entry
                if before != nil { changed.append(entry) }
                continue
            }
            guard entry.phase != phase else { continue }
            entry.phase = phase
            if phase == .collecting { entry.copied = entry.total }
            live[key] = entry
            changed.append(entry)
        }
        var ended: [Entry] = []
        for (key, var entry) in live where !present.contains(key) {
            live[key] = nil
            let wasRejected = entry.phase == .rejected
            entry.phase =
                Self.isDone(entry, in: config, movesOnFrom: config.row(key.shard)?.move?.from) ? .done : .rejected
            if entry.phase == .done { entry.copied = entry.total }
            entry.endedAt = now
            (entry.step, entry.behind) = (nil, nil)
            ended.append(entry)
            // A rejection has been told already.
            if !(wasRejected && entry.phase == .rejected) { changed.append(entry) }
        }
        if let before {
            let unseen = Self.unseen(in: config, after: before, ended: ended, startedAt: lastAt, endedAt: now)
            ended += unseen
            changed += unseen
        }
        history += ended.sorted { $0.key < $1.key }
        if history.count > Self.historyMax { history.removeFirst(history.count - Self.historyMax) }
        Self.tell(changed, &events)
    }

    /// A move that the config has no more is done if the target serves the shard, or did and hands it on; else it was
    /// rejected.
    private static func isDone(_ entry: Entry, in config: ShardMap, movesOnFrom source: GroupID?) -> Bool {
        let shard = entry.key.shard
        switch entry.phase {
        case .collecting, .done: return true
        case .rejected: return false
        case .moving, .aborting:
            if source == entry.to { return true }
            guard let row = config.row(shard) else { return false }
            // By force the source serves again under the next epoch, and nothing is on the move.
            if row.gid == entry.from, row.epoch == entry.key.epoch + 1, row.move == nil { return false }
            // A rejected shard stays where it was. One that is elsewhere, or has moved on since, came through the target.
            return row.gid != entry.from || row.epoch > entry.key.epoch
        }
    }

    /// Moves that no config of ours had: the shard is with another group than before.
    private static func unseen(
        in config: ShardMap, after before: ShardMap, ended: [Entry], startedAt: UInt64, endedAt: UInt64
    ) -> [Entry] {
        let known = Set(before.moves.map(\.shard)).union(config.moves.map(\.shard)).union(ended.map(\.key.shard))
        return config.shardIDs.compactMap { shard in
            guard let old = before.row(shard)?.gid, !known.contains(shard) else { return nil }
            let row = config[shard]
            guard old != .none, row.gid != .none, old != row.gid else { return nil }
            return Entry(
                key: Key(shard: shard, epoch: row.epoch), from: old, to: row.gid, phase: .done,
                startedAt: startedAt, endedAt: endedAt)
        }
    }

    // MARK: - Progress

    /// Takes over what the nodes of a group that answer say now of what they fetch; who says nothing any more has
    /// changed nothing.
    ///
    /// Every member of the target copies for itself, and may begin anew. The bar is that of the one that has got
    /// farthest: that there is one which lags or is down would otherwise look as if nothing moved.
    mutating func observe(_ transfers: [NodeStatus.Transfer], of gid: GroupID) {
        var farthest: [Key: (copied: UInt64, total: UInt64)] = [:]
        for transfer in transfers {
            let key = Key(shard: transfer.shard, epoch: transfer.epoch)
            let (copied, total) = farthest[key] ?? (0, 0)
            farthest[key] = (max(copied, transfer.copiedBytes), max(total, transfer.totalBytes))
        }
        for (key, progress) in farthest {
            guard let entry = live[key], entry.to == gid, entry.phase == .moving || entry.phase == .aborting else {
                continue
            }
            live[key]?.copied = progress.copied
            if progress.total > 0 { live[key]?.total = progress.total }
        }
    }

    /// Takes over what the leader of a group says of the shards that come to it.
    mutating func observe(
        _ arrivals: [NodeStatus.Arrival], _ arrived: [NodeStatus.Arrived], of gid: GroupID, _ events: inout EventLog
    ) {
        for arrival in arrivals {
            let key = Key(shard: arrival.shard, epoch: arrival.epoch)
            guard live[key]?.to == gid else { continue }
            live[key]?.step = arrival.step
            live[key]?.behind = arrival.behindBytes
            guard arrival.sinceMs >= Self.longMin, let news = live[key]?.news(of: arrival) else { continue }
            events.add(
                .move, .info, group: gid, shard: key.shard, "shard \(key.shard) migrating to group \(gid): \(news)")
        }
        for move in arrived {
            // Most are over when they are heard of.
            let key = Key(shard: move.shard, epoch: move.epoch)
            if live[key]?.to == gid { live[key]?.outage = move.outageMs }
            if let place = history.lastIndex(where: { $0.key == key && $0.to == gid }) {
                history[place].outage = move.outageMs
            }
        }
    }

    // MARK: - Events

    private static func tell(_ changed: [Entry], _ events: inout EventLog) {
        for phase in [Answer.MovePhase.moving, .aborting, .collecting, .done, .rejected] {
            let moves = changed.filter { $0.phase == phase }.sorted { $0.key < $1.key }
            let severity: Answer.Event.Severity = phase == .rejected ? .warning : .info
            guard moves.count <= eventsAtOnceMax else {
                events.add(.move, severity, "\(moves.count) shards \(many(phase))")
                continue
            }
            for move in moves {
                events.add(.move, severity, group: move.to, shard: move.key.shard, sentence(move))
            }
        }
    }

    private static func many(_ phase: Answer.MovePhase) -> String {
        switch phase {
        case .moving: "start to move"
        case .collecting: "are served by their targets"
        case .done: "have moved"
        case .rejected: "stay at their sources: the migrations were aborted"
        case .aborting: "are aborting their migrations"
        }
    }

    private static func sentence(_ move: Entry) -> String {
        let shard = "shard \(move.key.shard)"
        return switch move.phase {
        case .moving: "\(shard) starts to move from group \(move.from) to group \(move.to)"
        case .collecting: "group \(move.to) serves \(shard); group \(move.from) still has its copy"
        case .done: "\(shard) has moved from group \(move.from) to group \(move.to)"
        case .rejected: "\(shard) was not migrated to group \(move.to); it stays with group \(move.from)"
        case .aborting: "the move of \(shard) to group \(move.to) is being aborted"
        }
    }
}
