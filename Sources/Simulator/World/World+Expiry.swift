internal import Engines
internal import FlotillaDataModel
internal import FlotillaSharding
internal import Keyspace
internal import RaftLog

/// What clients were promised about TTLs, in true time.
struct ExpiryModel {
    struct Promise {
        var key: [UInt8]
        /// In the shard's time.
        var expiry: Milliseconds
        var ttl: Milliseconds
        var sentAt: UInt64
        var executedAt: UInt64
        /// The key may have had a longer TTL.
        var isRenewal: Bool = false
    }

    var promises: [ShardID: [Promise]] = [:]
    var logTimes: [GroupID: Milliseconds] = [:]
    var finalized: Set<GroupID> = []
    /// When a group last lacked a majority of correct clocks.
    var lastUntrusted: [GroupID: UInt64] = [:]
    /// Until then, leaders report the time bounds of clocks that disagree.
    var uncertainUntil: UInt64 = 0
    /// Shards that arrived under wide time bounds. Before cluster version 5, their clocks can stand still.
    var stalled: Set<ShardID> = []
}

/// Expiry as a node executes it, its faults, and its invariants.
extension World {
    /// A corrected clock counts as wrong for this long.
    private static let correctionDelay: UInt64 = 10_000
    /// Time for an election and for trimming padded expiries, after all faults have ended.
    private static let latenessMax: UInt64 = 2_000

    // MARK: - Nodes

    /// Call it when a group's replica starts.
    mutating func startExpiry(_ machine: inout GroupMachine, on node: Int) {
        machine.trims = [:]
        after(250, on: node) { try $0.trimPadding(on: node) }
    }

    /// Runs before each round of a replica.
    mutating func observeClocks(_ node: Int, _ shell: ReplicaShell) {
        guard let replica = shell as? SimulatedReplica<GroupMachine> else { return }
        let version = replica.machine.version
        report.clockRestarts = max(report.clockRestarts, replica.machine.clockRestarts)
        let uncertainty: Milliseconds = now < expiries.uncertainUntil ? 3_600_000 : 0
        let widensActivations = options.seed % 5 == 4 && options.plant == nil && version.supports(.shardClockRestarts)
        shell.driver.configuration.timing = { payload, measured in
            var time = measured
            time?.latest? += uncertainty
            // As if a voter's clock were an hour behind when a shard arrives.
            if widensActivations, case .activate? = try? GroupCommand(encoded: payload) { time?.earliest -= 3_600_000 }
            return GroupCommand.timed(payload, at: time, version: version)
        }
        guard shell.driver.core.isLeader else { return }
        let group: [Int] = groups[nodes[node].group].nodes
        let voters: [ReplicaID] = shell.driver.core.membership.voters
        for member in group where nodes[member].clockOffset != 0 {
            nodes[member].clockTrustedAt = now + Self.correctionDelay
        }
        let wrong: Int = voters.count { nodes[group[Int($0.rawValue)]].clockTrustedAt > now }
        if 2 * wrong >= voters.count { expiries.lastUntrusted[nodes[node].group] = now }
    }

    private mutating func trimPadding(on node: Int) throws {
        guard !isEnding, let shell = nodes[node].shell else { return }
        after(250, on: node) { try $0.trimPadding(on: node) }
        guard let time = shell.driver.time(now: now) else { return }
        let view: any ReadSnapshot = try nodes[node].disk.observed()
        defer { view.close() }
        guard try GroupReader(shell.layout, in: view).canCorrectExpiries(at: time) else { return }
        propose(GroupCommand.passTime.encoded, on: node) { _, _ in }
    }

    // MARK: - Faults

    /// Stops all nodes of a group at once, sometimes for longer than clock readings stay valid.
    mutating func pauseGroup(of node: Int) {
        let until: UInt64 = min(now + pick([300, 1_500, 5_500]), options.faultyTime)
        note(node, "its whole group pauses until \(until)")
        for member in groups[nodes[node].group].nodes {
            nodes[member].pausedUntil = max(nodes[member].pausedUntil, until)
        }
    }

    // MARK: - Invariants

    /// Checks an entry that is applied for the first time. Returns it with the expiries that the shard really used.
    mutating func checkExpiry(_ entry: Entry, _ reply: GroupReply, _ node: Int) throws -> Entry {
        let gid: GroupID = nodes[node].group
        let logTime: Milliseconds = max(expiries.logTimes[gid] ?? 0, entry.stamp)
        expiries.logTimes[gid] = logTime
        let trims = (nodes[node].shell as? SimulatedReplica<GroupMachine>)?.machine.trims?[entry.index] ?? []
        for trim in trims { noteTrim(of: trim.key, to: trim.expiry, by: gid) }
        try checkTrimLimit(of: entry, keys: trims.map(\.key))
        let isFinalized: Bool = initialVersion.supports(.timeBounds) || expiries.finalized.contains(gid)
        let command = try? GroupCommand(encoded: entry.payload)
        if case .activate(let arriving, _)? = command, !initialVersion.supports(.shardClockRestarts),
            TimeBounds(prefixOf: entry.payload)?.isNarrow == false
        {
            expiries.stalled.insert(arriving.shard)
        }
        switch (command, reply) {
        case (.activateVersion?, .stepped): expiries.finalized.insert(gid)
        case (.freeze(let shard, _)?, .stepped), (.activate(let shard, _)?, .stepped):
            dropVoidPromises(of: shard.shard, in: gid)
            // Version 2 keeps no promise across a migration.
            if !isFinalized { expiries.promises[shard.shard] = nil }
        case (.execute(let batch, let session?)?, .transacted(let outcome)):
            guard let logged = KvTransaction(batch.first) else { break }
            let shard: ShardID = Slot.shard(of: logged.steps[0].key, shardCount: knobs.shardCount)
            guard let id = history.writes[ClusterHistory.Stamp(session)], !history.operations[id].isExecuted,
                !model.mayServeOverruled(shard, at: gid)
            else { break }
            try checkNotEarly(shard, at: outcome.time, in: gid)
            let bounds: TimeBounds = TimeBounds(prefixOf: entry.payload) ?? TimeBounds(exactly: logTime)
            let effective: KvTransaction =
                isFinalized ? KvTransaction(bounds.adjust(batch.first, at: outcome.time)) ?? logged : logged
            notePromises(of: id, effective, outcome.released, in: shard)
            history.operations[id].effectiveCall = ObservedOperation.Call(effective)
            var adjusted: Entry = entry
            adjusted.payload = GroupCommand.transact(effective, session).encoded
            return adjusted
        default: break
        }
        return entry
    }

