public import Engines
public import RaftLog
internal import Synchronization

/// What the host needs from the world outside the process. Called while the driver waits, on the thread that has brought its
/// input: whoever gives the host something must hold no lock that is taken here.
public protocol ReplicaTransport: Sendable {
    /// Sends messages as soon as possible; may lose them. Never blocks.
    func send(_ messages: [Message], membership: Membership)
    /// Has the member take a snapshot of the sender: made with its host's `exportSnapshot`, in a form that the member's
    /// engine takes, and loaded there with `install`. `done` says whether it has it. Never blocks.
    func sendSnapshot(from sender: ReplicaID, to member: Member, done: @escaping @Sendable (Bool) -> Void)
}

/// A snapshot exported into files, ready to be sent.
public struct ExportedSnapshot: Sendable {
    public var header: SnapshotHeader
    /// One for each of the header's families, in its order. Family `n` lies in `n/`.
    public var manifests: [FamilyManifest]
}

/// What happens in a replica, for logs and metrics. Called from the loop's threads, in order.
public enum ReplicaEvent: Sendable {
    case roleChanged(RaftCore.Role, term: Term, leader: ReplicaID?)
    /// It led, and has given its office up. `roleChanged` follows.
    case resigned(RaftCore.Resignation)
    /// It leads, and an entry of its term is committed: what earlier leaders have begun is decided.
    case termBegan(Term)
    case snapshotSending(to: ReplicaID, position: LogPosition)
    case snapshotInstalled(LogPosition)
    /// A committed entry waits for this to be staged here; `nil`: no longer.
    case waits(forStaged: String?)
    case membershipChanged(Membership)
    /// A batch whose log had to be on disk is there.
    case synced(nanoseconds: UInt64)
    /// The disk is full; the replica keeps trying.
    case noSpace(String)
    /// Stored rows can't be read. If they are log entries, followers that need them get a snapshot instead.
    case damaged(EngineError)
    /// The machine's wall clock is so many milliseconds ahead of the one that the replica goes by; 0: no longer.
    case clockJumped(ahead: Int64)
    /// The replica has stopped for good: what it promised may not be on disk.
    case failed(EngineError)
}

/// What came of a proposal.
public enum ProposalResult<Reply: Sendable>: Sendable {
    case applied(LogPosition, Reply)
    case notLeader(hint: ReplicaID?)
    case busy
    /// In the log of a leader that has lost its office, or of a host that stops: executed or not, nobody knows.
    case unknown
}

/// What came of a read.
public enum ReadResult: Sendable {
    /// Read here. The snapshot is shared by every read of the round; don't close it.
    case ready(any ReadSnapshot)
    case notLeader(hint: ReplicaID?)
    case busy
    case failed(EngineError)
}

/// The state of a replica as of its driver's last round.
public struct ReplicaStatus: Sendable {
    public var id: ReplicaID
    public var role: RaftCore.Role = .follower
    public var term: Term = 0
    public var leader: ReplicaID?
    public var commit: LogIndex = 0
    public var applied: LogIndex = 0
    public var firstIndex: LogIndex = 1
    public var last = LogPosition.zero
    public var membership = Membership.none
    /// In a leader: members that have answered lately, itself among them.
    public var live: Set<ReplicaID> = []
    /// How far the machine's wall clock is ahead of the one that the replica goes by, in milliseconds.
    public var clockAhead: Int64 = 0
    /// In a leader: the known position of each follower.
    public var matches: [ReplicaID: LogIndex] = [:]
    public var snapshotsInstalled: UInt64 = 0
    public var snapshotsSent: UInt64 = 0
    /// Why the replica doesn't work, if it doesn't.
    public var condition: EngineError?
    public var hasCommittedInTerm = false
    /// A committed entry can't be applied before this is staged here.
    public var waitsFor: String?
    /// In a leader: `RaftCore.forkPoints`.
    package var forkPoints: [LogPosition] = []
}

extension ReplicaStatus {
    package init(_ driver: ReplicaDriver) {
        self.init(id: driver.id)
        update(from: driver, includesPeers: true)
    }

    mutating func update(from driver: ReplicaDriver, includesPeers: Bool) {
        let core = driver.core
        if includesPeers || role != core.role || membership.index != core.membership.index {
            matches.removeAll(keepingCapacity: true)
            live.removeAll(keepingCapacity: true)
            for member in core.membership.members where core.isLeader {
                matches[member.id] = core.match(of: member.id)
                if core.isLive(member.id) { live.insert(member.id) }
            }
            forkPoints = core.isLeader ? core.forkPoints : []
        }
        role = core.role
        term = core.term
        leader = core.leader
        commit = core.commit
        applied = core.applied
        firstIndex = core.firstIndex
        last = core.lastPosition
        membership = core.membership
        clockAhead = driver.clockAhead
        snapshotsInstalled = driver.snapshotsInstalled
        hasCommittedInTerm = core.hasCommittedInTerm
        waitsFor = driver.waitsFor
    }
}

