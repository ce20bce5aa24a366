internal import Bytes
internal import Engines
internal import FlotillaPipeline
internal import FlotillaSharding
internal import FlotillaTelemetry
internal import FlotillaTransfer
internal import Keyspace
internal import Logging
internal import RaftHost
internal import RaftLog
internal import Synchronization

/// What controller and group nodes have in common: a directory, an engine, one replica, and how it comes to
/// take part. See `ARCHITECTURE.md`, "Node startup".
final class Node<Machine: StateMachine>: Sendable {
    let options: ServeOptions
    let directory: NodeDirectory
    let engine: any StorageEngine
    let families: FamilyTable
    let layout: GroupLayout
    let links: PeerLinks
    let log: Logger
    let id: ReplicaID
    let incarnation: Incarnation
    private let makeMachine: @Sendable () -> Machine
    private let state: Mutex<State>
    /// The source address of each peer's latest message, and whether the membership had that address then.
    private let learned: Mutex<[ReplicaID: (address: String, wasKnown: Bool)]> = Mutex([:])
    let calls: PeerCalls
    let witnesses: any ConsistencyPeers
    let runtime: any Runtime = SystemRuntime()
    let files: any TransferFiles
    let transferSpace: TransferSpace
    let throttle: NodeThrottle
    let exports: ExportStore
    let space: SpaceGuard
    let metrics: NodeMetrics
    let probe: PeerProbe
    let statusCalls: StatusCalls
    let controllerContact: ControllerContact
    let alarms: NodeAlarms
    let access: AccessControl
    let fence: NodeFence = NodeFence()
    let integrity: ReplicaIntegrity
    let work: OpenWork = OpenWork()
    let compaction: CompactionJob = CompactionJob()
    let keepsUnarchivedLog: Atomic<Bool> = Atomic(false)
    private let spaceTask: Task<Void, Never>
    private let throttleTask: Task<Void, Never>
    private let probeTask = Mutex<Task<Void, Never>?>(nil)
    private let spaceWatchTask: Mutex<Task<Void, Never>?> = Mutex(nil)
    private let reliefTask = Mutex<Task<Void, Never>?>(nil)
    /// Ends with the node's failure.
    private let end: (stream: AsyncStream<Never>, continuation: AsyncStream<Never>.Continuation) =
        AsyncStream.makeStream()

    let cachedVersion: CachedVersion = CachedVersion()

    private struct State {
        var core: NodeCore
        var loop: NodeLoop?
        var host: ReplicaHost<Machine>?
        var failure: NodeFailure?
        var httpAddress = ""
        var respAddress = ""
        var followers: [UInt64: @Sendable () -> Void] = [:]
        var lastFollower: UInt64 = 0
        /// Whoever waits for what `core` may do next: the start, or the end.
        var wake: AsyncStream<Input>.Continuation?
    }

    private enum Input: Sendable {
        case cluster([UInt8]?)
        case heard(NodeCore.Identified?, from: ReplicaID)
        case asked(by: ReplicaID)
        case roleChanged
        case alarm
    }

    private func take(_ input: Input) -> [NodeCore.Step] {
        let (now, leads) = (HostClock.monotonic(), host?.status.role == .leader)
        return state.withLock { state in
            switch input {
            case .cluster(let id): state.core.heardOfCluster(id, now: now)
            case .heard(let found, let founder): state.core.heard(found, from: founder, now: now)
            case .asked(let founder): state.core.wasAsked(by: founder, now: now)
            case .roleChanged: state.core.observe(leads: leads)
            case .alarm: state.core.woken(now: now)
            }
        }
    }

