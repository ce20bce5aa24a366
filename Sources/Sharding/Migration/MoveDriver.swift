internal import Bytes
public import Keyspace
public import RaftLog

/// What one replica of a group does about the shard map: it follows the map, brings what its log has mapped and its disk
/// lacks, and, while it leads, adopts shards that nobody had, brings home those that move here, and tells the controller
/// who is in the group.
///
/// A value without time or I/O. The shell says what has changed (`observe`, `heard`), asks for `effects(now:)` after each
/// input and when `wakeAt` has come, carries the questions out, at once and side by side, and hands the answers back by
/// their numbers. An answer that comes after its question was given up is ignored.
///
/// Everything that must survive is in the logs: a driver that was just made begins at the top, and so does a leader that
/// was just elected. Nothing waits without end: every question has its patience, every round its own.
///
/// Invariants, of which the tests keep an eye:
/// - `activate` is proposed only after a quorum of voters of one membership has said that it has staged the shard.
/// - `collect` is asked for only after the log was read and has decided; for an activation after a quorum has applied it.
/// - Of one shard and epoch one try is under way. Of one source only so many shards are copied, and so many collected
///   (`MovePlaces`); what is frozen or to be ended waits for no copy.
public struct MoveDriver: Sendable {
    /// Commands that adopt shards, before their answers are awaited.
    private static let adoptionsAtOnce = 256
    private static let restAfterFailure: Milliseconds = 500
    private static let mapRest: Milliseconds = 200
    private static let foreignRest: Milliseconds = 10_000
    private static let recordsRest: Milliseconds = 100
    private static let reportRest: Milliseconds = 1_000
    private static let sweepInterval: Milliseconds = 5_000
    private static let sessionsInterval: Milliseconds = 10_000
    private static let endingsRest: Milliseconds = 100
    /// A group that can't bring a shard home for so long has the move ended, if the shard isn't frozen for it.
    public static let patienceDefault: Milliseconds = 600_000

    private enum Owner: Hashable {
        case map, records, upkeep, group, missing, sessions, sweep, endings, target(GroupID)
        case move(ShardEpoch, UInt64)
    }

    private let own: GroupID
    private let clusterID: [UInt8]
    private var standing: Standing
    public private(set) var map: ShardMap?
    /// The map's moves into this group.
    private var homeward: [(shard: ShardID, move: ShardMap.Move)] = []
    private var effects = Effects()

    private var asked: [UInt64: (question: MoveQuestion, owner: Owner, until: Milliseconds)] = [:]
    private var lastID: UInt64 = 0

    private var mapAt: Milliseconds = 0
    /// As of the last look in this term; `nil`: to be read.
    private var records: [ShardID: ShardRecord]?
    private var recordsAt: Milliseconds = 0
    private var upkeepFailed = false
    /// The membership that the controller was last told.
    private var reported: LogIndex = 0
    private var reportAt: Milliseconds = 0
    /// What it said last, if it didn't take them.
    private var refusal: MoveAnswer.Failure?
    private var moves: [ShardEpoch: (move: ShardMove, attempt: UInt64)] = [:]
    /// Than when the moves were last woken: one may wait for somebody who has gone.
    private var hasOtherMembers = false
    private var tries = MoveTries()
    /// The last failed attempt of each migration. Status reports it while no attempt is running.
    private var failedMoves: [ShardEpoch: ShardMove] = [:]
    /// The log has said in this term which moves earlier leaders have begun.
    private var hasInherited = false
    private var endings: MoveEndings
    /// The map of whose endings the controller was last told, and when to look again.
    private var endedMap: UInt64?
    private var endingsAt: Milliseconds = 0
    /// Shards that have gone from here, and begin here with nothing: said once.
    private var begunEmpty: Set<ShardEpoch> = []
    private var missing: MissingShard?
    private var missingTried: MissingShard?
    private var missingAt: Milliseconds = 0
    private var sweepAt: Milliseconds
    private var sessionsAt: Milliseconds
    /// An entry for what is due has just been written.
    private var timeHasPassed = false
    /// When to go on, as of the last `effects`.
    private var alarm: Milliseconds = 0
    /// The tries of a term that is over, until `effects` tells the time.
    private var cutShort: [ShardMove] = []
    package var limits = CopyLimits()
    /// How long a move may come no further before it is ended; `nil`: without end.
    public var patience: Milliseconds? {
        get { endings.targets.patience }
        set { endings.targets.patience = newValue }
    }
    /// A known defect that is put back, for the simulator to find.
    package var plant: MovePlant?

