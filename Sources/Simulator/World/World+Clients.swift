internal import FlotillaClientCore
internal import FlotillaSharding
internal import Keyspace
internal import RaftLog

/// Clients, and what becomes of the steps that their cores say.
extension World {
    mutating func newClient(_ number: Int, life: UInt64) -> WorldClient {
        let offset = [0, 0, 40, -40, 7_200_000, -3_600_000][Int.random(in: 0..<6, using: &random)]
        let state = ClientState(
            attemptPatience: .milliseconds(Int64(knobs.attemptPatience)),
            sessionLifetime: .milliseconds(Int64(knobs.sessionLifetime)), seed: random.next())
        return WorldClient(
            number: number, life: life, clockOffset: Int64(offset), state: state,
            controllers: ControllerState(seed: random.next()))
    }

    var time: Duration { .milliseconds(Int64(now)) }
    private func wall(of client: WorldClient) -> UInt64 { UInt64(Self.epoch + Int64(now) + client.clockOffset) }

    /// The first whole millisecond that is not before it.
    static func milliseconds(_ moment: Duration) -> UInt64 {
        let (seconds, attoseconds) = moment.components
        return UInt64(max(0, seconds)) * 1_000
            + UInt64((max(0, attoseconds) + 999_999_999_999_999) / 1_000_000_000_000_000)
    }

    static func key(_ number: Int) -> [UInt8] { Array("key\(number)".utf8) }

    /// Behind the keys by themselves comes one number for some that are changed together.
    var subjects: Range<Int> { 0..<knobs.keys + (options.scenario == nil ? 1 : 0) }
    private static let family = ["{t}a", "{t}b", "{t}c"].map { Array($0.utf8) }
    func names(_ subject: Int) -> [[UInt8]] {
        subject < knobs.keys ? [Self.key(subject)] : Self.family
    }

    /// Some keys end, and are only touched by transactions, which say by which time they go.
    func ends(_ key: Int) -> Bool { options.scenario == nil && (key % 3 == 2 || key >= knobs.keys) }
    var wallTime: UInt64 { UInt64(Self.epoch + Int64(now)) }

    private mutating func stepsOnKeyThatEnds(_ value: [UInt8]) -> [KeyAction] {
        let lifetime = KeyLifetime.lasts(delay(pick([20, 400, 3_000])))
        let (seven, ten) = (Array("7".utf8), Array("10".utf8))
        return switch Int.random(in: 0..<(initialVersion.supports(.renewals) ? 22 : 18), using: &random) {
        case 0..<4: [.read]
        case 4: [.set(value: value, lifetime), .read]
        case 5: [.set(value: value, if: .absent, lifetime), .append(value), .read]
        case 6: [.read, .set(value: seven, .until(wallTime + delay(1_000))), .add(3)]
        case 7: [.add(1), .limit(lifetime), .read]
        case 8: [.limit(.endless), .read]
        case 9: [.set(value: value, .kept), .read]
        case 10: [.read, .limit(lifetime)]
        case 11: [.set(value: value, if: .present, lifetime), .read]
        case 12: [.set(value: seven, if: .equal(ten), .kept), .read]
        case 13: [.delete(if: .equal(ten)), .read]
        case 14: [.limit(lifetime, if: LifetimeCondition(rawValue: UInt8(pick([1, 2, 4, 8])))), .read]
        case 15: [.overwrite(from: 3, value), .read]
        case 16: [.addDecimal(Array("1.5".utf8)), .read]
        case 17: [.delete(), .read]
        default: [.read, .limit(lifetime, if: .renewal), .read]
        }
    }

