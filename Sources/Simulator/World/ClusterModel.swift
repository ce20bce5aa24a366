internal import FlotillaDataModel
internal import FlotillaSharding
internal import Keyspace
internal import RaftLog

/// What the logs of all groups mean together, command by command, in the order in which some replica first applies them:
/// who serves each shard under which epoch, and every write of a session once, with one answer, wherever its shard is. It
/// is told what the replicas make of each entry, and objects.
struct ClusterModel {
    /// Where a shard is, by the word of the logs.
    enum Place: Equatable {
        case served(by: GroupID, epoch: UInt64)
        /// On its way to a group, under the epoch of its move; nobody serves it.
        case frozen(at: GroupID, move: ShardEpoch, to: GroupID)
        /// With all disks of the group that served it under this epoch.
        case lost(epoch: UInt64)
    }

    /// What a shard has at one moment.
    private struct Copy {
        var values: [[UInt8]: KeyModel.Held] = [:]
        var versions: [[UInt8]: (version: UInt64, isWritten: Bool)] = [:]
        var time: UInt64?
        /// Writes that had been executed, in any shard.
        var executions = 0
    }

    let shardCount: Int
    private(set) var values: [[UInt8]: KeyModel.Held] = [:]
    /// What keys were read with last, and whether they were written since.
    private var versions: [[UInt8]: (version: UInt64, isWritten: Bool)] = [:]
    /// Whether versions must stay unique when a shard loses writes.
    var keepsVersionsUnique: Bool = false
    /// The highest version that a lost write of a key was read with.
    private var lostVersions: [[UInt8]: UInt64] = [:]
    /// Keys that were written since they lost writes.
    private var rewritten: Set<[UInt8]> = []
    private var times: [ShardID: UInt64] = [:]
    private(set) var places: [ShardID: Place] = [:]
    /// Moves for which a source has frozen its shard.
    private var sources: [ShardEpoch: GroupID] = [:]
    /// Moves that a target has activated.
    private(set) var activated: [ShardEpoch: GroupID] = [:]
    private var rejected: Set<ShardEpoch> = []
    private var forced: Set<ShardEpoch> = []
    /// Moves that were forced after their target had begun to decide, with that target.
    private(set) var overruled: [ShardEpoch: GroupID] = [:]
    /// Those of them whose target hasn't given its copy up yet.
    private var lingering: Set<ShardEpoch> = []
    /// The freezes by which groups have done so.
    private var givenUp: [GroupID: Set<ShardEpoch>] = [:]
    private var collected: Set<ShardEpoch> = []
    /// What was frozen for a move, as long as its source has it.
    private var copies: [ShardEpoch: Copy] = [:]
    /// Moves whose activation was lost with their target.
    private var undone: Set<ShardEpoch> = []
    private var executed: [ClusterHistory.Stamp: (reply: GroupReply, shard: ShardID, number: Int)] = [:]
    private var executions = 0

    init(shardCount: Int) { self.shardCount = shardCount }

    /// What a key has at a time of its shard; `nil`: it is absent.
    func value(of key: [UInt8], at time: UInt64) -> [UInt8]? {
        guard let held = values[key], held.end.map({ $0 > time }) ?? true else { return nil }
        return held.value
    }

    mutating func setExpiry(of key: [UInt8], to expiry: UInt64) { values[key]?.end = expiry }

    enum Finding {
        case nothing
        /// The write with this stamp has happened now.
        case executed(ClusterHistory.Stamp, ObservedOperation.Outcome)
        /// An attempt after the one that was executed.
        case repeated
        /// The source has frozen a shard.
        case frozen(ShardEpoch)
        case activated(ShardEpoch, Activation)
        /// The source has removed its copy.
        case collected(ShardEpoch, by: GroupID)
        /// Keys have gone, whoever had written them.
        case cleared([[UInt8]])
        /// A shard is served again as it was earlier, or empty: these writes were lost.
        case setBack(ShardID, [ClusterHistory.Stamp])
        case objection(String)
    }

