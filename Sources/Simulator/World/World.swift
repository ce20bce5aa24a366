internal import Engines
internal import FlotillaClientCore
internal import FlotillaSharding
internal import Keyspace
internal import RaftLog

/// A seeded cluster under virtual time: a controller, data groups, and clients that write and read through it, over a
/// network, disks and clocks that fail.
///
/// Everything that decides is production's: drivers and storages under `ReplicaShell`, the machines of the controller and
/// the groups, `GroupReader`, and the clients' cores. The world carries out what they say. One seed decides everything;
/// the same seed gives the same trace, byte for byte. `World+Checks.swift` says what is checked.
public struct World {
    /// A run that is about one thing.
    public enum Scenario: String, CaseIterable, Sendable, Codable {
        /// Everybody writes into one shard as fast as it goes, which is moved to and fro.
        case hotShard = "hot-shard"
        /// A shard of any size goes to and fro a few rows at a time, and is frozen for no longer than an empty one.
        case longCopy = "long-copy"
    }

    public struct Options: Sendable, Codable {
        public var seed: UInt64
        public var plant: Plant?
        public var scenario: Scenario?
        /// Adds a rolling upgrade to the usual faults.
        public var upgrades: Bool = false
        /// Adds Redis clients. No fault or operator discards data.
        public var usesRedis: Bool = false
        /// Redis clients also delete more than one entry can.
        var deletesInBulk: Bool = false
        /// Gateways pause often. Other faults are rare, so that they seldom cut a pause short.
        var pausesOften: Bool = false
        /// A managed host's disk fills under a voter, beside unverified snapshots.
        var stallsVoter: Bool = false
        /// The cluster starts with one host, and shards and disks have sizes.
        var grows: Bool = false
        var wipesReadyHosts: Bool = false
        /// Empty, or the two faults of managed hosts. No other fault destroys data.
        var faultPair: [PairedFault] = []
        /// Adds consistent backups, and checks of the schedule's target. No fault or operator discards data.
        var takesCuts: Bool = false
        /// Archives the log, and checks restores from it. One seed in six has forced commands.
        var archivesLog: Bool = false
        /// All managed hosts but one are lost, and that one is recovered by force.
        var recoversHost: Bool = false
        /// Adds watchers, and with Redis clients also lock owners.
        public var watches: Bool = false
        /// Above 0, the planner creates and places all groups, starting with this many hosts in three zones.
        public var hosts: Int = 0
        /// Virtual milliseconds with faults.
        public var faultyTime: UInt64 = 12_000
        /// Virtual milliseconds in which everything must have converged afterwards.
        public var healingTime: UInt64 = 8_000
        /// At most so many of each, whatever the seed draws: for whoever looks for a smaller run that fails alike.
        public var clientsMax = Int.max
        /// Data groups.
        public var groupsMax = Int.max
        /// What goes wrong, counted from the beginning.
        public var faultsMax = Int.max
        /// What administrators and operators do after the first groups have joined, likewise.
        public var actionsMax = Int.max

        /// Where the nodes' disks are; `nil`: in memory.
        public var disks: RealDisks?

        public init(seed: UInt64, plant: Plant? = nil) {
            self.seed = seed
            self.plant = plant
            if let scenario = plant?.scenario { use(scenario) }
        }
    }

    enum Event {
        case tick(node: Int, life: UInt64)
        case round(node: Int, life: UInt64)
        /// `isLate`: it is a repetition, which may be very old.
        case deliver(node: Int, Message, isLate: Bool)
        case input(node: Int, life: UInt64, ReplicaShell.Input)
        case written(node: Int, life: UInt64)
        case completed(node: Int, life: UInt64)
        case restart(node: Int)
        case request(Request)
        case answer(Answer)
        case step(node: Int, life: UInt64)
        case peerQuestion(call: UInt64, to: Int, life: UInt64, PeerQuestion)
        case peerAnswer(call: UInt64, PeerResult)
        case liveness(call: UInt64)
        case later(node: Int, life: UInt64, (inout World) throws -> Void)
        case streamSends(StreamID)
        case streamAlarm(StreamID)
        case streamBreaks(StreamID)
        case attemptEnds(client: Int, life: UInt64, operation: Int, attempt: Int)
        case callEnds(call: Int, attempt: Int)
        case client(Int, life: UInt64)
        case administrator
        case starve(node: Int, life: UInt64)
        case fault
        case targetIsLost(ShardEpoch)
        case groupIsLost(GroupID)
        case `operator`
        case upgrade
        case redis((inout World) throws -> Void)
        case hosts((inout World) throws -> Void)
        case heal
        case leadersAreDue
        case end
    }

