internal import Engines
internal import FlotillaDataModel
internal import FlotillaSharding
internal import Keyspace
internal import RaftLog

/// What a node's doors make of requests, as `RequestPipeline` and the controller's service do: proposals, reads, answers.
extension World {
    mutating func receive(_ request: Request) throws {
        let node = request.to
        guard nodes[node].isUp else {
            if nodes[node].hasStranger { answerAsStranger(request) }
            return
        }
        guard let shell = nodes[node].shell else {
            return refuse(request, KvError(.unavailable, "the node is starting", retryAfterMilliseconds: 100))
        }
        let isController = groups[nodes[node].group].isController
        switch request.body {
        case .keys(let asked):
            guard !isController else { return }
            if handleInPipeline(request, asked) { return }
            let own = ShardMap.mark(ofCluster: nodes[node].directory.cluster)
            if asked.cluster != 0, own != 0, asked.cluster != own { return refuse(request, Self.anotherCluster) }
            if let error = Self.invalid(asked.operation) { return refuse(request, error) }
            if let refusal = try fenceRefusal(of: shard(of: request), on: node) { return refuse(request, refusal) }
            if model.mayServeOverruled(shard(of: request), at: nodes[node].group) { return }
            losses.asked(nodes[node].group, for: shard(of: request))
            switch asked.operation {
            case .get, .transact(_, nil):
                let isHasty =
                    options.plant == .followerReads
                    || (options.plant == .unconfirmedReads && shell.driver.core.isLeader)
                if isHasty { return try answerRead(request, shell, node) }
                let isFinalized: Bool =
                    (shell as? SimulatedReplica<GroupMachine>)?.machine.version.supports(.followerReads) == true
                wait(request, asked.followerRead && isFinalized ? .followerRead : .read, on: node)
            case .write, .transact:
                let resume: ThrottledWrite = { if $1 { $0.write(request, on: node) } else { $0.refuseSlowed(request) } }
                switch nodes[node].desks.admit(resume, of: asked.payloadBytes, to: shard(of: request), now: now) {
                case .taken: write(request, on: node)
                case .waits:
                    if !nodes[node].desks.source.brake.slows(shard(of: request)) { report.curbed += 1 }
                    setAlarmForBraked(node)
                case .busy: refuseSlowed(request)
                }
            case .closeSession(let shard, let token):
                wait(request, .propose(GroupCommand.closeSession(shard, token: token).encoded), on: node)
            case .scan, .listSessions: return
            }
        case .query:
            guard isController else { return }
            wait(request, .read, on: node)
        case .command(let payload):
            guard isController else { return }
            wait(request, .propose(payload), on: node)
        }
    }

    /// A node of another cluster has come to listen at the address. It would serve whoever doesn't say whom he means.
    private mutating func answerAsStranger(_ request: Request) {
        guard case .keys(let asked) = request.body else { return }
        let own = ShardMap.mark(ofCluster: [UInt8](repeating: 0xAA, count: 16))
        if asked.cluster != 0, asked.cluster != own {
            return refuse(request, Self.anotherCluster)
        }
        switch asked.operation {
        case .get: reply(.keys(KvResponse(id: 0, .value(nil))), to: request)
        case .write(_, .append(let value), _):
            reply(.keys(KvResponse(id: 0, .written(.appended(length: value.count)))), to: request)
        case .write(_, .delete, _): reply(.keys(KvResponse(id: 0, .written(.deleted(existed: false)))), to: request)
        case .write(_, .compareAndSet(let expected, _), _):
            reply(.keys(KvResponse(id: 0, .written(.compared(succeeded: expected == nil)))), to: request)
        case .transact(let transaction, _):
            let outcome = KeyModel.execute(.transact(transaction), on: [:], at: wallTime) { _ in false }.outcome
            guard case .transacted(let answers, let time, let isCarriedOut) = outcome else { return }
            reply(
                .keys(KvResponse(id: 0, .transacted(KvOutcome(answers, time: time, isCarriedOut: isCarriedOut)))),
                to: request)
        case .write, .closeSession: reply(.keys(KvResponse(id: 0, .written(.put))), to: request)
        case .scan, .listSessions: return
        }
    }

    private static let anotherCluster = KvError(
        .unavailable, "this node belongs to another cluster; check the endpoints")

    /// Receives whether the write was admitted.
    typealias ThrottledWrite = @Sendable (inout World, Bool) -> Void
    typealias FateWaiter = @Sendable (inout World, MoveFate) -> Void

    enum Ask {
        case read, followerRead
        case confirmResults(after: LogIndex)
        case propose([UInt8])
    }