    public init(group: GroupID, clusterID: [UInt8], _ standing: Standing, now: Milliseconds) {
        own = group
        self.clusterID = clusterID
        self.standing = standing
        endings = MoveEndings(of: group, patience: Self.patienceDefault)
        sweepAt = now + Self.sweepInterval
        sessionsAt = now + Self.sessionsInterval
    }

    // MARK: - Inputs

    /// The replica is this now. A leader of another term begins at the top.
    public mutating func observe(_ standing: Standing) {
        if standing.leads != self.standing.leads || standing.term != self.standing.term { forgetLeadership() }
        // Something else is lacking. (Whatever is staged here lets the same entry be tried again: no news.)
        if let name = standing.waitsFor, StagedShard.shard(ofName: name) != missingTried?.shard, missing == nil {
            missingAt = 0
        }
        if standing.membership.index != self.standing.membership.index { hasOtherMembers = true }
        self.standing = standing
    }

    /// What came of a question. Later answers to the same one are ignored.
    public mutating func heard(_ answer: MoveAnswer, to id: UInt64, now: Milliseconds) {
        guard let asked = asked.removeValue(forKey: id) else { return }
        switch asked.owner {
        case .map: mapAnswered(answer, now)
        case .records:
            guard case .records(let found, let begun) = answer else { return recordsAt = now + Self.recordsRest }
            records = found
            if !hasInherited { tries.inherit(begun) }
            hasInherited = true
        case .upkeep:
            if answer != .done { upkeepFailed = true }
            guard !isAsked(.upkeep) else { return }
            // What it has changed is looked up: whatever was void is not tried again at once.
            records = nil
            recordsAt = upkeepFailed ? now + Self.restAfterFailure : now
            upkeepFailed = false
        case .group: groupReported(answer, to: asked.question, now)
        case .missing:
            if var missing {
                let step = missing.heard(answer, now: now)
                self.missing = missing
                take(step, now)
            }
        case .sessions:
            if answer == .sessionIsDue(true) { ask(.command(.passTime), .sessions, now) }
            // One entry removes only so much.
            if answer == .done { (sessionsAt, timeHasPassed) = (min(sessionsAt, now + Self.endingsRest), true) }
        case .sweep:
            guard case .undecided(let found) = answer else { return }
            endings.hear(undecided: found, leads: standing.leads)
        case .endings: endingsAt = now + Self.restAfterFailure
        case .target(let gid):
            let hasLeader = if case .leader(.some) = answer { true } else { false }
            endings.targets.heard(hasLeader: hasLeader, gid, now: now)
        case .move(let shard, let attempt):
            guard var running = moves[shard], running.attempt == attempt else { return }
            let step = running.move.heard(answer, to: asked.question, standing.membership, now: now)
            moves[shard] = running
            take(step, of: shard, now)
        }
    }

    /// What follows from everything so far. `wakeAt` lies ahead afterwards.
    public mutating func effects(now: Milliseconds) -> Effects {
        while let move = cutShort.popLast() { tries.wasCutShort(move, patience: patience, now: now) }
        for id in asked.filter({ $0.value.until <= now }).keys.sorted() {
            heard(.failed(MoveAnswer.Failure("the request timed out")), to: id, now: now)
        }
        follow(now)
        bringMissing(now)
        if now >= sweepAt {
            sweepAt = now + Self.sweepInterval
            if !isAsked(.sweep) { ask(.sweep, .sweep, now) }
        }
        if now >= sessionsAt {
            sessionsAt = now + Self.sessionsInterval
            if standing.leads, !isAsked(.sessions) { ask(.sessions(isBehind: timeHasPassed), .sessions, now) }
            timeHasPassed = false
        }
        // Those that end make room for others of their source.
        wakeMoves(now)
        beginCollecting(now)
        passOffice(now)
        if let known = map?.groups[own] { effects.isKnown = !isRebootstrapped(known) }
        if standing.leads, let map { lead(map, now) }
        setAlarm(now)
        defer { effects = Effects() }
        return effects
    }

    /// When `effects` is to be asked for, unless an input comes before.
    public var wakeAt: Milliseconds { alarm }

    /// Moves that are under way here.
    public var running: Set<ShardEpoch> { Set(moves.keys) }