    private mutating func notePromises(of id: Int, _ effective: KvTransaction, _ outcome: KvOutcome, in shard: ShardID)
    {
        guard outcome.isCarriedOut, case .transact(let requested) = history.operations[id].call else { return }
        for (index, answer) in outcome.answers.enumerated() where answer.cameAbout {
            let step: KeyStep = effective.steps[index]
            let isRenewal = if case .limit(_, .renewal) = step.action { true } else { false }
            if step.command.expiry != nil, !isRenewal { expiries.promises[shard]?.removeAll { $0.key == step.key } }
            guard case .lasts(let ttl)? = requested.steps[index].command.expiry,
                case .lasts(let padded)? = step.command.expiry
            else { continue }
            var expiry = outcome.time + padded
            if isRenewal {
                guard let before = model.values[step.key]?.end else { continue }
                expiry = max(expiry, before)
                movePromises(of: step.key, in: shard, from: before, to: expiry)
            }
            expiries.promises[shard, default: []].append(
                ExpiryModel.Promise(
                    key: step.key, expiry: expiry, ttl: ttl, sentAt: history.operations[id].beganAt, executedAt: now,
                    isRenewal: isRenewal))
        }
    }

    private mutating func movePromises(of key: [UInt8], in shard: ShardID, from old: Milliseconds, to new: Milliseconds)
    {
        for (index, promise) in (expiries.promises[shard] ?? []).enumerated() where promise.key == key {
            if promise.expiry == old { expiries.promises[shard]?[index].expiry = new }
        }
    }

    private mutating func noteTrim(of key: [UInt8], to expiry: Milliseconds, by gid: GroupID) {
        let shard: ShardID = Slot.shard(of: key, shardCount: knobs.shardCount)
        guard !model.mayServeOverruled(shard, at: gid), let before = model.values[key]?.end,
            let subject = subjects.first(where: { names($0).contains(key) })
        else { return }
        note(nil, "the expiry of \(String(decoding: key, as: UTF8.self)) is trimmed by \(before - expiry) ms")
        movePromises(of: key, in: shard, from: before, to: expiry)
        model.setExpiry(of: key, to: expiry)
        // A leader can answer later entries before any replica has written this one.
        noteWritten(subject, [key], began: 0)
    }

    private mutating func dropVoidPromises(of shard: ShardID, in gid: GroupID) {
        guard let untrusted = expiries.lastUntrusted[gid] else { return }
        expiries.promises[shard]?.removeAll { $0.sentAt <= untrusted }
    }

    private mutating func checkNotEarly(_ shard: ShardID, at time: Milliseconds, in gid: GroupID) throws {
        dropVoidPromises(of: shard, in: gid)
        for promise in expiries.promises[shard] ?? [] {
            // A shard's clock may catch up with true time at any moment.
            let due: UInt64 = promise.expiry <= max(time, wallTime) ? now : promise.expiry - UInt64(Self.epoch)
            guard due < promise.sentAt + promise.ttl else { continue }
            try violate(
                "a TTL of \(promise.ttl) ms in shard \(shard) expires \(due - promise.sentAt) ms after it was sent")
        }
    }

    /// A read sees no key expire early. Once faults have ended, it sees none long after its TTL.
    mutating func checkExpiry(of read: KvTransaction, _ outcome: KvOutcome, in shard: ShardID, _ node: Int) throws {
        try checkNotEarly(shard, at: outcome.time, in: nodes[node].group)
        guard isHealed, !isEnding, !knobs.isSlow, initialVersion.supports(.timeBounds), expiries.lastUntrusted.isEmpty,
            groups[nodes[node].group].ailing == nil, !expiries.stalled.contains(shard)
        else { return }
        for case (let step, .value(_, let expiry?, _)) in zip(read.steps, outcome.answers) {
            guard let promise = expiries.promises[shard]?.last(where: { $0.key == step.key && $0.expiry == expiry }),
                !promise.isRenewal,
                now > max(promise.executedAt, options.faultyTime, wakesAt) + promise.ttl + Self.latenessMax
            else { continue }
            try violate("a key with a TTL of \(promise.ttl) ms is read \(now - promise.executedAt) ms after it was set")
        }
    }
}
