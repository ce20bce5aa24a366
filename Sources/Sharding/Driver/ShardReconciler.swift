internal import Bytes
internal import Keyspace
internal import RaftLog

/// Makes a leader's shard records agree with the shard map where no data moves: it adopts empty shards, freezes
/// overruled ones, and ends aborted migrations.
struct ShardReconciler: Sendable {
    private static let commandsMax: Int = 256
    private static let retryDelay: Milliseconds = 500
    private static let readRetryDelay: Milliseconds = 100
    private static let abortPollInterval: Milliseconds = 1_000

    private let gid: GroupID
    var aborts: MoveEndings
    var plant: MovePlant?
    /// Read in this term and under this map.
    private(set) var records: [ShardID: ShardRecord]?
    private var readAt: Milliseconds = 0
    private var hasFailedCommand: Bool = false
    /// The map whose aborts were reported last, and the time to report again.
    private var reportedMap: UInt64?
    private var reportAt: Milliseconds = 0
    /// Logged once each.
    private var restartedEmpty: Set<ShardEpoch> = []

    init(_ gid: GroupID) { (self.gid, aborts) = (gid, MoveEndings(of: gid, patience: GroupDriver.moveTimeoutDefault)) }

    var wakeTimes: [Milliseconds] { [readAt, aborts.areOrdered ? reportAt : nil, aborts.wakeAt].compactMap(\.self) }

    mutating func rereadRecords(at time: Milliseconds) { (records, readAt) = (nil, time) }

    mutating func loseLeadership() {
        rereadRecords(at: 0)
        hasFailedCommand = false
    }

    mutating func handle(
        _ response: DriverResponse, for owner: PendingRequests.Owner, _ requests: PendingRequests, now: Milliseconds
    ) {
        switch (owner, response) {
        case (.records, .records(let found, _)): records = found
        case (.records, _): readAt = now + Self.readRetryDelay
        case (.commands, _):
            if response != .done { hasFailedCommand = true }
            guard !requests.has(.commands) else { return }
            rereadRecords(at: exchange(&hasFailedCommand, with: false) ? now + Self.retryDelay : now)
        case (.abortReports, _): reportAt = now + Self.retryDelay
        case (.target(let target), .leader(.some)): aborts.targets.handle(hasLeader: true, target, now: now)
        case (.target(let target), _): aborts.targets.handle(hasLeader: false, target, now: now)
        default: break
        }
    }

    // MARK: - Ownership

    /// - Parameter mayAdopt: the map lists this group's identity.
    mutating func reconcile(_ map: ShardMap, mayAdopt: Bool, _ requests: inout PendingRequests, now: Milliseconds) {
        guard !requests.has(.commands) else { return }
        guard let records else {
            if now >= readAt, !requests.has(.records) { requests.send(.records, for: .records, now: now) }
            return
        }
        let sorted = records.sorted { $0.key < $1.key }
        var commands: [GroupCommand] = []
        // Two groups must not serve one shard. The frozen copy stays for the operator.
        for (number, record) in sorted where plant != .servesOverruled {
            guard let row = map.row(number), record.isOverruled(by: row.gid, epoch: row.epoch, own: gid) else {
                continue
            }
            let shard = ShardEpoch(shard: number, epoch: row.epoch)
            requests.log(.overruled(shard, by: row.gid))
            commands.append(.freeze(shard, to: row.gid))
        }
        if mayAdopt { commands += adoptions(map, records, &requests) }
        if plant == .unfreezesOnTimeout {
            for (number, record) in sorted {
                if case .frozen(_, let epoch) = record.state {
                    commands.append(.unfreeze(ShardEpoch(shard: number, epoch: epoch)))
                }
            }
            if commands.isEmpty { rereadRecords(at: now + Self.retryDelay) }
        }
        for command in commands { requests.send(.command(command), for: .commands, now: now) }
    }

    private mutating func adoptions(
        _ map: ShardMap, _ records: [ShardID: ShardRecord], _ requests: inout PendingRequests
    )
        -> [GroupCommand]
    {
        let empty = map.shardIDs.filter { number in
            guard map[number].gid == gid, map[number].isBlank else { return false }
            guard let record = records[number], plant != .adoptsTwice else { return true }
            if record.isVoid(afterResetAt: map.resetEpochs[number]) { return false }
            return record.beginsAnew(under: map[number].epoch) && plant != .staysGone
        }
        return empty.prefix(Self.commandsMax).map { number in
            let shard = ShardEpoch(shard: number, epoch: map[number].epoch)
            if records[number]?.state == .gone, restartedEmpty.insert(shard).inserted {
                requests.log(.beginsEmpty(shard))
            }
            return .adopt(shard, shardCount: map.shardCount)
        }
    }

    // MARK: - Aborts

    mutating func probeTargets(_ map: ShardMap, _ requests: inout PendingRequests, now: Milliseconds) {
        for target in aborts.targetsToAsk(now: now) where !requests.has(.target(target)) {
            requests.send(.leader(of: target, at: map.groups[target]?.addresses ?? []), for: .target(target), now: now)
        }
    }

    /// A source may abort a migration by itself until it has frozen the shard.
    mutating func finishAborts(_ map: ShardMap, _ requests: inout PendingRequests, now: Milliseconds) {
        guard let records, !requests.has(.commands) else { return }
        let aborting = aborts.unwanted(in: records, now)
        let commands = aborts.commands(map, records, aborting, plant: plant, notes: &requests.effects.notes)
        for command in commands.prefix(Self.commandsMax) { requests.send(.command(command), for: .commands, now: now) }
        guard commands.isEmpty, !requests.has(.abortReports), now >= reportAt || reportedMap != map.number else {
            return
        }
        reportedMap = map.number
        for (number, move) in aborting {
            if let record = records[number], record.state == .serving, record.rejectedEpoch >= move.epoch {
                let shard = ShardEpoch(shard: number, epoch: move.epoch)
                requests.send(
                    .report(shard, move.phase == .rejected ? .collected : .rejected), for: .abortReports, now: now)
            } else {
                // The target decides, and may notify only this group.
                reportAt = now + Self.abortPollInterval
                rereadRecords(at: reportAt)
            }
        }
    }
}