    /// Under a guard now and then: that a key is as the client has seen it.
    private mutating func stepsOnFamily(_ value: [UInt8], _ client: WorldClient) -> KvTransaction {
        let names = Self.family.shuffled(using: &random)
        let (a, b, c) = (names[0], names[1], names[2])
        let prefix = Array("{t}".utf8)
        var transaction =
            switch Int.random(in: 0..<14, using: &random) {
            case 0..<3: KvTransaction([KeyStep(a, .read), KeyStep(b, .read), KeyStep(c, .read)])
            case 3: KvTransaction([KeyStep(prefix, .list(from: [], limit: Int(pick([1, 2, 10])))), KeyStep(a, .read)])
            case 4: KvTransaction([KeyStep(prefix, .deleteAll(limit: Int(pick([1, 2])))), KeyStep(b, .read)])
            case 5:
                KvTransaction([
                    KeyStep(a, .check(.absent, orSkip: 2)), KeyStep(b, .check(.absent, orSkip: 1)),
                    KeyStep(a, .set(value: value)), KeyStep(a, .read),
                ])
            case 6:
                KvTransaction(
                    [KeyStep(a, .set(value: value, if: .absent)), KeyStep(b, .set(value: value, if: .absent))],
                    isAllOrNothing: true)
            case 7: KvTransaction([KeyStep(a, .rename(to: b, replaces: chance(50))), KeyStep(b, .read)])
            case 8: KvTransaction([KeyStep(a, .copy(to: b, replaces: chance(50))), KeyStep(b, .read)])
            case 9: KvTransaction([KeyStep(a, .set(value: value, .lasts(delay(400)))), KeyStep(a, .read)])
            case 10: KvTransaction([KeyStep(prefix, .deleteRange(from: a, to: b, limit: 2)), KeyStep(c, .read)])
            default: KvTransaction([KeyStep(a, .append(value)), KeyStep(a, .read), KeyStep(b, .append(value))])
            }
        if !transaction.isRead, chance(40) {
            let condition = client.versions[c].map { KeyCondition.version($0) } ?? .absent
            transaction.guards = [KeyGuard(c, condition)]
        }
        return transaction
    }

    // MARK: - What clients want

    mutating func clientActs(_ number: Int, _ life: UInt64) throws {
        let client = clients[number]
        guard client.life == life else { return }
        guard now < options.faultyTime + options.healingTime / 2 else { return }
        queue.schedule(.client(number, life: life), at: now + delay(knobs.clientPace))
        if !isCalm, chance(1), chance(30) { return try crash(client) }
        if chance(2) { try closeSessions(client) }
        if options.scenario == nil, !options.usesRedis, chance(1) { flush() }
        guard client.operations.count < knobs.operationsMax else { return }
        let key = Int.random(in: subjects, using: &random)
        let id = history.operations.count
        let value = Array("<\(id)>".utf8)
        let long = value + [UInt8](repeating: UInt8(ascii: "."), count: knobs.padding)
        let operation: ObservedOperation.Call
        switch key >= knobs.keys ? 101 : ends(key) ? 100 : UInt64.random(in: 0..<100, using: &random) {
        case 101: operation = .transact(stepsOnFamily(value, client))
        case 100: operation = .steps(stepsOnKeyThatEnds(value))
        case 0..<40: operation = .get
        case 40..<58: operation = .write(.put(value: long))
        case 58..<74: operation = .write(.append(value: value))
        case 74..<84: operation = .write(.delete)
        case 84..<94:
            operation = .write(.compareAndSet(expected: client.seen[key], value: chance(85) ? value : nil))
        default:
            operation = .steps(
                chance(50) ? [.read, .append(value), .read] : [.set(value: value, if: .absent), .append(value), .read])
        }
        try start(operation, on: key, client)
    }

    mutating func start(_ operation: ObservedOperation.Call, on key: Int, _ client: WorldClient) throws {
        let id: Int = history.operations.count
        history.operations.append(
            ClusterHistory.Operation(
                key: key, client: client.number, call: operation, began: takeNumber(), beganAt: now))
        let kind: WorldClient.Operation.Kind =
            switch operation {
            case .get: .get(key: Self.key(key))
            case .write(let write): .write(key: Self.key(key), write)
            case .transact(let transaction) where key >= knobs.keys: .transact(transaction)
            case .transact(let transaction):
                .transact(KvTransaction(transaction.steps.map { KeyStep(Self.key(key), $0.action) }))
            }
        note(at: client.name, "#\(id) begins: \(history.describe(id))")
        var patience: UInt64 = pick([300, 1_500, 5_000])
        // A hot shard is asked more than it can answer. In the end nobody may still be asking.
        if options.scenario == .hotShard {
            patience = min(patience, options.healingTime / 4 + options.faultyTime - min(now, options.faultyTime))
        }
        begin(
            id, kind,
            KvCall(.key(names(key)[0]), isWrite: !operation.isRead, end: time + .milliseconds(Int64(patience))), client)
        try proceed(id, client)
    }