    init(_ options: ServeOptions, log: Logger, makeMachine: @escaping @Sendable () -> Machine) throws(EngineError) {
        self.options = options
        self.makeMachine = makeMachine
        var random = SystemRandomNumberGenerator()
        let fresh = Incarnation(high: random.next(), low: random.next())
        directory = try NodeDirectory.open(
            options.directory, engine: options.engine, role: options.role, groupId: options.gid,
            nodeId: options.id,
            incarnation: fresh.description)
        guard let incarnation = Incarnation(hex: directory.identity.incarnation) else {
            throw .corruption(place: "\(options.directory)/FLOTILLA: incarnation")
        }
        self.incarnation = incarnation
        id = ReplicaID(options.id)
        var configuration = NodeCore.Configuration(
            id: id, incarnation: incarnation, gid: options.gid, address: options.address, founders: options.cluster,
            controllers: options.controllers, directory: options.directory)
        configuration.joinsOnly = options.joiningAddress != nil
        for (id, address) in zip(options.memberIDs, options.cluster) {
            configuration.memberAddresses[ReplicaID(id)] = address
        }
        state = Mutex(State(core: NodeCore(configuration)))
        var tuning: EngineTuning = options.tuning
        tuning.limitWriteBuffers(freeDiskBytes: directory.freeBytes ?? 0)
        engine = try directory.openEngine(tuning: tuning) { (reader) throws(EngineError) in
            try FamilyTable.validate(reader, for: makeMachine())
        }
        families = try FamilyTable(engine: engine)
        let families = families
        try directory.givingRoom { () throws(EngineError) in try families.sweepUnmapped() }
        layout = try families.layout(of: options.gid)
        if !options.isController {
            (engine as? any DamageTrackingEngine)?.tolerateDamage(outside: [FamilyTable.node, layout.log, layout.meta])
        }
        var log = log
        log[metadataKey: "node"] = "\(options.role) \(options.gid)/\(options.id)"
        self.log = log
        log.info("\(tuning.summary(for: options.engine))")
        log.info("event loops: \(PeerLinks.loopCount)")
        alarms = NodeAlarms(log: log)
        probe = PeerProbe(heartbeatMilliseconds: options.heartbeatInterval, log: log)
        statusCalls = StatusCalls(security: options.outgoing)
        controllerContact = ControllerContact(options, log: log)
        access = try AccessControl(options, engine, layout, log: log)
        integrity = try ReplicaIntegrity(engine, layout, alarms: alarms)
        calls = PeerCalls(security: options.outgoing)
        witnesses = ConsistencyCalls(security: options.outgoing)
        links = PeerLinks(gid: options.gid, ownAddress: options.address, security: options.outgoing, log: log)
        let space = SpaceGuard(directory, engine, id: id, shares: options.diskShares, log: log)
        self.space = space
        let metrics = NodeMetrics()
        self.metrics = metrics
        let throttle = NodeThrottle(limit: options.moveRate, runtime) { metrics.waits }
        self.throttle = throttle
        files = DiskFiles(staging: directory.staging, engine: engine)
        transferSpace = TransferSpace(space, runtime)
        let exports = ExportStore(runtime, throttle)
        self.exports = exports
        // Release 0.3.0 kept interrupted transfers.
        directory.staging.removeLeftovers(but: [])
        spaceTask = Task {
            await space.reclaim { exports.removeKept() }
        }
        throttleTask = Task { await throttle.run() }
        refreshKnownVersion()
    }

    // What each frame asks for is compiled for a group's machine: it would look types up at run time (decision 0058).
    var host: ReplicaHost<Machine>? {
        @_specialize(where Machine == GroupMachine) get { state.withLock { $0.host } }
    }
    var clusterID: [UInt8] {
        @_specialize(where Machine == GroupMachine) get { state.withLock { $0.core.cluster } }
    }
    /// Why this node doesn't take part, or its replica doesn't work; `nil`: it does.
    var obstacle: NodeStatus.Obstacle? {
        if let advice = fence.current?.advice { return NodeStatus.Obstacle(.unknown, advice) }
        return state.withLock { $0.core.condition }?.obstacle
            ?? alarms[.unsupportedEntry].map { NodeStatus.Obstacle(.unknown, $0) }
            ?? storageProblem.map { NodeStatus.Obstacle(.storage, $0) }
    }

    private var storageProblem: String? {
        guard let status = host?.status else { return nil }
        if let condition = status.condition { return condition.description }
        return status.waitsFor == SnapshotRepair.waitName ? "apply is paused until a damaged shard is repaired" : nil
    }

    /// Set when the replica has stopped for good.
    var failure: NodeFailure? { state.withLock { $0.failure } }