    private mutating func wait(_ request: Request, _ ask: Ask, on node: Int) {
        wait(.request(request), ask, on: node, isClient: true)
    }

    mutating func wait(_ waiter: WorldNode.Waiter, _ ask: Ask, on node: Int, isClient: Bool = false) {
        let isUrgent = !isClient && options.plant != .ownCommandsWait
        let token = takeNumber()
        nodes[node].waiters[token] = waiter
        switch ask {
        case .read: post(.read(token: token, isUrgent: isUrgent), to: node)
        case .followerRead: post(.followerRead(token: token), to: node)
        case .confirmResults(let index): post(.confirmResults(after: index, token: token), to: node)
        case .propose(let payload): post(.propose(payload, token: token, isUrgent: isUrgent), to: node)
        }
    }

    /// Proposes to the log of a node's group, for the node itself.
    mutating func propose(
        _ payload: [UInt8], on node: Int, then: @escaping (inout World, Result<MachineReply, KvError>) throws -> Void
    ) {
        wait(.proposal(then), .propose(payload), on: node)
    }

    /// A linearizable view for the node itself.
    mutating func read(
        on node: Int, then: @escaping (inout World, Result<any ReadSnapshot, KvError>) throws -> Void
    ) {
        wait(.read(then), .read, on: node)
    }

    private static func invalid(_ operation: KvRequest.Operation) -> KvError? {
        do throws(KeyspaceError) {
            switch operation {
            case .get(let key): try Limits.check(key: key)
            case .write(let key, let operation, _):
                try Limits.check(key: key)
                try Limits.check(value: operation.longestValue)
            case .transact(let transaction, _):
                if let flaw = transaction.flaw { return KvError(.invalidArgument, flaw) }
            case .scan, .closeSession, .listSessions: break
            }
            return nil
        } catch {
            return KvError(.invalidArgument, error.description)
        }
    }

    // MARK: - Answers

    private mutating func refuse(_ request: Request, _ error: KvError) {
        reply(request.asker.isOperation ? .keys(KvResponse(id: 0, error)) : .refused(error), to: request)
    }

    private mutating func fail(_ waiter: WorldNode.Waiter, _ error: KvError) throws {
        switch waiter {
        case .request(let request): refuse(request, error)
        case .proposal(let then): try then(&self, .failure(error))
        case .read(let then): try then(&self, .failure(error))
        }
    }

    /// The driver hasn't taken it, or can't see a read through.
    mutating func refuse(_ token: UInt64, isBusy: Bool, _ node: Int) throws {
        guard let waiter = nodes[node].waiters.removeValue(forKey: token) else { return }
        let busy = KvError(.busy, "too many pending requests; retry later", retryAfterMilliseconds: 10)
        try fail(waiter, isBusy ? busy : nodes[node].notLeader)
    }

    mutating func outcomeUnknown(_ token: UInt64, _ node: Int) throws {
        guard let waiter = nodes[node].waiters.removeValue(forKey: token) else { return }
        try fail(waiter, KvError(.outcomeUnknown, "leadership was lost before the request was answered"))
        try act(on: node) { $0.changed() }
    }

    mutating func answered(_ token: UInt64, _ answer: MachineReply, _ node: Int) throws {
        guard let waiter = nodes[node].waiters.removeValue(forKey: token) else { return }
        switch waiter {
        case .request(let request): answered(request, answer, node)
        case .proposal(let then): try then(&self, .success(answer))
        case .read: try violate("a read was answered by the log")
        }
        try act(on: node) { $0.changed() }
    }

    private mutating func answered(_ request: Request, _ answer: MachineReply, _ node: Int) {
        switch answer {
        case .group(.transacted(let outcome)):
            reply(.keys(KvResponse(id: 0, .transacted(outcome.released))), to: request)
        case .group(.key(let written)): reply(.keys(KvResponse(id: 0, .written(written))), to: request)
        case .group(.stepped), .group(.cleared): reply(.keys(KvResponse(id: 0, .written(.put))), to: request)
        case .group(.forgotten): refuse(request, KvError(.answerForgotten, "it was executed"))
        case .group(.refused(let refusal)): refuse(request, refusal, node)
        case .group(.outOfStep(let sentence)): refuse(request, KvError(.internal, sentence))
        case .controller(.map(let map)): reply(.map(map), to: request)
        case .controller(.refused(let refusal)): refuse(request, Self.error(refusal))
        case .bytes, .group(.checkpoint): return
        }
    }