    /// It is done with its sessions. Writes that are under way stay in theirs, and may be refused.
    private mutating func closeSessions(_ client: WorldClient) throws {
        for (shard, token) in client.state.sessions.retireAll() {
            let id = history.operations.count
            history.operations.append(
                ClusterHistory.Operation(key: nil, client: client.number, call: .get, began: takeNumber()))
            note(at: client.name, "#\(id) begins: close the session of shard \(shard)")
            begin(
                id, .close(shard, token: token),
                KvCall(.shard(shard), isWrite: false, changes: true, end: time + .milliseconds(1_000)), client)
            try proceed(id, client)
        }
    }

    /// An administrator deletes all keys of a shard, as FLUSHALL does.
    private mutating func flush() {
        var shard = ShardID(clamping: Int.random(in: 0..<knobs.shardCount, using: &random))
        // Mostly one that is being copied, if there is one.
        if chance(80), let moving = (maps.last?.moves ?? []).randomElement(using: &random)?.shard { shard = moving }
        guard case .served(let gid, _)? = model.places[shard], let node = leader(of: gid) else { return }
        note(nil, "shard \(shard) is to be cleared")
        let began = takeNumber()
        // Before all keys, and each time something else, so that the entry can be told from others.
        let command = GroupCommand.clear(shard, after: Array("!\(began)".utf8)).encoded
        clearsBegan[command] = began
        losses.asked(gid, for: shard)
        propose(command, on: node) { _, _ in }
    }

    /// Keys of a shard have gone by the word of an entry: for whoever reads them that is a write like any other.
    mutating func noteCleared(_ cleared: [[UInt8]], by command: [UInt8]) {
        for subject in subjects {
            let gone = names(subject).filter(cleared.contains)
            guard !gone.isEmpty else { continue }
            // It removes them whether they had ended or not.
            noteWritten(subject, gone, began: clearsBegan[command] ?? 0)
        }
    }

    /// No client has done it, and yet these keys have what the model says from now on.
    mutating func noteWritten(_ subject: Int, _ names: [[UInt8]], began: UInt64) {
        let steps = names.map { name in
            let held = model.values[name] ?? KeyModel.Held(value: [], end: 0)
            let lifetime = held.end.map(KeyLifetime.until) ?? .endless
            return KeyStep(subject < knobs.keys ? [] : name, .set(value: held.value, lifetime))
        }
        let answers = [KeyAnswer](repeating: .done(true), count: steps.count)
        var operation = ClusterHistory.Operation(
            key: subject, client: 0, call: .transact(KvTransaction(steps)), began: began)
        operation.ended = takeNumber()
        operation.outcome = .transacted(answers, time: 0, isCarriedOut: true)
        operation.executed = (.transacted(answers, time: 0), operation.ended)
        history.operations.append(operation)
    }

    /// The program is gone; what it had asked for may still happen.
    mutating func crash(_ client: WorldClient) throws {
        note(at: client.name, "crash with \(client.operations.count) operations under way")
        report.clientCrashes += 1
        for id in client.operations.keys.sorted() { try end(id, .unknown) }
        let next = newClient(client.number, life: client.life + 1)
        clients[client.number] = next
        queue.schedule(.client(next.number, life: next.life), at: now + delay(500))
    }

    private func begin(_ id: Int, _ kind: WorldClient.Operation.Kind, _ call: KvCall, _ client: WorldClient) {
        var call: KvCall = call
        call.allowsFollower = id % 3 == 0
        client.operations[id] = WorldClient.Operation(kind: kind, call: call)
    }

    mutating func proceed(_ id: Int, _ client: WorldClient) throws {
        try advance(id, client) { [time = self.time, wall = wall(of: client)] call, state in
            call.begin(&state, now: time, wall: wall)
        }
    }

    // MARK: - Steps