    /// The migrations that are running or waiting for a retry, for status and metrics.
    public func arrivals(now: Milliseconds) -> [NodeStatus.Arrival] {
        let reported: [ShardEpoch: ShardMove] = moves.mapValues(\.move).merging(failedMoves) { running, _ in running }
        return reported.sorted { $0.key.shard < $1.key.shard }.map { shard, move in
            NodeStatus.Arrival(
                shard: shard.shard, epoch: shard.epoch, from: move.from, step: move.step, behindBytes: move.bytesLeft,
                sinceMs: now - min(now, move.times.began))
        }
    }

    // MARK: - The map

    private mutating func follow(_ now: Milliseconds) {
        guard now >= mapAt, !isAsked(.map) else { return }
        ask(.map(newerThan: map?.number), .map, now)
    }

    private mutating func mapAnswered(_ answer: MoveAnswer, _ now: Milliseconds) {
        guard case .map(let next) = answer else {
            // Without a controller the group serves what it has.
            mapAt = now + Self.mapRest
            return
        }
        guard next.clusterID == clusterID else {
            // Controllers that know nothing of this cluster have nothing to say here.
            effects.notes.append(.foreignControllers(theirs: next.clusterID, own: clusterID))
            mapAt = now + Self.foreignRest
            return
        }
        // One with a lower number, or the same and other contents, is of controllers that were recovered by force: theirs is
        // the word from now on.
        guard next != map else {
            mapAt = now + Self.mapRest
            return
        }
        map = next
        endings.hear(next, after: homeward.map { ShardEpoch(shard: $0.shard, epoch: $0.move.epoch) }, now: now)
        homeward = next.moves.filter { $0.move.to == own }
        let incoming: Set<ShardEpoch> = Set(homeward.map { ShardEpoch(shard: $0.shard, epoch: $0.move.epoch) })
        tries.keep(incoming)
        failedMoves = failedMoves.filter { incoming.contains($0.key) }
        effects.map = next
        // What was read before the map came isn't judged by it.
        asked = asked.filter { $0.value.owner != .records }
        effects.asks.removeAll { asked[$0.id] == nil }
        records = nil
        recordsAt = now
    }

    /// Whether this group started on other directories than those that hold its data.
    private func isRebootstrapped(_ known: ShardMap.Group) -> Bool {
        guard !standing.identity.isEmpty else { return false }
        guard known.identity.isEmpty else { return known.identity != standing.identity }
        // A restore by release 0.2.0 records no identity, but its memberships start above index 0.
        return standing.leads && standing.membership.index == 0 && known.membershipIndex > 0
    }

    // MARK: - A leader

    private mutating func forgetLeadership() {
        cutShort += moves.values.map(\.move)
        moves = [:]
        failedMoves = [:]
        hasInherited = false
        records = nil
        recordsAt = 0
        upkeepFailed = false
        let kept: Set<Owner> = [.map, .missing, .sweep]
        asked = asked.filter { kept.contains($0.value.owner) }
        effects.asks.removeAll { asked[$0.id] == nil }
    }

    private mutating func lead(_ map: ShardMap, _ now: Milliseconds) {
        guard let known = map.groups[own] else {
            // It may join again as it first did.
            reported = 0
            keepUp(map, isCertain: false, now)
            // What it was copying when it left is over.
            return endMoves(map, now)
        }
        let identity = standing.identity
        // Starting with empty shards would report acknowledged keys as absent.
        if isRebootstrapped(known) { return }
        if known.hasRemoved(standing.id, of: standing.membership, identity: identity) { return }
        let isCertain = known.identity == identity || identity.isEmpty
        // Nodes that were given up must not claim their group again.
        let mayReport: Bool =
            known.hasReported || records.map { !map.hasGivenUp(own, identity: identity, records: $0) } == true
        keepUp(map, isCertain: isCertain, now)
        guard mayReport else { return }
        reportGroup(known, now)
        // What the map knows nothing of yet takes no part in moves: it may be forgotten again.
        if isCertain {
            watchTargets(map, now)
            endMoves(map, now)
            beginMoves(map, now)
        }
    }

    /// What the map wants of the records here, once they have been read. What these commands change is looked up again.
    private mutating func keepUp(_ map: ShardMap, isCertain: Bool, _ now: Milliseconds) {
        guard !isAsked(.upkeep) else { return }
        guard let records else {
            if now >= recordsAt, !isAsked(.records) { ask(.records, .records, now) }
            return
        }
        if plant != .servesOverruled { freezeOverruled(map, records, now) }
        if isCertain { adopt(map, records, now) }
        if plant == .unfreezesOnTimeout { unfreeze(records, now) }
    }