    private mutating func write(_ request: Request, on node: Int) {
        guard case .keys(let asked) = request.body else { return }
        switch asked.operation {
        case .write(let key, let operation, let stamp):
            wait(request, .propose(GroupCommand.write(key: key, operation, stamp).proposal), on: node)
        case .transact(let transaction, let stamp):
            wait(
                request, .propose(GroupCommand.execute(CommandBatch(Transaction(transaction)), stamp).proposal),
                on: node)
        case .get, .scan, .closeSession, .listSessions: return
        }
    }

    // MARK: - Shards that are on their way to other groups

    private mutating func refuseSlowed(_ request: Request) {
        report.busy += 1
        refuse(request, KvError(.busy, "shard \(shard(of: request)) is moving", retryAfterMilliseconds: 10))
    }

    /// Those whose turn it is to write into a shard that is copied.
    mutating func giveTurns(_ node: Int, alarm: Milliseconds? = nil) {
        let turn = nodes[node].desks.giveTurns(now: now, alarm: alarm)
        for resume in turn.taken { resume(&self, true) }
        for resume in turn.late { resume(&self, false) }
        setAlarmForBraked(node)
    }

    mutating func setAlarmForBraked(_ node: Int) {
        let brake = nodes[node].desks.source.brake
        guard let next = nodes[node].desks.braked.nextAlarm(brake, now: now) else { return }
        after(next - now, on: node) { $0.giveTurns(node, alarm: next) }
    }

    /// Refuses, unless it is worth waiting for the end of a move.
    private mutating func refuse(_ request: Request, _ refusal: KeyRefusal, _ node: Int) {
        guard case .frozen(let shard) = refusal else { return refuse(request, error(refusal, node)) }
        whenDecided(shard, on: node) { $0.refuse(request, $0.error($1, of: shard.shard, node)) }
    }

    mutating func whenDecided(_ shard: ShardEpoch, on node: Int, _ waiter: @escaping FateWaiter) {
        let alarm = nodes[node].desks.handOvers.wakeAt
        if let fate = nodes[node].desks.handOvers.asked(for: shard, waiter, now: now) {
            return waiter(&self, fate)
        }
        note(node, "queues requests for \(shard)")
        if let row = nodes[node].map?[shard.shard], row.epoch >= shard.epoch,
            row.gid != nodes[node].group, row.gid != .none
        {
            after(0, on: node) { try $0.violate("a request waits for \(shard), which group \(row.gid) owns") }
        }
        guard alarm == nil else { return }
        after(HandOvers<FateWaiter>.patience, on: node) { $0.tellLateWaiters(node) }
    }

    private mutating func tellLateWaiters(_ node: Int) {
        for waiter in nodes[node].desks.handOvers.time(now) {
            waiter(&self, .open)
        }
        guard let next = nodes[node].desks.handOvers.wakeAt else { return }
        after(next - now, on: node) { $0.tellLateWaiters(node) }
    }

    mutating func handedOver(_ shard: ShardEpoch, _ fate: MoveFate, _ node: Int) {
        for waiter in nodes[node].desks.handOvers.heard(fate, of: shard) {
            waiter(&self, fate)
        }
    }

    mutating func handedOver(_ map: ShardMap, _ node: Int) {
        for (waiters, fate) in nodes[node].desks.handOvers.heard(map, in: nodes[node].group) {
            for waiter in waiters { waiter(&self, fate) }
        }
    }

    private func shard(of request: Request) -> ShardID {
        guard case .keys(let asked) = request.body else { return 0 }
        switch asked.operation {
        case .get(let key), .write(let key, _, _): return Slot.shard(of: key, shardCount: knobs.shardCount)
        case .transact(let transaction, _):
            return Slot.shard(of: transaction.steps[0].key, shardCount: knobs.shardCount)
        case .closeSession(let shard, _): return shard
        case .scan(let scan): return scan.shard
        case .listSessions(let question): return question.shard
        }
    }

    private func error(_ fate: MoveFate, of shard: ShardID, _ node: Int) -> KvError {
        let config = nodes[node].map?.number ?? 0
        switch fate {
        case .moved(let owner):
            return KvError(.wrongGroup, "group \(owner.gid) serves shard \(shard)", config: config, owner: owner)
        case .stays:
            return KvError(.busy, "shard \(shard) stays here", config: config, retryAfterMilliseconds: 1)
        case .open:
            return KvError(.busy, "shard \(shard) is being moved", config: config, retryAfterMilliseconds: 10)
        }
    }