    private mutating func advance(
        _ id: Int, _ client: WorldClient, _ input: (inout KvCall, inout ClientState) -> KvCall.Step
    ) throws {
        guard var operation = client.operations[id] else { return }
        client.operations[id] = nil
        var step = input(&operation.call, &client.state)
        while case .openSession = step {
            var token: [UInt8] = []
            for _ in 0..<2 {
                withUnsafeBytes(of: random.next().bigEndian) { token += $0 }
            }
            report.sessions += 1
            step = operation.call.opened(token, &client.state, now: time)
        }
        operation.attempt += 1
        operation.isAsking = false
        switch step {
        case .openSession: return
        case .ask(let ask):
            operation.isAsking = true
            client.operations[id] = operation
            return try self.ask(id, operation, ask, client)
        case .askMap(let until):
            client.operations[id] = operation
            let owner = PendingCall.Owner.clientMap(
                client: client.number, life: client.life, operation: id, attempt: operation.attempt)
            try call(.query, changes: false, within: until - time, owner)
            return
        case .awaitMap:
            client.operations[id] = operation
            client.listeners.append(WorldClient.Waiter(operation: id, attempt: operation.attempt))
            return
        case .wait(let until):
            client.operations[id] = operation
            schedule(id, operation, client, at: until)
            return
        case .done(let result):
            if case .forward(_, let done) = operation.kind {
                return done(KvResponse(result, version: operation.call.version))
            }
            try finish(id, operation, result, client)
        case .failed(let failure):
            if case .forward(_, let done) = operation.kind { return done(KvResponse(id: 0, KvError(failure))) }
            try finish(id, failure, client)
        }
    }

    private mutating func schedule(
        _ id: Int, _ operation: WorldClient.Operation, _ client: WorldClient, at moment: Duration
    ) {
        queue.schedule(
            .attemptEnds(client: client.number, life: client.life, operation: id, attempt: operation.attempt),
            at: max(now, Self.milliseconds(moment)))
    }

    private mutating func ask(
        _ id: Int, _ operation: WorldClient.Operation, _ ask: KvCall.Ask, _ client: WorldClient
    ) throws {
        let asked: KvRequest.Operation
        switch operation.kind {
        case .forward(let request, _):
            return try send(
                operation.call.request(ask, request.attempt(in: ask.stamp)), to: ask.address, ask.patience,
                for: WorldClient.Waiter(operation: id, attempt: operation.attempt), client)
        case .get(let key): asked = .get(key: key)
        case .close(let shard, let token): asked = .closeSession(shard, token: token)
        case .write, .transact:
            var stamp = ask.stamp
            if options.plant == .retriesInNewSession, operation.wasLost {
                stamp?.token = Array(repeating: UInt8(truncatingIfNeeded: takeNumber()), count: SessionStamp.tokenBytes)
                stamp?.sequence = 1
                stamp?.lowestUnanswered = 1
            }
            if let stamp { history.writes[ClusterHistory.Stamp(stamp)] = id }
            switch operation.kind {
            case .write(let key, let write): asked = .write(key: key, write, stamp)
            case .transact(let transaction): asked = .transact(transaction, stamp)
            case .get, .close, .forward: return
            }
        }
        note(at: client.name, "#\(id) asks \(ask.address)")
        var request: KvRequest = KvRequest(
            id: 0, config: ask.config, cluster: options.plant == .clusterUnsaid ? 0 : ask.cluster, asked)
        request.followerRead = ask.isFollowerRead
        request.forward = options.usesRedis && id % 4 == 1
        try send(
            request,
            to: ask.address, ask.patience,
            for: WorldClient.Waiter(operation: id, attempt: operation.attempt), client)
    }

    /// What has come of an attempt.
    mutating func tell(_ waiter: WorldClient.Waiter, _ outcome: AskOutcome, _ client: WorldClient) throws {
        let id = waiter.operation
        guard let operation = client.operations[id], operation.attempt == waiter.attempt, operation.isAsking else {
            return
        }
        var outcome = outcome
        if case .lost = outcome {
            client.operations[id]?.wasLost = true
            if options.plant == .lostTakenForNotSent { outcome = .notSent }
        }
        if trace != nil { note(at: client.name, "#\(id) receives \(Self.describe(outcome))") }
        try advance(id, client) { [time = self.time] call, state in call.heard(outcome, &state, now: time) }
    }

    /// A pause is over.
    mutating func attemptEnds(_ number: Int, _ life: UInt64, _ id: Int, _ attempt: Int) throws {
        let client = clients[number]
        guard client.life == life, let operation = client.operations[id], operation.attempt == attempt,
            !operation.isAsking
        else { return }
        try advance(id, client) { [time = self.time] call, state in call.woken(&state, now: time) }
    }

