public import Engines
internal import RaftLog
internal import Synchronization

/// A linearizable read of a client, which may be tried on what is in memory first.
public struct ClientRead: Sendable {
    /// What a view of memory throws for a row that it lacks, and for any cursor.
    public static let notInMemory = EngineError.busy("not in memory")

    private let place: Int
    private let answerAt: @Sendable (_ place: Int, ReadResult, ReplyBatch?) -> Bool

    /// One of any number that share a closure, which is told whose turn it is.
    ///
    /// - Parameter answer: returns false, and has answered nothing, if its view has thrown `notInMemory`. Then, and only then, it is
    ///   called once more.
    public init(at place: Int, _ answer: @escaping @Sendable (_ place: Int, ReadResult) -> Bool) {
        self.init(at: place, batching: { place, result, _ in answer(place, result) })
    }

    /// On a thread of the reader pool, `answer` may leave its reply in the batch.
    package init(at place: Int, batching answer: @escaping @Sendable (_ place: Int, ReadResult, ReplyBatch?) -> Bool) {
        (self.place, answerAt) = (place, answer)
    }

    func answer(_ result: ReadResult, _ replies: ReplyBatch? = nil) -> Bool { answerAt(place, result, replies) }

    /// It won't be read.
    func refuse() { _ = answer(.busy) }
}

/// Answers confirmed reads from the row cache, or else on a thread that may wait for the disk. They keep their order
/// unless the loop has a `ReaderPool`.
final class ReadDesk: Sendable {
    /// Rows that are read from memory in one go: others wait for that thread.
    private static let quickRowsMax = 8_192

    private typealias Reads = (reads: ArraySlice<ClientRead>, isOfClients: Bool)

    private let engine: any StorageEngine
    private let log: FamilyID
    private let cache: SharedRowCache
    private let waiting: Backlog<Reads>
    /// Batches of clients that the thread has yet to answer. Who overtook them might show an older value behind a newer one.
    private let unanswered = Atomic<Int>(0)
    private let pool: ReaderPool?
    /// Guards the two properties below.
    private let monitor: Monitor = Monitor()
    nonisolated(unsafe) private var readsInPool: Int = 0
    nonisolated(unsafe) private var isClosed: Bool = false

    init(in loop: NodeLoop, _ layout: GroupLayout, cacheBytes: Int, seed: UInt64) {
        engine = loop.engine
        pool = loop.readerPool
        waiting = Backlog(on: loop.reader)
        log = layout.log
        cache = SharedRowCache(bytesMax: cacheBytes, seed: seed)
    }

    /// Whatever changes rows that clients read goes through here, one write at a time.
    func write(_ batch: WriteBatch, durability: Durability) throws(EngineError) {
        cache.beginWrite(batch, but: log)
        defer { cache.endWrite() }
        try engine.write(batch, durability: durability)
    }

    /// Empties the cache.
    func forget() { cache.removeAll() }

    /// Reads of clients; one call at a time. Never waits for the disk.
    func answer(_ reads: [ClientRead]) {
        if let pool { return answer(reads, missesIn: pool) }
        var rest = reads[...]
        if unanswered.load(ordering: .acquiring) == 0 {
            let memory = ReadResult.ready(View(self, asOf: cache.written, over: nil))
            rest = reads.drop { $0.answer(memory) }
        }
        guard !rest.isEmpty else { return }
        unanswered.add(1, ordering: .relaxed)
        if !waiting.post((rest, true)) { for read in rest { read.refuse() } }
    }

    private func answer(_ reads: [ClientRead], missesIn pool: ReaderPool) {
        let memory: ReadResult = .ready(View(self, asOf: cache.written, over: nil))
        let misses: [ClientRead] = reads.filter { !$0.answer(memory) }
        guard !misses.isEmpty else { return }
        let isOpen: Bool = monitor.withLock {
            if !isClosed { readsInPool += misses.count }
            return !isClosed
        }
        if isOpen { pool.post(misses, of: self) } else { for read in misses { read.refuse() } }
    }

    /// A read that gets the engine's own snapshot.
    func answerFromEngine(_ done: @escaping @Sendable (ReadResult) -> Void) {
        let read = ClientRead(at: 0) { _, result in
            done(result)
            return true
        }
        if !waiting.post(([read], false)) { done(.busy) }
    }

    func open() { waiting.open { [self] in read($0) } }

    func close() {
        waiting.close()
        monitor.withLock {
            isClosed = true
            while readsInPool > 0 { _ = monitor.wait() }
        }
    }

    /// Reads that one thread of the pool answers from one snapshot.
    struct Batch {
        let desk: ReadDesk
        private let views: (plain: ReadResult, cached: ReadResult)
        private var count: Int = 0

        init(_ desk: ReadDesk) { (self.desk, views) = (desk, desk.takeSnapshot(isForClients: true)) }

        mutating func answer(_ read: ClientRead, _ replies: ReplyBatch) {
            _ = read.answer(views.cached, replies)
            count += 1
        }

        func finish() {
            if case .ready(let snapshot) = views.plain { snapshot.close() }
            desk.monitor.withLock {
                desk.readsInPool -= count
                if desk.isClosed { desk.monitor.wakeAll() }
            }
        }
    }

    private func takeSnapshot(isForClients: Bool = false) -> (plain: ReadResult, cached: ReadResult) {
        let written: UInt64 = cache.written
        do throws(EngineError) {
            let snapshot: any ReadSnapshot = try engine.snapshot()
            if isForClients { snapshot.expectShortScans() }
            return (.ready(snapshot), .ready(View(self, asOf: written, over: snapshot)))
        } catch {
            return (.failed(error), .failed(error))
        }
    }

    /// On the reader's thread: one snapshot for all that has queued.
    private func read(_ batch: [Reads]) {
        let (plain, cached): (ReadResult, ReadResult) = takeSnapshot()
        for (reads, isOfClients) in batch {
            for read in reads { _ = read.answer(isOfClients ? cached : plain) }
            if isOfClients { unanswered.subtract(1, ordering: .releasing) }
        }
        if case .ready(let snapshot) = plain { snapshot.close() }
    }

    /// The cache before a snapshot, or alone. Of one thread, as any snapshot.
    private final class View: ReadSnapshot, @unchecked Sendable {
        private let desk: ReadDesk
        private let written: UInt64
        private let snapshot: (any ReadSnapshot)?
        private var rowsLeft: Int

        init(_ desk: ReadDesk, asOf written: UInt64, over snapshot: (any ReadSnapshot)?) {
            self.desk = desk
            self.written = written
            self.snapshot = snapshot
            rowsLeft = snapshot == nil ? ReadDesk.quickRowsMax : .max
        }

        func get(_ family: FamilyID, key: [UInt8]) throws(EngineError) -> [UInt8]? {
            rowsLeft -= 1
            if rowsLeft >= 0, let known = desk.cache.find(family, key, asOf: written, waits: snapshot == nil) {
                return known
            }
            guard let snapshot else { throw ClientRead.notInMemory }
            let value = try snapshot.get(family, key: key)
            if family != desk.log { desk.cache.keep(family, key, value, asOf: written) }
            return value
        }

        func cursor(
            _ family: FamilyID, lower: [UInt8], upper: [UInt8]?, reverse: Bool, reading: CursorContents
        ) throws(EngineError) -> any Cursor {
            guard let snapshot else { throw ClientRead.notInMemory }
            return try snapshot.cursor(family, lower: lower, upper: upper, reverse: reverse, reading: reading)
        }

        func close() {}
    }
}