    /// Shards that were given to this group with nothing in them: nothing to copy. Others come by a move.
    private mutating func adopt(_ map: ShardMap, _ records: [ShardID: ShardRecord], _ now: Milliseconds) {
        invariant(
            standing.identity.isEmpty || map.groups[own]?.identity == standing.identity,
            "group \(own) is to begin with empty shards, and map \(map.number) knows it by other disks")
        let given = map.shardIDs.lazy.filter { [own, plant] shard in
            guard map[shard].gid == own, map[shard].isBlank else { return false }
            guard let record = records[shard], plant != .adoptsTwice else { return true }
            if record.isVoid(afterResetAt: map.resetEpochs[shard]) { return false }
            return record.beginsAnew(under: map[shard].epoch) && plant != .staysGone
        }
        for shard in given.prefix(Self.adoptionsAtOnce) {
            let epoch = ShardEpoch(shard: shard, epoch: map[shard].epoch)
            if records[shard]?.state == .gone, begunEmpty.insert(epoch).inserted {
                effects.notes.append(.beginsEmpty(epoch))
            }
            ask(.command(.adopt(epoch, shardCount: map.shardCount)), .upkeep, now)
        }
    }

    /// A planted defect: what is frozen here for longer than a failure rests is served again.
    private mutating func unfreeze(_ records: [ShardID: ShardRecord], _ now: Milliseconds) {
        for (shard, record) in records.sorted(by: { $0.key < $1.key }) {
            guard case .frozen(_, let epoch) = record.state else { continue }
            ask(.command(.unfreeze(ShardEpoch(shard: shard, epoch: epoch))), .upkeep, now)
        }
        // Looked at again, so that what was frozen meanwhile is seen.
        if !isAsked(.upkeep) {
            self.records = nil
            recordsAt = now + Self.restAfterFailure
        }
    }

    /// Two groups must not answer for one shard. The frozen copy stays, for an operator to look at.
    private mutating func freezeOverruled(
        _ map: ShardMap, _ records: [ShardID: ShardRecord], _ now: Milliseconds
    ) {
        for (shard, record) in records.sorted(by: { $0.key < $1.key }) {
            guard let row = map.row(shard), record.isOverruled(by: row.gid, epoch: row.epoch, own: own) else {
                continue
            }
            let epoch = ShardEpoch(shard: shard, epoch: row.epoch)
            effects.notes.append(.overruled(epoch, by: row.gid))
            ask(.command(.freeze(epoch, to: row.gid)), .upkeep, now)
        }
    }

    /// Clients find the group by the map: after a change of members the map must follow.
    private mutating func reportGroup(_ known: ShardMap.Group, _ now: Milliseconds) {
        guard now >= reportAt, !isAsked(.group) else { return }
        let (membership, identity) = (standing.membership, standing.identity)
        let isNew = known.identity != identity && !identity.isEmpty
        guard isNew || (membership.index > 0 && reported < membership.index) else { return }
        let addresses = membership.members.map(\.address)
        guard isNew || known.addresses != addresses else {
            reported = membership.index
            return
        }
        ask(
            .reportGroup(addresses: addresses, membershipIndex: membership.index, identity: identity), .group, now)
    }

    private mutating func groupReported(_ answer: MoveAnswer, to question: MoveQuestion, _ now: Milliseconds) {
        guard case .reportGroup(let addresses, let index, _) = question else { return }
        if answer == .done {
            effects.notes.append(.mapNames(addresses))
            (reported, refusal) = (index, nil)
            // The map that says so is on its way.
            reportAt = now + Self.mapRest
            return
        }
        if answer.failure != refusal { effects.notes.append(.addressesRefused(answer.failure)) }
        refusal = answer.failure
        // Another group may have had an address before, and the map may not know yet that it has it no more.
        reportAt = now + (answer.failure.isForGood ? Self.foreignRest : Self.reportRest)
    }

    // MARK: - Moves

    private func places(of gid: GroupID) -> MovePlaces {
        MovePlaces(moves.values.lazy.map(\.move).filter { $0.from == gid }, limit: limits.movesAtOnce)
    }