    /// Returns once `failure` is set, or the task is cancelled. For one waiter.
    func untilFailure() async { for await _ in end.stream {} }

    private func fail(_ failure: NodeFailure) {
        state.withLock { $0.failure = failure }
        end.continuation.finish()
    }

    /// Where `/metrics` is served; empty if nowhere.
    var httpAddress: String { state.withLock { $0.httpAddress } }

    func servesHTTP(at address: Address) { state.withLock { $0.httpAddress = "\(address)" } }
    var respAddress: String { state.withLock { $0.respAddress } }
    func servesRESP(at address: Address) { state.withLock { $0.respAddress = "\(address)" } }

    /// Called once, by whoever has called `start`.
    func failToStart(_ error: any Error) {
        log.critical("can't start: \(error)")
        fail(.cannotStart(error))
    }

    /// The shard map knows this group by its own founders, or by others: then it must not serve.
    func isKnown(_ isKnown: Bool) { tell(state.withLock { $0.core.isKnown(isKnown) }) }

    // MARK: - Coming to life

    /// Finds out who the group is and starts the replica. Returns when it runs; waits for as long as it takes.
    /// - Parameter controllers: who knows which cluster this is; `nil` in a controller's node.
    func start(_ controllers: ControllerLink?) async throws {
        let holdings = try holdings()
        if !holdings.cluster.isEmpty { links.setCluster(holdings.cluster) }
        let (inputs, post) = AsyncStream.makeStream(of: Input.self)
        state.withLock { $0.wake = post }
        defer { state.withLock { $0.wake = nil } }
        try await withThrowingDiscardingTaskGroup { group in
            var steps = state.withLock { $0.core.begin(holdings, now: HostClock.monotonic()) }
            var next = inputs.makeAsyncIterator()
            var alarm: Task<Void, any Error>?
            defer {
                alarm?.cancel()
                group.cancelAll()
            }
            while true {
                for step in steps {
                    switch step {
                    case .askController:
                        group.addTask { post.yield(.cluster(await controllers?.clusterID())) }
                    case .ask(let founder, let address):
                        group.addTask { post.yield(.heard(await self.founder(at: address), from: founder)) }
                    default: try carryOut(step)
                    }
                }
                let (isRunning, isEnded) = state.withLock { ($0.core.isRunning, $0.core.isEnded) }
                if isEnded { throw CancellationError() }
                if isRunning { return }
                alarm?.cancel()
                alarm = runtime.timer(at: state.withLock { $0.core.wakeAt }) { post.yield(.alarm) }
                guard let input = await next.next() else { throw CancellationError() }
                if case .cluster(_?) = input, let version = controllers?.reportedVersion.value {
                    try VersionGate.checkEngine(options.engine, active: version)
                }
                steps = take(input)
            }
        }
    }

    private func holdings() throws -> NodeCore.Holdings {
        let snapshot = try engine.snapshot()
        defer { snapshot.close() }
        return NodeCore.Holdings(
            record: try layout.bootstrapRecord(in: snapshot),
            membership: try GroupStorageRows.load(layout, in: snapshot).membership,
            recoveries: try layout.recoveries(in: snapshot),
            cluster: directory.identity.clusterId.flatMap { Incarnation(hex: $0)?.bytes } ?? [],
            hasJoined: directory.identity.hasJoined == true)
    }

    /// What a founder says of itself; `nil` if nobody of this group answers.
    private func founder(at address: String) async -> NodeCore.Identified? {
        await identify(address).map { NodeCore.Identified(id: $0.id, cluster: $0.cluster, answer: $0.answer) }
    }

    /// Asks the node at an address who it is; `nil` if it doesn't answer.
    func identify(_ address: String) async -> Identified? {
        await calls.identify(address, gid: options.gid, from: id, incarnation)
    }