    mutating func apply(_ entry: Entry, _ reply: GroupReply, of gid: GroupID) -> Finding {
        guard let command = try? GroupCommand(encoded: entry.payload) else { return .nothing }
        switch (command.releasedRequest, reply) {
        case (.write(let key, let operation, let stamp?), .key(let answered)):
            return write(
                [KeyStep(key, .read)], .write(operation), ClusterHistory.Stamp(stamp), reply, .written(answered), at: 0,
                entry.index, of: gid)
        case (.write(let key, let operation, let stamp?), .put):
            return write(
                [KeyStep(key, .read)], .write(operation), ClusterHistory.Stamp(stamp), reply, .written(.put), at: 0,
                entry.index, of: gid)
        case (.transact(let transaction, let stamp?), .transacted(let answered)):
            return write(
                transaction.steps, ObservedOperation.Call(transaction), ClusterHistory.Stamp(stamp), reply,
                ObservedOperation.outcome(answered.released), at: answered.time, entry.index, of: gid)
        default: break
        }
        switch (command, reply) {
        case (.clear(let shard, let last), .cleared(let through)):
            return clear(shard, from: last, through: through, entry.index, gid)
        case (.adopt(let shard, _), .stepped), (.reset(let shard), .stepped):
            lingering.subtract(overruledMoves(of: shard.shard, at: gid).filter { $0.epoch < shard.epoch })
            return adopt(shard, gid)
        case (.freeze(let shard, let target), .stepped): return freeze(shard, to: target, gid)
        case (.unfreeze(let shard), .stepped): return unfreeze(shard, gid)
        case (.activate(let shard, let activation), .stepped): return activate(shard, activation, gid)
        case (.reject(let shard), .stepped):
            rejected.insert(shard)
            lingering.remove(shard)
            overruled[shard] = nil
            return .nothing
        case (.collect(let shard), .stepped): return collect(shard, gid)
        case (.abandon(let shard), .stepped): return abandon(shard, gid)
        case (.thaw(let shard), .stepped): return thaw(shard, gid)
        default: return .nothing
        }
    }

    /// By the names that a call on the key gives them.
    private func contents(with key: [UInt8]) -> KeyModel.Contents {
        guard key.starts(with: [UInt8(ascii: "{")]) else { return values[key].map { [[]: $0] } ?? [:] }
        let tag = key.prefix { $0 != UInt8(ascii: "}") }
        return values.filter { $0.key.starts(with: tag) }
    }

    private mutating func replace(_ before: KeyModel.Contents, by after: KeyModel.Contents, with key: [UInt8]) {
        for name in before.keys { values[name.isEmpty ? key : name] = nil }
        for (name, held) in after { values[name.isEmpty ? key : name] = held }
    }

    /// What the administrator deletes, whatever it is.
    private mutating func clear(
        _ shard: ShardID, from last: [UInt8], through: [UInt8]?, _ index: LogIndex, _ gid: GroupID
    ) -> Finding {
        if mayServeOverruled(shard, at: gid) { return .nothing }
        guard case .served(gid, _)? = places[shard] else {
            return .objection("entry \(index) of group \(gid) clears shard \(shard), which is \(describe(shard))")
        }
        let names = values.keys.filter { name in
            Slot.shard(of: name, shardCount: shardCount) == shard && last.lexicographicallyPrecedes(name)
                && through.map { !$0.lexicographicallyPrecedes(name) } ?? true
        }
        for name in names {
            values[name] = nil
            versions[name] = (versions[name]?.version ?? 0, true)
        }
        return .cleared(names.sorted { $0.lexicographicallyPrecedes($1) })
    }

    private mutating func write(
        _ steps: [KeyStep], _ call: ObservedOperation.Call, _ write: ClusterHistory.Stamp, _ reply: GroupReply,
        _ answered: ObservedOperation.Outcome, at time: UInt64, _ index: LogIndex, of gid: GroupID
    ) -> Finding {
        let key = steps[0].key
        let shard = Slot.shard(of: key, shardCount: shardCount)
        // It was in the log when the group was lost.
        if mayServeOverruled(shard, at: gid) { return .nothing }
        guard case .served(gid, _)? = places[shard] else {
            return .objection(
                "entry \(index) of group \(gid) takes a write of shard \(shard), which is \(describe(shard))")
        }
        if let first = executed[write]?.reply {
            guard first != reply else { return .repeated }
            return .objection("entry \(index) answers \(reply) to a write that was answered \(first)")
        }
        let before = contents(with: key)
        let (after, expected) = KeyModel.execute(call, on: before, at: time) { hasVersion($0, reply) }
        guard expected == answered else {
            return .objection("entry \(index) answers \(answered), where \(expected) is right")
        }
        replace(before, by: after, with: key)
        if time > 0 {
            if let before = times[shard], time < before {
                return .objection("entry \(index) goes by \(time), and shard \(shard) was at \(before) already")
            }
            times[shard] = time
        }
        if let objection = checkVersions(of: steps, reply, index) { return objection }
        executions += 1
        executed[write] = (reply, shard, executions)
        return .executed(write, answered)
    }