    private mutating func beginMoves(_ map: ShardMap, _ now: Milliseconds) {
        let due = homeward.map { (shard: ShardEpoch(shard: $0.shard, epoch: $0.move.epoch), move: $0.move) }
            .filter { moves[$0.shard] == nil && !tries.rests($0.shard, now: now) }
        var places: [GroupID: MovePlaces] = [:]
        // What has been begun comes first: its writes cost more until it is over.
        for (shard, move) in due.filter({ tries.mayBeFrozen($0.shard) }) + due.filter({ !tries.mayBeFrozen($0.shard) })
        {
            let taken = places[move.from] ?? self.places(of: move.from)
            places[move.from] = taken
            // What has arrived by the map's word isn't given back: if it is lacking here, the source's copy is all there is.
            let isStuck = move.phase == .moving && tries.isStuck(shard, patience: patience)
            let aim: ShardMove.Aim = move.phase.isEnding ? .abort : isStuck ? .giveUp : .arrive
            guard taken.mayCopy || taken.mayLook && (aim != .arrive || tries.wantsLook(shard, now: now)),
                let source = source(of: move, map)
            else { continue }
            let begun = ShardMove(
                shard, from: source, to: standing.id, shardCount: map.shardCount, aim: aim,
                hasPlace: taken.mayCopy, hasOfferedOffice: tries.hasOfferedOffice(shard), limits: limits, plant: plant,
                now: now)
            places[move.from]?.add(begun)
            lastID += 1
            moves[shard] = (begun, lastID)
            ask(begun.first, .move(shard, lastID), now)
        }
    }

    private mutating func beginCollecting(_ now: Milliseconds) {
        var full: Set<GroupID> = []
        let queued = moves.filter(\.value.move.waitsToCollect).keys
        for shard in queued.sorted(by: { ($0.shard, $0.epoch) < ($1.shard, $1.epoch) }) {
            guard var running = moves[shard], !full.contains(running.move.from) else { continue }
            guard places(of: running.move.from).mayCollect else {
                full.insert(running.move.from)
                continue
            }
            let step = running.move.beginCollecting(standing.membership)
            moves[shard] = running
            take(step, of: shard, now)
        }
    }

    /// Not while a shard is frozen for this leader: the next one would begin that move at the top.
    private mutating func passOffice(_ now: Milliseconds) {
        let waiting = moves.filter(\.value.move.waitsToPassOffice).keys
        guard !waiting.isEmpty, !moves.values.contains(where: { $0.move.step == .deciding }) else { return }
        for shard in waiting.sorted(by: { ($0.shard, $0.epoch) < ($1.shard, $1.epoch) }) {
            if let step = moves[shard]?.move.passOffice(now: now) { take(step, of: shard, now) }
        }
    }

    private mutating func watchTargets(_ map: ShardMap, _ now: Milliseconds) {
        for gid in endings.targetsToAsk(now: now) where !isAsked(.target(gid)) {
            ask(.leader(of: gid, at: map.groups[gid]?.addresses ?? []), .target(gid), now)
        }
    }

    /// Moves that end without arriving (decision 0028). What this group is to bring home
    /// its log rejects, on a try of its own. What it is to hand over it keeps by its own word, as long as it isn't frozen.
    private mutating func endMoves(_ map: ShardMap, _ now: Milliseconds) {
        for (number, move) in homeward where move.phase.isEnding {
            let shard = ShardEpoch(shard: number, epoch: move.epoch)
            guard let running = moves[shard], running.move.aim != .abort else { continue }
            // What a source that was given up had may be here: then it is not for us to reject it.
            if move.from == .none, running.move.knowsFrozen { continue }
            moves[shard] = nil
            tries.endRest(shard)
        }
        guard let records, !isAsked(.upkeep) else { return }
        let ending = endings.unwanted(in: records, now)
        let commands = endings.commands(map, records, ending, plant: plant, notes: &effects.notes)
        for command in commands.prefix(Self.adoptionsAtOnce) { ask(.command(command), .upkeep, now) }
        guard !isAsked(.upkeep), !isAsked(.endings), now >= endingsAt || endedMap != map.number else { return }
        endedMap = map.number
        var isWaiting = false
        for (number, move) in ending {
            let shard = ShardEpoch(shard: number, epoch: move.epoch)
            guard let record = records[number], record.state == .serving, record.rejectedEpoch >= move.epoch else {
                isWaiting = true
                continue
            }
            ask(.report(shard, move.phase == .rejected ? .collected : .rejected), .endings, now)
        }
        guard isWaiting else { return }
        // Its target has the last word, and may have said it to this log, and to nobody else.
        endingsAt = now + Self.reportRest
        self.records = nil
        recordsAt = endingsAt
    }