    /// What needs no waiting.
    private func carryOut(_ step: NodeCore.Step) throws(EngineError) {
        switch step {
        case .write(let record, let founds):
            var batch = WriteBatch()
            if founds { record.write(to: layout, in: &batch) } else { record.writeAlone(to: layout, in: &batch) }
            try engine.write(batch, durability: .synced)
        case .recordCluster(let id):
            try directory.record(clusterId: id.hexadecimal)
            links.setCluster(id)
        case .recordJoined: try directory.recordJoined()
        case .run: if !state.withLock({ $0.core.isEnded }) { try run() }
        case .fail(let error): throw error
        case .say(let note): say(note)
        case .handOver: host?.handOver()
        case .dismissWaiters: host?.dismissWaiters()
        case .close: close()
        case .askController, .ask, .endListening: invariantFailure("\(step) must be executed by its caller")
        }
    }

    private func say(_ note: NodeNote) {
        switch note.level {
        case .info: log.info("\(note)")
        case .warning: log.warning("\(note)")
        case .error: log.error("\(note)")
        case .critical: log.critical("\(note)")
        }
    }

    /// Steps of a node that runs.
    private func tell(_ steps: [NodeCore.Step]) {
        for step in steps {
            do throws(EngineError) { try carryOut(step) } catch { log.error("\(error)") }
        }
    }

    /// The host's work for each entry is compiled with this.
    @_specialize(where Machine == GroupMachine)
    private func run() throws(EngineError) {
        var configuration = ReplicaHost<Machine>.Configuration(staging: directory.staging)
        configuration.driver.retainedEntries = options.retainedEntries
        configuration.driver.core.heartbeatInterval = Milliseconds(options.heartbeatInterval)
        configuration.driver.core.electionTimeout = Milliseconds(options.electionTimeout)
        configuration.driver.core.campaignsAtStart = true
        configuration.driver.keepsUnarchivedLog = isLogArchived
        keepsUnarchivedLog.store(configuration.driver.keepsUnarchivedLog, ordering: .relaxed)
        configuration.driver.core.forkPoints = options.forkPoints.map(\.position)
        configuration.driver.core.isThrifty = !options.isController
        if !options.isController {
            configuration.driver.timing = { [cachedVersion] payload, time in
                GroupCommand.timed(payload, at: time, version: cachedVersion.value)
            }
        }
        configuration.clientLoop = links.loop
        configuration.rowCacheBytes = options.tuning.rowCacheBytes
        // A controller has no shards, each of which would want a family.
        let loop = try NodeLoop(
            engine: engine, families: families, spareFamilies: options.isController ? 2 : 4,
            readThreads: options.isController ? nil : (options.tuning.readThreads, max(1, options.cores / 2)),
            replyLoop: links.loop)
        var isRunning = false
        defer { if !isRunning { loop.stop() } }
        let host = try ReplicaHost(
            configuration: configuration, loop: loop, layout: layout, machine: makeMachine(), id: id,
            incarnation: incarnation, seed: .random(in: .min ... .max), transport: self,
            observe: { [weak self] event in self?.observe(event) })
        measureSpace(host)
        isRunning = state.withLock { state in
            if !state.core.isEnded { (state.loop, state.host) = (loop, host) }
            return !state.core.isEnded
        }
        // Stopped meanwhile.
        guard isRunning else { return }
        links.followLosses { [weak self] in self?.lostTouch(at: $0) }
        let task = Task { [probe] in
            await probe.run { [weak self] in
                self?.fellows ?? []
            } ask: { [weak self] member in
                await self?.probe(member)
            } unsupported: { [weak self] in
                self?.reportUnsupportedPeers($0)
            }
        }
        probeTask.withLock { $0 = task }
        spaceWatchTask.withLock { $0 = Task { await watchSpace(of: host) } }
        let relief = Task { [weak self] in
            while !Task.isCancelled {
                await Tick.wait(.seconds(1))
                self?.checkCertificate()
                await self?.transferLeadershipIfUnfit()
            }
        }
        reliefTask.withLock { $0 = relief }
    }

    /// `body` is called after each change of the replica's role, term, leader or members, and of what it waits for, from
    /// a thread that must not be blocked. By the time of the call the replica's status has the change.
    /// - Returns: What `unfollow` takes.
    @discardableResult
    func follow(_ body: @escaping @Sendable () -> Void) -> UInt64 {
        state.withLock { state in
            state.lastFollower += 1
            state.followers[state.lastFollower] = body
            return state.lastFollower
        }
    }