    typealias Continuation<Value> = (inout World, Value) throws -> Void

    /// Raised by a check.
    struct Violation: Error { var sentence: String }

    var options: Options
    let knobs: Knobs
    var random: SplitMix64
    var now: UInt64 = 0
    var queue = EventQueue<Event>()
    var network = Network()
    var nodes: [WorldNode] = []
    var groups: [WorldGroup] = []
    var nodesByAddress: [String: Int] = [:]
    var clients: [WorldClient] = []
    var administrator = Administrator()
    var calls: [Int: PendingCall] = [:]
    /// Questions of nodes to each other that are under way.
    var peerCalls: [UInt64: PeerCall] = [:]
    /// Nodes that were asked who leads, and have not answered.
    var surveys: [UInt64: Int] = [:]
    var history = ClusterHistory()
    var watches: WatchScenario = WatchScenario()
    var redis: RedisClients = RedisClients()
    let managed: ManagedHosts = ManagedHosts()
    let archive: SimulatedArchive = SimulatedArchive()
    let outbox: Outbox = Outbox()
    /// Writes that clients have been told of, and no replica has written yet.
    var promised: [Int: ObservedOperation.Outcome] = [:]
    /// When somebody asked for an entry that deletes whatever a shard has.
    var clearsBegan: [[UInt8]: UInt64] = [:]
    /// Every map that the controller has made.
    var maps: [ShardMap] = []
    /// Who has served a shard under an epoch.
    var served: [ShardEpoch: GroupID] = [:]
    /// What all logs mean together.
    var model: ClusterModel
    /// What a source has frozen for a move: its hashes, and its keys with their values.
    var frozen: [ShardEpoch: ShardHashes] = [:]
    var frozenAt: [ShardEpoch: UInt64] = [:]
    /// From the freeze to the activation of the last move, where nothing fails.
    var lastOutage: ClosedRange<UInt64>?
    var frozenValues: [ShardEpoch: [[UInt8]: [UInt8]]] = [:]
    /// The members of a target, by their index, when it activated a shard.
    var activatedBy: [ShardEpoch: LogIndex] = [:]
    var expiries: ExpiryModel = ExpiryModel()
    var holds = HoldModel()
    var silentDamage: SilentDamage = SilentDamage()
    var losses = TargetLosses()
    /// Every move that a map has had.
    var moved: Set<ShardEpoch> = []
    var isHealed = false
    var verificationWait: VerificationWait = VerificationWait()
    /// The operator has seen the newest version active on the controller.
    var isFinalized: Bool = false
    /// A slow run needs its second healing period for a Redis reply.
    var awaitsReply: Bool = false
    /// What a pause has put off comes when that was to end, also if all has healed before.
    var wakesAt: UInt64 = 0
    /// What has gone wrong, and what operators have done, so far.
    var faults = 0
    var operations = 0
    var report: Report
    var trace: ((String) -> Void)?
    private var lastNumber: UInt64 = 0

    init(_ options: Options, trace: ((String) -> Void)?) {
        var options = options
        if options.usesRedis, options.seed % 5 == 0 { options.upgrades = true }
        self.options = options
        self.trace = trace
        random = SplitMix64(seed: options.seed)
        knobs = Knobs(&random, options)
        model = ClusterModel(shardCount: knobs.shardCount)
        report = Report(seed: options.seed)
        model.keepsVersionsUnique = initialVersion.supports(.uniqueKeyVersions)
    }

    /// Runs one seed. `trace` gets one line for each event.
    public static func run(_ options: Options, trace: ((String) -> Void)? = nil) -> Report {
        var world = World(options, trace: trace)
        do {
            try world.run()
        } catch let violation as Violation {
            world.report.violation = violation.sentence
            for node in world.nodes.indices { world.note(node, world.summary(node)) }
            world.note(nil, "VIOLATION \(violation.sentence)")
        } catch let violation as RedisHistory.Violation {
            world.report.violation = violation.sentence
            world.note(nil, "VIOLATION \(violation.sentence)")
        } catch {
            world.report.violation = "unexpected error: \(error)"
        }
        for node in world.nodes {
            node.forget()
            node.disk.remove()
        }
        world.outbox.effects = []
        world.report.virtualTime = world.now
        world.report.runsWithMoves = min(1, world.report.moves)
        return world.report
    }