/// The shell of one replica: it carries out what its driver says.
///
///     callers, network ──> driver ──messages──> transport
///                           │   ▲
///                     write requests, completions
///                           ▼   │
///                         writer thread ──replies──> callers
///
/// Whoever brings an input takes it to the driver, unless somebody is at it already, who then does it (`TurnQueue`): nothing
/// waits for a thread to wake. The driver never touches the disk, so nothing that a disk does can hold back a heartbeat. The
/// writer drains its queue whole: one batch and one fsync for everything that has queued. Reads that may
/// touch the disk run on a thread of their own (`ReadDesk`). The threads are those of a `NodeLoop`.
public final class ReplicaHost<Machine: StateMachine>: Sendable {
    public struct Configuration: Sendable {
        public var driver = ReplicaDriver.Configuration()
        /// Proposals and reads that may wait in the host; beyond that the answer is "busy".
        public var pendingRequestsMax = 65_536
        /// And so many more of the group itself.
        public var urgentRequestsMax = 1_024
        /// Where snapshots are put together.
        public var staging: StagingArea
        /// Bytes of rows that a leader keeps for its clients' reads.
        public var rowCacheBytes = 40 << 20
        /// Runs what is done for clients (`submit`), a batch in each job, one job after the other. An event loop that has their
        /// connections is woken once for all of them, and takes in what else has come before it goes to the driver. Jobs never wait.
        public var clientLoop: @Sendable (_ job: @escaping @Sendable () -> Void) -> Void = { $0() }
        /// Set by the deprecated initializer, which gives the host a loop of its own.
        var ownsLoop: Bool = false
        var ownLoopSpareFamilies: Int = 16

        public init(staging: StagingArea) { self.staging = staging }
    }

    let configuration: Configuration
    let loop: NodeLoop
    /// Held from a look at what is staged to the write that follows from it.
    let writing = Mutex(())
    public let layout: GroupLayout
    let transport: any ReplicaTransport
    let observe: @Sendable (ReplicaEvent) -> Void

    let inbox = TurnQueue<ReplicaInput>()
    let driving: Mutex<Driving>
    /// `Driving.nextTick`, for the loop's timer, which waits for no driver.
    let tickIsDue: Atomic<Milliseconds>
    let writes: Backlog<WriteRequest>
    let writer: Mutex<ReplicaWriter>
    let reading: ReadDesk
    let tidings: Backlog<Lane.Job>
    let logReads: Backlog<NeededEntries>
    /// What was wrong with the log when it was last read, in this office, for a follower who is still behind.
    let unreadable = Mutex<EngineError?>(nil)
    /// Held by whoever stops it, so that a second one waits.
    private let isStopped = Mutex(false)
    let waiters = Mutex<WaiterTable>(WaiterTable())
    let published: Mutex<ReplicaStatus>
    let publishedTime: Mutex<GroupTime?> = Mutex(nil)
    let checkpoints: Mutex<CheckpointTable> = Mutex(CheckpointTable())
    /// The last snapshot that was made for each member.
    let exported = Mutex(Exported())

    /// The last attempt to bring each member a snapshot, and as of when that is.
    struct Exported {
        var attempts: UInt64 = 0
        var latest: [ReplicaID: (number: UInt64, position: LogPosition?)] = [:]
    }

    private let damageNoticedAt = Mutex<Milliseconds?>(nil)
    private static var damageRest: Milliseconds { 10_000 }

    var engine: any StorageEngine { loop.engine }
    var families: FamilyTable { loop.families }
    var chores: Chores { loop.chores }

    /// Opens the group in the loop's directory, and runs it there until either is stopped.
    ///
    /// - Throws: what the engine says of the group's rows; `unsupported` if the group runs there already; `closed` if the loop has stopped.
    @inlinable
    public convenience init(
        configuration: Configuration, loop: NodeLoop, layout: GroupLayout, machine: Machine, id: ReplicaID,
        incarnation: Incarnation, seed: UInt64, transport: any ReplicaTransport,
        observe: @escaping @Sendable (ReplicaEvent) -> Void
    ) throws(EngineError) {
        try self.init(
            configuration, loop, layout, id: id, incarnation: incarnation, seed: seed, transport: transport,
            observe: observe
        ) { (view) throws(EngineError) in
            let opened = try GroupStorage.open(layout, machine: machine, in: view)
            return (HostedStorage(opened.storage), opened.state)
        }
    }