    /// Whether a key has the version that a guard wants. What was read without an entry of the log may be newer than what is
    /// known of here: then the group's word counts.
    private func hasVersion(_ expected: KeyGuard, _ reply: GroupReply) -> Bool {
        guard case .version(let wanted) = expected.condition, let (version, isWritten) = versions[expected.key],
            wanted <= version || !isWritten
        else {
            if case .transacted(let outcome) = reply { return outcome.isCarriedOut || !outcome.answers.isEmpty }
            return false
        }
        return wanted == version && !isWritten
    }

    /// Versions grow with each write and with nothing else, wherever the shard is.
    private mutating func checkVersions(of steps: [KeyStep], _ reply: GroupReply, _ index: LogIndex) -> Finding? {
        func wrote(_ key: [UInt8]) {
            versions[key] = (versions[key]?.version ?? 0, true)
            rewritten.insert(key)
        }
        if case .put(let version) = reply {
            let key = steps[0].key
            guard version > max(versions[key]?.version ?? 0, lostVersions[key] ?? 0) else {
                return .objection("entry \(index) puts version \(version), which is not above the earlier ones")
            }
            versions[key] = (version, false)
            rewritten.insert(key)
            return nil
        }
        guard case .transacted(let outcome) = reply else {
            if case .key(let answer) = reply, answer.hasChanged { wrote(steps[0].key) }
            return nil
        }
        guard outcome.isCarriedOut else { return nil }
        // What one entry writes has one version.
        var own: Set<[UInt8]> = []
        for (step, answer) in zip(steps, outcome.released.answers) {
            guard case .value(_, _, let version) = answer else {
                guard answer.hasChanged else { continue }
                switch step.action {
                case .rename(let other, _), .copy(let other, _): wrote(other)
                case .check: continue
                case .limit(_, let condition) where condition.contains(.renewal): continue
                case .deleteAll, .deleteRange:
                    for name in versions.keys where name.starts(with: step.key) && values[name] == nil { wrote(name) }
                default: break
                }
                if case .copy = step.action {} else { wrote(step.key) }
                continue
            }
            // It answers with what it has written.
            if case .addDecimal = step.action { wrote(step.key) }
            let (latest, isWritten) = versions[step.key] ?? (0, true)
            if rewritten.contains(step.key), let lost = lostVersions[step.key], version <= lost {
                return .objection(
                    "entry \(index) reads a new value in version \(version), but lost writes reached \(lost)")
            }
            let isOwn = own.contains(step.key)
            guard isWritten ? version > latest || isOwn && version == latest : version == latest else {
                return .objection(
                    "entry \(index) reads \(String(decoding: step.key, as: UTF8.self)) in version \(version), and it "
                        + "\(isWritten ? "was written since" : "wasn't written since") it had \(latest)")
            }
            if isWritten, version > latest { own.insert(step.key) }
            versions[step.key] = (version, false)
        }
        return nil
    }

    // MARK: - Moves

    private mutating func adopt(_ shard: ShardEpoch, _ gid: GroupID) -> Finding {
        switch places[shard.shard] {
        case nil:
            places[shard.shard] = .served(by: gid, epoch: shard.epoch)
            return .nothing
        case .lost(let epoch)? where shard.epoch > epoch: return serve(shard, at: gid, from: Copy())
        // Only what nobody has any more, and nobody will bring home.
        case .frozen(_, let move, _)?
        where shard.epoch > move.epoch && copies[move] == nil && (forced.contains(move) || rejected.contains(move)):
            return serve(shard, at: gid, from: Copy())
        // Again: it changes nothing.
        case .served(gid, _)?, .frozen(gid, _, _)?: return .nothing
        case .served?, .frozen?, .lost?:
            // Late, from a group that has handed it on since.
            if sources.contains(where: { $0.key.shard == shard.shard && $0.key.epoch > shard.epoch && $0.value == gid })
            {
                return .nothing
            }
            return .objection("group \(gid) adopts \(shard), which is \(describe(shard.shard))")
        }
    }

    private mutating func freeze(_ shard: ShardEpoch, to target: GroupID, _ gid: GroupID) -> Finding {
        let ended = lingering.intersection(overruledMoves(of: shard.shard, at: gid)).filter { $0.epoch < shard.epoch }
        if !ended.isEmpty || givenUp[gid]?.contains(shard) == true {
            lingering.subtract(ended)
            givenUp[gid, default: []].insert(shard)
            return .nothing
        }
        // Again, perhaps long after: it changes nothing.
        if sources[shard] == gid { return .nothing }
        switch places[shard.shard] {
        case .served(gid, let epoch)? where epoch < shard.epoch:
            places[shard.shard] = .frozen(at: gid, move: shard, to: target)
            sources[shard] = gid
            copies[shard] = copy(of: shard.shard)
            return .frozen(shard)
        default: return .objection("group \(gid) freezes \(shard), which is \(describe(shard.shard))")
        }
    }

    private mutating func unfreeze(_ shard: ShardEpoch, _ gid: GroupID) -> Finding {
        guard rejected.contains(shard) else {
            return .objection("group \(gid) serves \(shard) again, and no group has rejected its move")
        }
        if case .frozen(gid, shard, _)? = places[shard.shard] {
            places[shard.shard] = .served(by: gid, epoch: shard.epoch)
        }
        return .nothing
    }

    /// By the word of the source alone: so nobody may have brought the shard home.
    private mutating func abandon(_ shard: ShardEpoch, _ gid: GroupID) -> Finding {
        guard sources[shard] == nil || rejected.contains(shard) else {
            return .objection(
                "group \(gid) ends the move of \(shard) alone, and had frozen it: its target may serve it")
        }
        rejected.insert(shard)
        return .nothing
    }

    /// The move's target is lost.
    mutating func allowForce(_ shard: ShardEpoch) { forced.insert(shard) }

    /// An activation of the move, whether it is applied already or not, counts for nothing. False: the shard isn't frozen for it.
    mutating func overrule(_ shard: ShardEpoch, at target: GroupID) -> Bool {
        guard let source = sources[shard], isFrozen(shard) || activated[shard] != nil else { return false }
        if rejected.contains(shard) { return true }
        places[shard.shard] = .frozen(at: source, move: shard, to: target)
        if activated.removeValue(forKey: shard) != nil { undone.insert(shard) }
        overruled[shard] = target
        lingering.insert(shard)
        return true
    }

    func isFrozen(_ shard: ShardEpoch) -> Bool {
        if case .frozen(_, shard, _)? = places[shard.shard] { true } else { false }
    }

    private func overruledMoves(of shard: ShardID, at gid: GroupID) -> [ShardEpoch] {
        overruled.filter { $0.key.shard == shard && $0.value == gid }.map(\.key)
    }

    /// The group may answer from a copy that was overruled: it hasn't heard of that yet.
    func mayServeOverruled(_ shard: ShardID, at gid: GroupID) -> Bool {
        lingering.contains { $0.shard == shard && overruled[$0] == gid }
    }

    /// Of what is frozen only by force, and under an epoch that overrules the move's.
    private mutating func thaw(_ shard: ShardEpoch, _ gid: GroupID) -> Finding {
        if case .frozen(gid, let move, _)? = places[shard.shard], forced.contains(move), move.epoch < shard.epoch,
            let copy = copies[move]
        {
            rejected.insert(move)
            return serve(shard, at: gid, from: copy)
        }
        guard case .served(gid, let epoch)? = places[shard.shard] else {
            return .objection("group \(gid) serves \(shard) by the map's word, which is \(describe(shard.shard))")
        }
        places[shard.shard] = .served(by: gid, epoch: max(epoch, shard.epoch))
        return .nothing
    }

    private mutating func activate(_ shard: ShardEpoch, _ activation: Activation, _ gid: GroupID) -> Finding {
        // Again: it changes nothing.
        if activated[shard] == gid || overruled[shard] == gid { return .nothing }
        guard case .frozen(_, shard, gid)? = places[shard.shard] else {
            return .objection("group \(gid) activates \(shard), which is \(describe(shard.shard))")
        }
        places[shard.shard] = .served(by: gid, epoch: shard.epoch)
        activated[shard] = gid
        lingering.subtract(overruledMoves(of: shard.shard, at: gid))
        return .activated(shard, activation)
    }

    private mutating func collect(_ shard: ShardEpoch, _ gid: GroupID) -> Finding {
        copies[shard] = nil
        // It was asked for before the target was lost.
        if undone.contains(shard) { return .nothing }
        guard let target = activated[shard] else {
            return .objection("group \(gid) removes its copy of \(shard), which no group has activated")
        }
        guard collected.insert(shard).inserted else { return .nothing }
        return .collected(shard, by: target)
    }

    // MARK: - Losses

    /// All disks of a group are lost.
    ///
    /// - Parameter arriving: the map's moves into it.
    mutating func lose(_ gid: GroupID, arriving: [ShardEpoch]) {
        forced.formUnion(arriving)
        for move in arriving {
            guard activated.removeValue(forKey: move) != nil, let source = sources[move] else { continue }
            undone.insert(move)
            places[move.shard] = .frozen(at: source, move: move, to: gid)
        }
        for case (let shard, .served(gid, let epoch)) in places { places[shard] = .lost(epoch: epoch) }
        copies = copies.filter { sources[$0.key] != gid }
        overruled = overruled.filter { $0.value != gid }
        givenUp[gid] = nil
    }

    func writes(missingFrom other: ClusterModel) -> [ClusterHistory.Stamp] {
        executed.keys.filter { other.executed[$0] == nil }
    }

    /// After a forced recovery, new values must have higher versions than any that the lost replicas returned.
    mutating func reserveVersions(of lost: ClusterModel) {
        (lostVersions, rewritten) = (lost.versions.mapValues(\.version), [])
    }

    private func holds(_ shard: ShardID, _ key: [UInt8]) -> Bool {
        Slot.shard(of: key, shardCount: shardCount) == shard
    }

    private func copy(of shard: ShardID) -> Copy {
        Copy(
            values: values.filter { holds(shard, $0.key) }, versions: versions.filter { holds(shard, $0.key) },
            time: times[shard], executions: executions)
    }

    /// Whatever has happened in the shard since the copy was made counts no more.
    private mutating func serve(_ shard: ShardEpoch, at gid: GroupID, from copy: Copy) -> Finding {
        places[shard.shard] = .served(by: gid, epoch: shard.epoch)
        values = values.filter { !holds(shard.shard, $0.key) }.merging(copy.values) { $1 }
        for (key, known) in versions where keepsVersionsUnique && holds(shard.shard, key) {
            lostVersions[key] = max(lostVersions[key] ?? 0, known.version)
            rewritten.remove(key)
        }
        versions = versions.filter { !holds(shard.shard, $0.key) }.merging(copy.versions) { $1 }
        times[shard.shard] = copy.time
        let lost = executed.filter { $0.value.shard == shard.shard && $0.value.number > copy.executions }.keys
        for write in lost { executed[write] = nil }
        return .setBack(shard.shard, Array(lost))
    }

    private func describe(_ shard: ShardID) -> String {
        switch places[shard] {
        case nil: "unassigned"
        case .lost?: "lost"
        case .served(let gid, let epoch)?: "served by group \(gid) under epoch \(epoch)"
        case .frozen(let gid, let move, let target)?:
            "frozen at group \(gid) for group \(target) under epoch \(move.epoch)"
        }
    }
}

extension KeyReply {
    fileprivate var hasChanged: Bool {
        switch self {
        case .put, .appended: true
        case .deleted(let existed): existed
        case .compared(let succeeded): succeeded
        }
    }
}

extension KeyAnswer {
    /// It isn't what a key was read with.
    fileprivate var hasChanged: Bool {
        switch self {
        case .done(let isDone): isDone
        case .length, .number: true
        case .absent, .value, .pairs, .refused: false
        }
    }
}