    /// Where the shard comes from; nobody, if what that group had was given up. `nil`: the map doesn't know the group.
    private func source(of move: ShardMap.Move, _ map: ShardMap) -> SourceGroup? {
        guard move.from != .none else {
            return SourceGroup(party: Party(clusterID: clusterID, gid: .none, identity: []), addresses: [])
        }
        return map.groups[move.from].map { source(move.from, $0) }
    }

    private mutating func wakeMoves(_ now: Milliseconds) {
        let due = moves.filter { hasOtherMembers || $0.value.move.wakeAt(standing.membership) ?? .max <= now }.keys
        hasOtherMembers = false
        for shard in due.sorted(by: { ($0.shard, $0.epoch) < ($1.shard, $1.epoch) }) {
            guard var running = moves[shard] else { continue }
            let step = running.move.woken(standing.membership, now: now)
            moves[shard] = running
            take(step, of: shard, now)
        }
    }

    private func source(_ gid: GroupID, _ group: ShardMap.Group) -> SourceGroup {
        SourceGroup(
            party: Party(clusterID: clusterID, gid: gid, identity: group.identity), addresses: group.addresses)
    }

    private mutating func take(_ step: ShardMove.Step, of shard: ShardEpoch, _ now: Milliseconds) {
        guard let (move, attempt) = moves[shard] else { return }
        switch step {
        case .wait: break
        case .ask(let questions):
            if let note = move.note { effects.notes.append(note) }
            for question in questions { ask(question, .move(shard, attempt), now) }
        case .done(let hashes):
            if let hashes { effects.notes.append(.arrived(shard, from: move.from, hashes, move.times)) }
            moves[shard] = nil
            failedMoves[shard] = nil
            tries.succeeded(shard, now: now)
        case .yields:
            moves[shard] = nil
            tries.yielded(shard, now: now)
        case .failed(let failure):
            effects.notes.append(.waits(shard, from: move.from, failure))
            // Its place goes to another one meanwhile.
            moves[shard] = nil
            if map?.row(shard.shard)?.move?.epoch == shard.epoch { failedMoves[shard] = move }
            tries.failed(move, failure, patience: patience, now: now)
        }
    }

    // MARK: - A replica that lacks a shard

    private mutating func bringMissing(_ now: Milliseconds) {
        guard missing == nil, now >= missingAt, let name = standing.waitsFor,
            let shard = StagedShard.shard(ofName: name)
        else { return }
        var from: SourceGroup?
        if let map, let move = map.row(shard.shard)?.move, move.epoch == shard.epoch,
            let group = map.groups[move.from]
        {
            from = source(move.from, group)
        }
        let party = Party(clusterID: clusterID, gid: own, identity: standing.identity)
        var begun = MissingShard(shard, from: from, to: party, standing, after: missingTried)
        let step = begun.begin()
        missing = begun
        take(step, now)
    }

    private mutating func take(_ step: MissingShard.Step, _ now: Milliseconds) {
        switch step {
        case .ask(let question, let note):
            if let note { effects.notes.append(note) }
            ask(question, .missing, now)
        case .over(let note):
            if let note { effects.notes.append(note) }
            missingTried = missing.take()
            // A snapshot that doesn't reach beyond the entry comes to nothing: not again at once.
            missingAt = now + Self.restAfterFailure
        }
    }

    // MARK: - Questions and time

    private mutating func ask(_ question: MoveQuestion, _ owner: Owner, _ now: Milliseconds) {
        lastID += 1
        asked[lastID] = (question, owner, now + question.patience)
        effects.asks.append(Ask(id: lastID, question: question))
    }

    private func isAsked(_ owner: Owner) -> Bool { asked.values.contains { $0.owner == owner } }

    private mutating func setAlarm(_ now: Milliseconds) {
        var next = min(sweepAt, sessionsAt)
        // What is due by now has been seen to, or waits for an input.
        func at(_ time: Milliseconds) { if time > now { next = min(next, time) } }
        for asked in asked.values { at(asked.until) }
        at(mapAt)
        at(missingAt)
        if standing.leads {
            at(recordsAt)
            at(reportAt)
            if endings.areOrdered { at(endingsAt) }
            if let time = endings.wakeAt { at(time) }
            if let time = tries.wakeAt(after: now) { at(time) }
            for running in moves.values { if let time = running.move.wakeAt(standing.membership) { at(time) } }
        }
        alarm = next
        invariant(alarm > now, "the alarm of group \(own) rings in the past: \(alarm), and it is \(now)")
    }
}