    @usableFromInline
    init(
        _ configuration: Configuration, _ loop: NodeLoop, _ layout: GroupLayout, id: ReplicaID,
        incarnation: Incarnation, seed: UInt64, transport: any ReplicaTransport,
        observe: @escaping @Sendable (ReplicaEvent) -> Void,
        open: (any ReadView) throws(EngineError) -> (HostedStorage, RestoredState)
    ) throws(EngineError) {
        self.configuration = configuration
        self.loop = loop
        self.layout = layout
        self.transport = transport
        self.observe = observe
        (writes, tidings) = (Backlog(on: loop.writer), Backlog(on: loop.herald))
        reading = ReadDesk(in: loop, layout, cacheBytes: configuration.rowCacheBytes, seed: seed)
        logReads = Backlog(on: loop.chores.lane)
        let opened: (storage: HostedStorage, state: RestoredState)
        try loop.claim(layout.gid)
        do throws(EngineError) {
            let snapshot = try loop.engine.snapshot()
            defer { snapshot.close() }
            opened = try open(snapshot)
        } catch {
            loop.release(layout.gid)
            throw error
        }
        let driver = ReplicaDriver(
            id: id, incarnation: incarnation, configuration: configuration.driver, state: opened.state, seed: seed,
            now: HostClock.monotonic())
        let now = HostClock.monotonic()
        let tickInterval = max(1, configuration.driver.core.heartbeatInterval / 5)
        driving = Mutex(Driving(driver, tickInterval: tickInterval, now: now))
        tickIsDue = Atomic(now + tickInterval)
        writer = Mutex(ReplicaWriter(storage: opened.storage, view: SnapshotOnDemand(loop.engine)))
        published = Mutex(ReplicaStatus(id: id))
        publish(driver, condition: nil, sent: 0)
        writes.open { [self] in write($0) }
        reading.open()
        tidings.open { for news in $0 { news() } }
        logReads.open { [self] all in for needed in all { readEntries(needed) } }
        guard loop.add(self) else {
            stop()
            throw .closed
        }
    }

    /// A clock that is set by the network moves by less; in milliseconds.
    public static var clockToleranceMax: Int64 { Driving.clockToleranceMax }

    // MARK: - Requests

    /// Proposes a command. `done` is called exactly once, on any thread, and perhaps before this returns: the caller holds no
    /// lock that it takes.
    ///
    /// - Parameter isUrgent: of the group itself: what clients have waiting doesn't keep it out.
    public func propose(
        _ payload: [UInt8], isUrgent: Bool = false,
        _ done: @escaping @Sendable (ProposalResult<Machine.Reply>) -> Void
    ) {
        let waiter = Waiter.proposal(Proposals { done($1) }, place: 0, isEarly: false)
        guard let token = register(waiter, isUrgent: isUrgent) else { return done(.busy) }
        post(.propose(payload, token: token, isUrgent: isUrgent))
    }

    /// Asks for a linearizable read. `done` is called as that of `propose`.
    public func read(isUrgent: Bool = false, _ done: @escaping @Sendable (ReadResult) -> Void) {
        guard let token = register(.read(done), isUrgent: isUrgent) else { return done(.busy) }
        post(.read(token: token, isUrgent: isUrgent))
    }

    /// See `ReplicaDriver.confirmResults`.
    package func confirmResults(after index: LogIndex, _ done: @escaping @Sendable (Bool) -> Void) {
        let waiter = ClientRead(at: 0) { _, result in
            if case .ready = result { done(true) } else { done(false) }
            return true
        }
        guard let token = register(.reads([waiter]), isUrgent: true) else { return done(false) }
        post(.confirmResults(after: index, token: token))
    }

    /// Many proposals and reads that came together. The proposals are answered once a majority has them, which may be before
    /// this replica has written what they do: only a linearizable read shows it for certain. Who is answered then must not ask for
    /// anything that is staged here: the writer waits for the answer's end. The reads are answered in their order, one behind the
    /// other.
    ///
    /// - Parameter done: called once for each command, with its place among them, and as that of `propose`.
    @inlinable
    public func submit(
        _ commands: [[UInt8]], reads: [ClientRead],
        _ done: @escaping @Sendable (_ place: Int, ProposalResult<Machine.Reply>) -> Void
    ) {
        submit(commands, of: Proposals(done), reads: reads)
    }

