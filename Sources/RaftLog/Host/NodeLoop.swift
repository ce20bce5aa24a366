public import Engines
internal import FlotillaSystem
public import RaftLog
internal import Synchronization

/// The threads of one directory, and the groups that share them (decision 0053). There are five, however many groups there are.
///
/// | thread | |
/// |---|---|
/// | raft | one timer for the ticks and heartbeats of all groups; goes on at a driver where others have done enough |
/// | writer | each group's batch in turn |
/// | reader | reads that may touch the disk |
/// | herald | what observers hear |
/// | chores | what takes long, and nobody waits for |
///
/// An input needs none of them on its way to a driver: whoever brings it takes it there, and hands on only after four rounds.
public final class NodeLoop: Sendable {
    /// The timer rings no sooner again, in milliseconds. Groups that are due meanwhile tick together, and so stay together.
    private static let grain: Milliseconds = 5

    let engine: any StorageEngine
    let families: FamilyTable
    let clock = Lane()
    let writer = Lane()
    let writerClock: ThreadClock = ThreadClock()
    let reader = Lane()
    let readerPool: ReaderPool?
    let herald = Lane()
    let chores: Chores
    /// The writer tries again and again for want of room.
    let isOutOfRoom = Atomic<Bool>(false)

    private let state = Mutex(State())
    /// Writes that are done, and how many of them have ended a batch of each group.
    private let written = Mutex((all: UInt64(0), ending: [GroupID: UInt64]()))
    /// Held by whoever stops them, so that a second one waits.
    private let threads = Mutex<[HostThread]>([])

    private struct State {
        var groups: [any HostedGroup] = []
        /// From before a group's rows are read until its last write.
        var claimed: Set<GroupID> = []
        var isStopped = false
    }

    /// Starts the threads. The engine's other users keep to reading.
    ///
    /// - Parameters:
    ///   - families: has been swept (`FamilyTable.sweepUnmapped`).
    ///   - spareFamilies: made ahead of need, to begin with (`FamilyTable.stock`). On RocksDB each costs the processor 4 ms.
    /// - Throws: `io` if the system has no thread left.
    public convenience init(engine: any StorageEngine, families: FamilyTable, spareFamilies: Int = 4)
        throws(EngineError)
    {
        try self.init(engine: engine, families: families, spareFamilies: spareFamilies, readThreads: nil)
    }

    /// With `readThreads`, client reads run on a pool of up to `max` threads and complete in any order. It uses `busy`
    /// threads while no read blocks.
    package init(
        engine: any StorageEngine, families: FamilyTable, spareFamilies: Int, readThreads: (max: Int, busy: Int)?,
        replyLoop: @escaping @Sendable (@escaping ReplyBatch.Job) -> Void = { $0() }
    ) throws(EngineError) {
        readerPool = readThreads.map {
            ReaderPool(threadsMax: $0.max, busyThreads: $0.busy, replies: ReplyBatch(loop: replyLoop))
        }
        self.engine = engine
        self.families = families
        chores = Chores(engine, families, spareFamilies: spareFamilies)
        do throws(EngineError) {
            try start("raft") { [self] in keepTime() }
            try start("writer") { [writer, writerClock] in
                writerClock.attach()
                writer.run()
            }
            try start("reader") { [reader] in reader.run() }
            try start("herald") { [herald] in herald.run() }
            try start("chores") { [chores] in chores.run() }
            if let readerPool {
                try start("read-pool") { readerPool.work() }
                try start("read-watchdog") { readerPool.watchdog.run() }
            }
        } catch {
            stop()
            throw error
        }
    }

    private func start(_ name: String, _ body: @escaping @Sendable () -> Void) throws(EngineError) {
        do {
            let thread = try HostThread(name: name, body)
            threads.withLock { $0.append(thread) }
        } catch { throw EngineError(error) }
    }

    /// Those that run here, in the order in which they were started.
    public var groups: [GroupID] { state.withLock { $0.groups.map(\.layout.gid) } }

    /// Stops all groups as `ReplicaHost.stop` does, and then the threads. Blocks until all is quiet: the engine may be closed,
    /// unless another thread is still making a `ReplicaHost` here, which will throw.
    public func stop() {
        threads.withLock { threads in
            let groups = state.withLock { state in
                state.isStopped = true
                return state.groups
            }
            for group in groups { group.stop() }
            readerPool?.close()
            for lane in [clock, writer, reader, herald, chores.lane] { lane.close() }
            while let thread = threads.popLast() { thread.join() }
        }
    }

    /// Two replicas of one group would write their logs over each other, and the later one begin with what the earlier has since changed.
    func claim(_ gid: GroupID) throws(EngineError) {
        try state.withLock { (state) throws(EngineError) in
            if state.isStopped { throw .closed }
            guard state.claimed.insert(gid).inserted else {
                throw .unsupported("a second replica of group \(gid) on one directory")
            }
        }
    }

    /// Of a group that is claimed. False: the loop has stopped meanwhile.
    func add(_ group: any HostedGroup) -> Bool {
        defer { rouse() }
        return state.withLock { state in
            if !state.isStopped { state.groups.append(group) }
            return !state.isStopped
        }
    }

    /// It writes no more, or has never begun.
    func release(_ gid: GroupID) {
        state.withLock { state in
            state.groups.removeAll { $0.layout.gid == gid }
            state.claimed.remove(gid)
        }
    }

    /// - Parameter gid: whose batch it has ended; `nil`: it was a part of one.
    func noteWrite(ending gid: GroupID?) {
        chores.noteWrite()
        written.withLock { written in
            written.all += 1
            if let gid { written.ending[gid, default: 0] += 1 }
        }
    }

    /// Those of which a group's driver doesn't hear. Who waits behind them sees by this that the disk doesn't stand.
    func writes(unheardBy gid: GroupID) -> UInt64 { written.withLock { $0.all - ($0.ending[gid] ?? 0) } }

    /// The timer is set for too late a time: it is to look again.
    func rouse() { clock.post {} }

    private func keepTime() {
        var rungAt: Milliseconds = 0
        clock.run { [self] in
            let now = HostClock.monotonic()
            var next: Milliseconds?
            for group in state.withLock({ $0.groups }) {
                if group.nextTick <= now {
                    guard group.tick() else { continue }
                    rungAt = now
                }
                next = min(next ?? .max, group.nextTick)
            }
            return next.map { max($0, rungAt + Self.grain) }
        }
    }
}

/// A `ReplicaHost` without its type of machine.
protocol HostedGroup: AnyObject, Sendable {
    var layout: GroupLayout { get }
    /// In monotonic milliseconds. It stays behind until whoever has the turn has come to the tick.
    var nextTick: Milliseconds { get }
    /// False: the replica has stopped, or failed.
    func tick() -> Bool
    func stop()
}