    func unfollow(_ number: UInt64) { state.withLock { $0.followers[number] = nil } }

    /// A node of this group has asked who this one is.
    func wasAsked(by peer: ReplicaID) {
        state.withLock { $0.wake }?.yield(.asked(by: peer))
        if space.report != nil, space.account.withLedger({ $0.lacksReport(of: peer) }) {
            space.callers.continuation.yield(peer)
        }
    }

    private func observe(_ event: ReplicaEvent) {
        defer {
            switch event {
            case .roleChanged, .termBegan, .snapshotInstalled, .membershipChanged, .waits:
                for (_, body) in state.withLock({ $0.followers }) { body() }
            case .resigned, .snapshotSending, .synced, .noSpace, .damaged, .clockJumped, .failed: break
            }
        }
        switch event {
        case .roleChanged(let role, let term, let leader):
            metrics.led(by: leader)
            state.withLock { $0.wake }?.yield(.roleChanged)
            log.info("\(role) in term \(term)", metadata: ["leader": "\(leader.map { "\($0)" } ?? "none")"])
        case .resigned(let reason): log.warning("stepping down as leader: \(reason.words)")
        case .termBegan: break
        case .snapshotSending(let peer, let position): log.info("sending a snapshot at \(position) to node \(peer)")
        case .snapshotInstalled(let position):
            log.info("installed a snapshot at \(position)")
            tell(state.withLock { $0.core.installedSnapshot() })
        case .membershipChanged(let membership):
            log.info(
                "members: \(membership.members.map { "\($0.id) \($0.address) \($0.standing)" }.joined(separator: "; "))"
            )
            tell(state.withLock { $0.core.observe(membership) })
        case .waits(ApplyContext.unsupportedEntry?): reportUnsupportedEntry()
        case .waits(let name?): log.warning("apply is paused until \(name) is fetched")
        case .waits(nil):
            alarms[.unsupportedEntry] = nil
            log.notice("apply resumed")
        case .synced(let nanoseconds): metrics.diskSync.record(nanoseconds)
        case .noSpace(let place):
            log.error("no space left: \(place); writes wait until space is freed")
            space.noteFull()
        case .damaged(let error):
            integrity.suspect()
            log.critical(
                """
                \(error); check the disk; unless a repair follows, replace this member once the others are healthy: \
                `flotilla group member replace \(id) --gid \(options.gid)`
                """)
        case .clockJumped(let ahead):
            if ahead > 0 {
                log.error(
                    """
                    this machine's clock has jumped ahead by \(ahead / 1000) s; correct the system time (sessions \
                    and migration holds follow the majority's clocks)
                    """
                )
            } else {
                log.notice("this machine's clock runs steadily again")
            }
        case .failed(let error):
            log.critical("the replica has stopped: \(error)")
            if error == .outdatedCopy {
                // The next leader will not know which entries this replica has acknowledged.
                do throws(EngineError) { try directory.markOutdated() } catch { log.error("\(error)") }
            }
            fail(.stopped(error))
        }
    }

    /// Hands leadership over, ends what waits, and closes the engine.
    ///
    /// - Parameter endListening: carried out before the engine is closed; `nil` in a process that exits at once. Its connections end with
    ///   it, and a call that comes in while they are being closed can trap in the transport (a stream's writer that
    ///   nobody took).
    func stop(_ endListening: (() async -> Void)?) async {
        let (inputs, post) = AsyncStream.makeStream(of: Input.self)
        var steps = state.withLock { state in
            state.wake = post
            return state.core.stop(
                leads: state.host?.status.role == .leader, listens: endListening != nil, now: HostClock.monotonic())
        }
        // It may have changed before anybody listened.
        post.yield(.roleChanged)
        var next = inputs.makeAsyncIterator()
        while true {
            for step in steps {
                if case .endListening = step { await endListening?() } else { tell([step]) }
            }
            let wakeAt = state.withLock { $0.core.wakeAt }
            if steps.contains(.close) || wakeAt == nil { return }
            let alarm = runtime.timer(at: wakeAt) { post.yield(.alarm) }
            let input = await next.next() ?? .alarm
            alarm?.cancel()
            steps = take(input)
        }
    }