    /// Nothing goes wrong: not any more, or not in this run.
    var isCalm: Bool { isHealed || options.scenario != nil }

    /// Nothing is proposed in the last second, so that replicas can be compared.
    var isEnding: Bool { now + 1_000 >= options.faultyTime + options.healingTime }

    func violate(_ sentence: String) throws -> Never { throw Violation(sentence: sentence) }

    mutating func chance(_ percent: UInt64) -> Bool { UInt64.random(in: 0..<100, using: &random) < percent }

    /// Milliseconds from 1 to so many.
    mutating func delay(_ most: UInt64) -> UInt64 { UInt64.random(in: 1...most, using: &random) }

    mutating func pick(_ values: [UInt64]) -> UInt64 { values[Int.random(in: values.indices, using: &random)] }

    /// Numbers that are used once: tokens of requests, moments of histories.
    mutating func takeNumber() -> UInt64 {
        lastNumber += 1
        return lastNumber
    }

    func note(_ node: Int?, _ text: @autoclosure () -> String) {
        guard trace != nil else { return }
        note(at: node.map { nodes[$0].name } ?? "--", text())
    }

    func note(at place: String, _ text: @autoclosure () -> String) {
        guard let trace else { return }
        let digits = String(now)
        trace(
            String(repeating: " ", count: max(0, 6 - digits.count)) + digits + " " + place
                + String(repeating: " ", count: max(1, 6 - place.count)) + text())
    }

    // MARK: - The run

    private mutating func run() throws {
        try found()
        for client in clients.indices {
            queue.schedule(.client(client, life: clients[client].life), at: 200 + delay(300))
        }
        queue.schedule(.administrator, at: 50)
        if options.scenario == .hotShard {
            network.diskDelayMax = pick([4, 20, 60])
            note(nil, "disks take up to \(network.diskDelayMax) ms")
        } else if options.scenario == nil {
            queue.schedule(.fault, at: 1_500)
        }
        queue.schedule(.operator, at: 1_000)
        if options.upgrades { queue.schedule(.upgrade, at: 1_500) }
        if options.usesRedis {
            queue.schedule(.redis { try $0.runRedisClients() }, at: 800)
            queue.schedule(.redis { $0.runScans() }, at: 800)
            queue.schedule(.redis { try $0.stopRedisClients() }, at: options.faultyTime + options.healingTime - 2_000)
        }
        if options.deletesInBulk { queue.schedule(.redis { $0.expireLongKeys() }, at: 800) }
        if options.watches { startWatchers() }
        if options.takesCuts { queue.schedule(.hosts { $0.takeCuts() }, at: 1_000) }
        if options.archivesLog { queue.schedule(.hosts { try $0.runArchive() }, at: 500) }
        queue.schedule(.heal, at: options.faultyTime)
        queue.schedule(.leadersAreDue, at: options.faultyTime + options.healingTime / 2)
        queue.schedule(.end, at: options.faultyTime + options.healingTime)
        while let (time, event) = queue.next() {
            (now, outbox.now, outbox.isCalm) = (time, time, isCalm)
            report.events += 1
            if case .end = event {
                if now < options.faultyTime + options.healingTime { continue }
                // At that pace a follower gains nothing on its leader before the clients have stopped.
                guard now == options.faultyTime + options.healingTime,
                    watches.isCatchingUp || knobs.isSlow && (awaitsReply || isAnybodyBehind)
                else {
                    if try postponeEndForVerification() { continue }
                    break
                }
                queue.schedule(.end, at: now + options.healingTime)
                continue
            }
            let place = place(of: event)
            do { try handle(event) } catch let error as EngineError {
                guard let place else { throw error }
                try stop(place, error)
            }
            try performEffects()
        }
        try checkRequestsEnded()
        try checkPlacement()
        try checkConvergence()
        try checkScenario()
        try checkLongKeysExpired()
        try checkFinalized()
        try checkHistories()
        try checkArchive()
    }