    private func error(_ refusal: KeyRefusal, _ node: Int) -> KvError {
        let config = nodes[node].map?.number ?? 0
        switch refusal {
        case .wrongGroup(let shard):
            return KvError(
                .wrongGroup, "the group doesn't serve shard \(shard)", config: config, retryAfterMilliseconds: 20,
                owner: nodes[node].desks.handOvers.owner(of: shard))
        case .frozen(let shard): return error(.open, of: shard.shard, node)
        case .sessionExpired(let logTime), .sessionTooLong(let logTime):
            return KvError(.sessionExpired, "the session is over by the group's time", logTime: logTime)
        case .busy(let why): return KvError(.busy, why, retryAfterMilliseconds: 50)
        case .invalid(let why): return KvError(.invalidArgument, why)
        case .noSpace: return KvError(.noSpace, "the write exceeds its allowance")
        }
    }

    mutating func readIsReady(_ token: UInt64, _ node: Int) throws {
        guard let shell = nodes[node].shell, let waiter = nodes[node].waiters.removeValue(forKey: token) else { return }
        switch waiter {
        case .request(let request):
            if !shell.driver.core.isLeader { report.followerReads += 1 }
            do { try answerRead(request, shell, node) } catch let error as EngineError {
                try noticeDamage(node, error)
                refuse(request, KvError(.unavailable, error.description, retryAfterMilliseconds: 50))
            }
        case .read(let then):
            let view = try shell.engine.snapshot()
            defer { view.close() }
            do { try then(&self, .success(view)) } catch let error as EngineError {
                try noticeDamage(node, error)
                try then(&self, .failure(KvError(.internal, error.description)))
            }
        case .proposal: try violate("a proposal was answered as a read")
        }
    }

    private mutating func answerRead(_ request: Request, _ shell: ReplicaShell, _ node: Int) throws {
        let view = try shell.engine.snapshot()
        defer { view.close() }
        switch request.body {
        case .keys(let asked):
            let reader = GroupReader(shell.layout, in: view)
            guard let count = try reader.shardCount() else {
                return refuse(request, error(.wrongGroup(shard: 0), node))
            }
            if case .transact(let transaction, _) = asked.operation {
                return try answerRead(transaction, request, reader, count, node)
            }
            guard case .get(let key) = asked.operation else { return }
            switch try reader.get(key, shardCount: count) {
            case .failure(let refusal):
                guard let value = try unduly(refusal, key, reader, view, node) else {
                    return refuse(request, refusal, node)
                }
                try checkRead(key, reader, node)
                reply(.keys(KvResponse(id: 0, .value(value.first ?? nil))), to: request)
            case .success(let value):
                try checkRead(key, reader, node)
                reply(.keys(KvResponse(id: 0, .value(value))), to: request)
            }
        case .query:
            if let map = try ControllerMachine.map(number: nil, layout: shell.layout, in: view) {
                reply(.map(map), to: request)
            } else {
                refuse(request, KvError(.unavailable, "the controller is not initialised yet"))
            }
        case .command: return
        }
    }

    private mutating func answerRead(
        _ transaction: KvTransaction, _ request: Request, _ reader: GroupReader, _ count: Int, _ node: Int
    ) throws {
        let time: GroupTime? = nodes[node].shell?.driver.readTime(now: now)
        switch try reader.read(
            CommandBatch(Transaction(transaction)), shardCount: count, mayWait: !isEnding, clock: { time })
        {
        case .refused(let refusal): refuse(request, refusal, node)
        case .needsNewerLogTime:
            propose(GroupCommand.passTime.encoded, on: node) { world, _ in world.wait(request, .read, on: node) }
        case .done(var outcome):
            try checkRead(transaction.steps[0].key, reader, node)
            // Said where nothing ends too: who observes all of it can then tell that nothing went too early.
            outcome.time = try reader.time(of: shard(of: request))
            try checkExpiry(of: transaction, outcome.released, in: shard(of: request), node)
            reply(.keys(KvResponse(id: 0, .transacted(outcome.released))), to: request)
        }
    }

    /// Planted defects: what is read although the group's log says that it doesn't serve it. `nil`: nothing is.
    private func unduly(
        _ refusal: KeyRefusal, _ key: [UInt8], _ reader: GroupReader, _ view: any ReadSnapshot, _ node: Int
    ) throws -> [[UInt8]?]? {
        let shard = Slot.shard(of: key, shardCount: knobs.shardCount)
        switch (options.plant, refusal) {
        case (.readsFrozen, .frozen): break
        case (.servesByOldMap, .wrongGroup):
            guard nodes[node].map?.row(shard)?.gid == nodes[node].group else { return nil }
        default: return nil
        }
        let row = try reader.family(shard).flatMap { try view.get($0, key: KeyRows.userKey(key)) }
        return [row.map { KeyRecord(row: $0).value }]
    }
}