    @usableFromInline
    func submit(_ commands: [[UInt8]], of together: any AnyProposals, reads: [ClientRead]) {
        let posted = waiters.withLock { table -> TurnQueue<ReplicaInput>.Posted in
            guard !table.isStopped, table.count + commands.count + reads.count <= configuration.pendingRequestsMax
            else { return .closed }
            return inbox.leave { table.add(commands, of: together, reads: reads, to: &$0) }
        }
        switch posted {
        case .queued: break
        case .turn: configuration.clientLoop { [self] in post { _ in } }
        case .closed:
            for place in commands.indices { together.fail(place, .busy) }
            for read in reads { read.refuse() }
        }
    }

    /// Linearizable reads that a follower serves too; see `ReplicaDriver.readOnAnyReplica`.
    package func submit(followerReads reads: [ClientRead]) {
        guard let token = register(.reads(reads), isUrgent: false) else { return Waiter.reads(reads).fail(.busy) }
        post(.followerRead(token: token))
    }

    public func change(_ change: MembershipChange) async -> Result<LogPosition, RaftCore.ChangeRefusal> {
        await withCheckedContinuation { continuation in
            let isTaken = post(.change(change) { continuation.resume(returning: $0) })
            if !isTaken { continuation.resume(returning: .failure(.notLeader(hint: nil))) }
        }
    }

    public func transferLeadership(to target: ReplicaID) { post(.transfer(target)) }

    /// Hands leadership, if this replica has it, to the voter that could take over soonest.
    public func handOver() { post(.transfer(nil)) }

    /// A row here can't be read, as somebody has found: people hear of it, and a replica that is whole is to lead, if this
    /// one does. Not again for a while: the others may be no better.
    public func noteDamage(_ error: EngineError) {
        guard case .corruption = error else { return }
        let now = HostClock.monotonic()
        let isNews = damageNoticedAt.withLock { last in
            if let last, now < last + Self.damageRest { return false }
            last = now
            return true
        }
        guard isNews else { return }
        observe(.damaged(error))
        post(.transfer(nil))
    }

    /// Messages from the network.
    public func receive(_ messages: [Message]) { post { for message in messages { $0.append(.message(message)) } } }

    /// The connection with another replica has broken: if it leads, an election needn't wait for a timeout.
    public func lostTouch(with peer: ReplicaID) { post(.lostTouch(peer)) }

    public var status: ReplicaStatus {
        var status = published.withLock { $0 }
        let ofLog = status.role == .leader ? unreadable.withLock { $0 } : nil
        status.condition = status.condition ?? ofLog ?? chores.complaint
        return status
    }

    /// Parts of `status` that requests and messages need, without a copy of the rest.
    package var isLeader: Bool { published.withLock { $0.role == .leader } }
    package var membership: Membership { published.withLock { $0.membership } }

    /// Proposals that have no answer yet.
    public var pendingProposals: Int {
        waiters.withLock { table in
            table.waiting.values.count { if case .proposal = $0 { true } else { false } }
        }
    }

    private func register(_ waiter: Waiter, isUrgent: Bool) -> UInt64? {
        let allowed = configuration.pendingRequestsMax + (isUrgent ? configuration.urgentRequestsMax : 0)
        return waiters.withLock { table in
            guard !table.isStopped, table.count < allowed else { return nil }
            return table.add(waiter)
        }
    }

    /// Takes the replica out of its loop, whose other groups go on; whoever still waits hears "unknown" or "busy". Blocks until it
    /// writes no more, and so is not for an observer to call.
    public func stop() {
        isStopped.withLock { isStopped in
            guard !isStopped else { return }
            isStopped = true
            dismissWaiters()
            inbox.close()
            inbox.rest()
            writes.close()
            checkpoints.withLock { $0.expire(now: .max) }
            reading.close()
            logReads.close()
            tidings.close()
            loop.release(layout.gid)
        }
        if configuration.ownsLoop { loop.stop() }
    }

    /// Answers whoever waits, and from now on whoever comes: nothing will be decided here any more.
    public func dismissWaiters() {
        for waiter in waiters.withLock({ table -> [Waiter] in
            table.isStopped = true
            return table.takeAll()
        }) {
            waiter.fail(.unknown)
        }
    }

    /// - Parameter looksAround: also how the others are. Between ticks that is looked up only where it may be something else.
    func publish(_ driver: ReplicaDriver, condition: EngineError?, sent: UInt64, looksAround: Bool = true) {
        published.withLock { status in
            status.update(from: driver, includesPeers: looksAround)
            if let condition { status.condition = condition }
            status.snapshotsSent += sent
        }
    }
}