    mutating func mapArrived(
        _ result: Result<ShardMap, CallFailure>, _ number: Int, _ life: UInt64, _ id: Int, _ attempt: Int
    ) throws {
        let client = clients[number]
        guard client.life == life, client.operations[id]?.attempt == attempt else { return }
        let listeners = client.listeners
        client.listeners = []
        // Who has asked is told first.
        for waiter in [WorldClient.Waiter(operation: id, attempt: attempt)] + listeners {
            guard client.operations[waiter.operation]?.attempt == waiter.attempt else { continue }
            try advance(waiter.operation, client) { [time = self.time] call, state in
                switch result {
                case .success(let map): call.mapArrived(map, &state, now: time)
                case .failure(let failure): call.mapMissing(failure, &state, now: time)
                }
            }
        }
    }

    // MARK: - Ends

    private mutating func finish(
        _ id: Int, _ operation: WorldClient.Operation, _ result: KvResponse.Result, _ client: WorldClient
    ) throws {
        switch result {
        case .value(let value):
            if let key = history.operations[id].key { client.seen[key] = value }
            try end(id, .value(value))
        case .written(let reply): try end(id, .written(reply))
        case .transacted(let outcome):
            guard case .transacted(let answers, let time, let isCarriedOut) = ObservedOperation.outcome(outcome) else {
                return
            }
            if isCarriedOut, case .transact(let transaction) = history.operations[id].call {
                for (step, answer) in zip(transaction.steps, outcome.answers) where !step.key.isEmpty {
                    if case .value(_, _, let version) = answer { client.versions[step.key] = version }
                }
            }
            try end(id, .transacted(answers, time: time, isCarriedOut: isCarriedOut))
        case .page, .sessions, .failed: try violate("operation #\(id) has the answer of another one")
        }
    }

    private mutating func finish(_ id: Int, _ failure: CallFailure, _ client: WorldClient) throws {
        note(at: client.name, "#\(id) fails: \(failure.message)")
        if failure.code == .outcomeUnknown, options.plant == .unknownCalledDone,
            case .write(.put) = history.operations[id].call
        {
            return try end(id, .written(.put))
        }
        let isUnknown = failure.code == .outcomeUnknown && options.plant != .unknownCalledFailed
        try end(id, isUnknown ? .unknown : .failed)
    }

    private mutating func end(_ id: Int, _ outcome: ClusterHistory.Outcome) throws {
        history.operations[id].ended = takeNumber()
        history.operations[id].outcome = outcome
        guard history.operations[id].key != nil else { return }
        note(at: clients[history.operations[id].client].name, "#\(id) ends: \(history.describe(id))")
        try checkWait(of: id)
        switch outcome {
        case .open: return
        case .value: report.answered += 1
        case .written(let reply):
            report.answered += 1
            try checkExecuted(id, as: .written(reply))
        case .transacted(let answers, let time, let isCarriedOut):
            report.answered += 1
            // What only reads has no entry in the log.
            guard !history.operations[id].call.isRead else { return }
            try checkExecuted(id, as: .transacted(answers, time: time, isCarriedOut: isCarriedOut))
        case .unknown: report.unknown += 1
        case .failed:
            report.failed += 1
            if history.operations[id].isExecuted {
                try violate("write #\(id) was executed, and its client is told that nothing was done")
            }
        }
    }

    /// Whoever hears that a write is done may rely on it: a replica has written it, with this answer, or one will.
    mutating func checkExecuted(_ id: Int, as answer: ObservedOperation.Outcome) throws {
        guard !history.operations[id].mayBeLost else { return }
        guard let executed = history.operations[id].executed else { return promised[id] = answer }
        if executed.outcome != answer {
            try violate("write #\(id) was executed as \(executed.outcome), and its client receives \(answer)")
        }
    }

    static func describe(_ outcome: AskOutcome) -> String {
        switch outcome {
        case .answered(let response):
            switch response.result {
            case .failed(let error): "\(error.code): \(error.message)"
            case .value, .written, .transacted, .page, .sessions: "the answer"
            }
        case .notSent, .rejected: "a connection failure"
        case .lost: "nothing"
        }
    }
}