    private func close() {
        compaction.cancel()
        exports.removeAll()
        state.withLock { $0.loop }?.stop()
        links.stop()
        spaceTask.cancel()
        spaceWatchTask.withLock { $0 }?.cancel()
        throttleTask.cancel()
        probeTask.withLock { $0 }?.cancel()
        reliefTask.withLock { $0 }?.cancel()
        do throws(EngineError) { try engine.close() } catch { log.error("closing the engine: \(error)") }
    }

    // MARK: - What peers ask

    /// Who this node is, for others that look for their group.
    var identity: (cluster: [String], record: BootstrapRecord?) {
        state.withLock { ($0.core.spelledFounders, $0.core.record) }
    }

    /// Whether what claims to be of this cluster may be heard: a node that knows no cluster yet hears everybody.
    func isOfOwnCluster(_ other: [UInt8]) -> Bool {
        let own = clusterID
        return own.isEmpty || other.isEmpty || own == other
    }

    /// Messages of the group's replicas, from the node at `address`.
    func receive(_ messages: [Message], from address: String) {
        guard let host else { return }
        if let first = messages.first {
            let members = host.membership
            let known = members[first.from]
            // An earlier life of a member that was replaced says nothing of where the member is.
            if known == nil || known?.incarnation == first.fromIncarnation {
                learned.withLock { learned in
                    // Anybody can claim any number. Who has something to say says again where he is.
                    if learned.count > 2 * Membership.membersMax { learned = learned.filter { members[$0.key] != nil } }
                    learned[first.from] = (address, known?.address == address)
                }
            }
        }
        host.receive(messages)
    }

    /// A stream from another replica is gone; its last message has been received.
    func lostTouch(with peer: ReplicaID) { host?.lostTouch(with: peer) }

    /// The stream to whoever is at `address` is gone. Only a leader's matters.
    private func lostTouch(at address: String) {
        guard let status = host?.status, let leader = status.leader,
            self.address(of: leader, in: status.membership) == address
        else { return }
        lostTouch(with: leader)
    }

    func address(of peer: ReplicaID, in membership: Membership) -> String? {
        guard let member = membership[peer] else { return unknownAddress(of: peer) }
        return address(of: member)
    }

    @_specialize(where Machine == GroupMachine)
    func address(of member: Member) -> String {
        state.withLock { state in
            // Nearly always: then nothing else is looked up.
            if state.core.listed.isEmpty { return member.address }
            let isMissed = learned.withLock { $0[member.id] == nil } && state.host?.status.leader == nil
            return state.core.place(
                of: member.id, known: member.address, heardAt: unknownAddress(of: member.id), isMissed: isMissed)
        }
    }

    private func unknownAddress(of peer: ReplicaID) -> String? {
        learned.withLock { $0[peer].flatMap { $0.wasKnown ? nil : $0.address } }
    }

    /// Where a peer has sent from last: newer than what is applied here knows.
    func lastAddress(of peer: ReplicaID) -> String? {
        unknownAddress(of: peer) ?? host?.status.membership[peer]?.address
    }

    var leaderAddress: String {
        guard let host else { return "" }
        let status = host.status
        guard let leader = status.leader else { return "" }
        return address(of: leader, in: status.membership) ?? ""
    }

    /// One snapshot at a time; see `NodeCore.beginReceiving`.
    func beginReceiving(_ term: Term) -> UInt64? {
        state.withLock { $0.host == nil ? nil : $0.core.beginReceiving(term) }
    }

    /// Whether the turn is still whose it was.
    func isReceiving(_ turn: UInt64) -> Bool { state.withLock { $0.core.isReceiving(turn) } }

    func endReceiving(_ turn: UInt64) { state.withLock { $0.core.endReceiving(turn) } }
}

extension RaftCore.Resignation {
    fileprivate var words: String {
        switch self {
        case .nobodyAnswers: "no quorum responded within an election timeout"
        case .diskStands: "its disk has stalled"
        case .isBlocked: "it cannot apply the next log entry"
        case .isRemoved: "it was removed from the group"
        }
    }
}