    private mutating func handle(_ event: Event) throws {
        if let node = gateway(of: event), sleeps(node, event) { return }
        switch event {
        case .tick(let node, let life):
            guard isAwake(node, life, event) else { return }
            queue.schedule(event, at: now + knobs.tickInterval)
            try round(node)
        case .round(let node, let life):
            guard isAwake(node, life, event) else { return }
            try round(node)
        case .deliver(let node, let message, let isLate):
            // What a leader once said holds back elections, however old it is: a network that goes on repeating
            // what is seconds old isn't whole.
            if isLate, isHealed { return }
            guard isAwake(node, nodes[node].life, event) else { return }
            // A closure that is passed on would be given a copy of the world.
            if trace != nil { note(node, "receive \(describe(message, of: nodes[node].group))") }
            post(.message(message), to: node)
        case .input(let node, let life, let input):
            guard isAwake(node, life, event) else { return }
            post(input, to: node)
        case .written(let node, let life):
            // The disk goes on while a process stands still.
            guard nodes[node].shell != nil, nodes[node].life == life else { return }
            try write(node)
        case .completed(let node, let life):
            guard isAwake(node, life, event) else { return }
            completionArrives(node)
        case .restart(let node):
            if absentTarget == nodes[node].group { return queue.schedule(event, at: now + 100) }
            if !nodes[node].isUp, !isManaged {
                note(node, nodes[node].life == 0 ? "start" : "restart")
                try start(node)
            }
        case .request(let request):
            let node = request.to
            if nodes[node].isUp, nodes[node].pausedUntil > now {
                return queue.schedule(event, at: nodes[node].pausedUntil)
            }
            try receive(request)
        case .answer(let answer): try receive(answer)
        case .step(let node, let life):
            guard isAwake(node, life, event) else { return }
            queue.schedule(event, at: now + knobs.stepInterval)
            try step(node)
        case .peerQuestion(let call, let node, let life, let question):
            if nodes[node].life == life, sleeps(node, event) { return }
            try peerQuestionArrives(call, node, life, question)
        case .peerAnswer(let call, let result):
            if let node = peerCalls[call]?.from, sleeps(node, event) { return }
            try peerAnswerArrives(call, result)
        case .liveness(let call):
            if let node = peerCalls[call]?.from, sleeps(node, event) { return }
            try livenessIsDue(call)
        case .later(let node, let life, let body):
            guard isAwake(node, life, event) else { return }
            try body(&self)
        case .streamSends(let stream): try streamSends(stream)
        case .streamAlarm(let stream): try streamAlarm(stream)
        case .streamBreaks(let stream): try streamBreaks(stream)
        case .attemptEnds(let client, let life, let operation, let attempt):
            try attemptEnds(client, life, operation, attempt)
        case .callEnds(let call, let attempt): try callEnds(call, attempt)
        case .client(let client, let life): try clientActs(client, life)
        case .administrator: try administrate()
        case .starve(let node, let life): starve(node, life)
        case .fault: try fault()
        case .targetIsLost(let shard): try loseTarget(of: shard)
        case .groupIsLost(let gid): try loseGroup(gid)
        case .operator: try operate()
        case .redis(let step), .hosts(let step): try step(&self)
        case .upgrade: try advanceUpgrade()
        case .heal:
            try countEarlyFinalization()
            heal()
        case .leadersAreDue: try checkLeaders()
        case .end: break
        }
    }

    /// At which node something happens.
    private func place(of event: Event) -> Int? {
        switch event {
        case .tick(let node, _), .round(let node, _), .deliver(let node, _, _), .input(let node, _, _),
            .written(let node, _), .completed(let node, _), .restart(let node), .step(let node, _),
            .peerQuestion(_, let node, _, _), .later(let node, _, _):
            node
        case .request(let request): request.to
        case .peerAnswer(let call, _), .liveness(let call): peerCalls[call]?.from
        case .streamSends, .streamAlarm, .streamBreaks, .answer, .attemptEnds, .callEnds, .client, .administrator,
            .starve, .fault, .targetIsLost, .groupIsLost, .operator, .upgrade, .redis, .hosts, .heal, .leadersAreDue,
            .end:
            nil
        }
    }

    /// The process is there and of this life; what comes to one that stands still comes when it wakes.
    private mutating func isAwake(_ node: Int, _ life: UInt64, _ event: Event) -> Bool {
        guard nodes[node].isUp, nodes[node].life == life else { return false }
        return !sleeps(node, event)
    }

    private mutating func sleeps(_ node: Int, _ event: Event) -> Bool {
        guard nodes[node].isUp, nodes[node].pausedUntil > now else { return false }
        queue.schedule(event, at: nodes[node].pausedUntil)
        return true
    }
}
