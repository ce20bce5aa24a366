import Engines
import Foundation
import RaftHost
import RaftLog
import Synchronization
import Testing

/// Several groups on the threads of one directory. Every wait is for an event.
@Suite(.serialized, .timeLimit(.minutes(20))) struct NodeLoopTests {
    @Test func blockedReadsOverlapAndCachedOnesOvertakeThem() async throws {
        let fleet = try Fleet(nodes: 1, groups: [1], readThreads: 16)
        defer { fleet.stop() }
        let host = try await fleet.leader(of: GroupID(1)).host
        let (started, start) = AsyncStream.makeStream(of: Int.self)
        let disk = DispatchSemaphore(value: 0)
        defer { for _ in 0..<16 { disk.signal() } }
        func read(_ key: Int, then finish: @escaping @Sendable (Int) -> Void) {
            let read = ClientRead(at: key) { _, result in
                guard case .ready(let view) = result else { return true }
                do { _ = try view.get(host.layout.meta, key: [255, UInt8(key)]) } catch { return false }
                finish(key)
                return true
            }
            host.submit([], reads: [read]) { _, _ in }
        }
        #expect(try await Fleet.first { read(100, then: $0) } == 100)
        for key in 0..<16 {
            read(key) {
                start.yield($0)
                disk.wait()
            }
        }
        #expect(await started.prefix(16).reduce(0, +) == 120)
        #expect(try await Fleet.first { read(100, then: $0) } == 100)
    }

    @Test func aBatchedReplyDoesNotWaitForABlockedRead() async throws {
        let fleet = try Fleet(nodes: 1, groups: [1], readThreads: 1)
        defer { fleet.stop() }
        let host = try await fleet.leader(of: GroupID(1)).host
        let disk = DispatchSemaphore(value: 0)
        defer { disk.signal() }
        let replied: Int? = try await Fleet.first { finish in
            let answer: @Sendable (Int, ReadResult, ReplyBatch?) -> Bool = { place, _, replies in
                guard let replies else { return false }
                if place == 0 { replies.add { finish(place) } } else { disk.wait() }
                return true
            }
            host.submit([], reads: [0, 1].map { ClientRead(at: $0, batching: answer) }) { _, _ in }
        }
        #expect(replied == 0)
    }

    @Test func groupsOfOneDirectoryKeepToThemselves() async throws {
        let fleet = try Fleet(nodes: 3, groups: Array(1...12))
        defer { fleet.stop() }
        #expect(fleet.nodes[0].loop.groups == (1...12).map { GroupID($0) })
        try await withThrowingTaskGroup { tasks in
            for gid in fleet.nodes[0].loop.groups {
                tasks.addTask {
                    for number in 1...5 { try await fleet.add("\(gid).\(number)", to: gid) }
                    // What was without an answer has been repeated.
                    let found = Set(try await fleet.list(of: gid))
                    #expect(found == Set((1...5).map { "\(gid).\($0)" }))
                }
            }
            try await tasks.waitForAll()
        }
    }

    @Test func aGroupThatStopsLeavesTheOthersRunningAndMayComeBack() async throws {
        let fleet = try Fleet(nodes: 1, groups: [1, 2])
        defer { fleet.stop() }
        try await fleet.add("a", to: 1)
        try await fleet.leader(of: 1).host.stop()
        #expect(fleet.nodes[0].loop.groups == [2])
        try await fleet.add("b", to: 2)
        try fleet.start(1, on: 0)
        try await fleet.add("c", to: 1)
        #expect(try await fleet.list(of: 1) == ["a", "c"])
        #expect(try await fleet.list(of: 2) == ["b"])
    }

    @Test func aGroupRunsOnceInALoopAndNotInOneThatHasStopped() async throws {
        let fleet = try Fleet(nodes: 1, groups: [1])
        #expect(throws: EngineError.unsupported("a second replica of group 1 on one directory")) {
            try fleet.start(1, on: 0)
        }
        try await fleet.add("a", to: 1)
        fleet.stop()
        #expect(throws: EngineError.closed) { try fleet.start(1, on: 0) }
    }

    /// The entry is committed without the leader's disk, and the answer would wait for the writer.
    @Test func whoWaitsAtALeaderWhoseDiskStandsAloneIsToldWhileItStillStands() async throws {
        let fleet = try Fleet(nodes: 3, groups: [1], electionTimeout: 3_000)
        defer { fleet.stop() }
        try await fleet.add("a", to: 1)
        let (node, host) = try await fleet.leader(of: 1)
        fleet.nodes[node].disk.stands = true
        if case .applied = try await Fleet.propose("b", at: host) { Issue.record("applied by a writer that stands") }
        // The others have a leader, and their timers have gone on.
        try await fleet.add("c", to: 1)
        #expect(try await fleet.leader(of: 1).node != node)
    }

    @Test func aBatchThatOnlyAddsToTheLogTakesNoSnapshot() async throws {
        let fleet = try Fleet(nodes: 2, groups: [1], electionTimeout: 3_000)
        defer { fleet.stop() }
        try await fleet.add("a", to: 1)
        let (node, host) = try await fleet.leader(of: 1)
        // Without the other one nothing is committed, and so nothing applied.
        fleet.nodes[1 - node].disk.stands = true
        let disk = fleet.nodes[node].disk
        let before = disk.snapshots.load(ordering: .relaxed)
        let after = try await Fleet.first { (said: @escaping @Sendable (Int) -> Void) in
            disk.afterNextWrite.withLock { $0 = { said(disk.snapshots.load(ordering: .relaxed)) } }
            host.propose(Array("b".utf8)) { _ in }
        }
        #expect(after == before)
    }

    @Test(arguments: [EngineError.busy("file"), .noSpace(place: "disk")])
    func aDropThatFailsForAPassingReasonIsTriedAgain(_ reason: EngineError) async throws {
        let fleet = try Fleet(nodes: 1, groups: [1])
        defer { fleet.stop() }
        let (host, disk) = (try await fleet.leader(of: 1).host, fleet.nodes[0].disk)
        let family = try fleet.nodes[0].families.take()
        disk.dropFailures.withLock { $0 = [reason, reason] }
        let dropped = try await Fleet.first { (said: @escaping @Sendable (FamilyID) -> Void) in
            disk.afterDrop.withLock { $0 = said }
            host.discard([family])
        }
        #expect(dropped == family && disk.dropFailures.withLock { $0.isEmpty })
    }

    @Test(.timeLimit(.minutes(1))) func aFailedPersistIsRepeatedAndClearsNoComplaint() async throws {
        let fleet = try Fleet(nodes: 1, groups: [1])
        defer { fleet.stop() }
        let (host, disk) = (try await fleet.leader(of: 1).host, fleet.nodes[0].disk)
        let failure = EngineError.unsupported("reclaiming")
        // The first write takes a family, and restocking would clear the complaint.
        _ = try await fleet.list(of: 1)
        try await fleet.add("first", to: 1)
        disk.reclaimFailure.withLock { $0 = failure }
        host.discard([try fleet.nodes[0].families.take()])
        disk.syncFailures.withLock { $0 = [.noSpace(place: "disk"), .noSpace(place: "disk")] }
        let (syncs, synced) = AsyncStream.makeStream(of: Void.self)
        disk.afterSync.withLock { $0 = { synced.yield() } }
        try await fleet.add("write", to: 1)
        for await _ in syncs { break }
        #expect(disk.syncFailures.withLock { $0.isEmpty })
        #expect(host.status.condition == failure)
    }
}

/// Nodes in one process, each with a replica of every group.
private final class Fleet: Sendable {
    typealias Host = ReplicaHost<TranscriptGroup.ListMachine>

    struct Node {
        let disk = WatchedDisk()
        let families: FamilyTable
        let loop: NodeLoop

        init(readThreads: Int?) throws {
            families = try FamilyTable(engine: disk)
            loop = try NodeLoop(
                engine: disk, families: families, spareFamilies: 4, readThreads: readThreads.map { ($0, 1) })
        }
    }

    private struct Transport: ReplicaTransport {
        let fleet: Fleet
        let gid: GroupID

        func send(_ messages: [Message], membership: Membership) {
            for message in messages { fleet.hosts.withLock { $0[gid]?[Int(message.to.rawValue)] }?.receive([message]) }
        }

        func sendSnapshot(from sender: ReplicaID, to member: Member, done: @escaping @Sendable (Bool) -> Void) {
            done(false)
        }
    }

    let nodes: [Node]
    private let electionTimeout: Milliseconds
    private let hosts = Mutex<[GroupID: [Int: Host]]>([:])
    /// Who waits for the next event of any replica.
    private let listeners = Mutex<[AsyncStream<Void>.Continuation]>([])

    /// - Parameter electionTimeout: a long one, where a busy machine must not cost a leader its office.
    init(nodes count: Int, groups: [UInt64], electionTimeout: Milliseconds = 600, readThreads: Int? = nil) throws {
        self.electionTimeout = electionTimeout
        nodes = try (0..<count).map { _ in try Node(readThreads: readThreads) }
        let members = (0..<UInt64(count)).map { ReplicaID($0) }.map {
            Member(id: $0, address: "n\($0)", incarnation: TranscriptGroup.incarnation($0), standing: .voter)
        }
        for gid in groups.map({ GroupID($0) }) {
            for (number, node) in nodes.enumerated() {
                var batch = WriteBatch()
                BootstrapRecord(clusterID: [1], gid: gid, membership: Membership(members: members))
                    .write(to: try node.families.layout(of: gid), in: &batch)
                try node.disk.write(batch, durability: .synced)
                try start(gid, on: number)
            }
        }
    }

    func start(_ gid: GroupID, on node: Int) throws(EngineError) {
        let id = ReplicaID(UInt64(node))
        var configuration = Host.Configuration(staging: StagingArea("/nowhere"))
        configuration.driver.core.electionTimeout = electionTimeout
        let host = try Host(
            configuration: configuration, loop: nodes[node].loop,
            layout: nodes[node].families.layout(of: gid), machine: TranscriptGroup.ListMachine(), id: id,
            incarnation: TranscriptGroup.incarnation(id), seed: gid.rawValue << 8 | id.rawValue,
            transport: Transport(fleet: self, gid: gid)
        ) { [self] _ in
            for listener in listeners.withLock({ $0 }) { listener.yield() }
        }
        hosts.withLock { $0[gid, default: [:]][node] = host }
    }

    func leader(of gid: GroupID) async throws -> (node: Int, host: Host) {
        let (events, listener) = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))
        listeners.withLock { $0.append(listener) }
        defer { listener.finish() }
        listener.yield()
        for await _ in events {
            let all = hosts.withLock { $0[gid] } ?? [:]
            if let found = all.first(where: { $0.value.status.role == .leader && $0.value.status.hasCommittedInTerm }) {
                return (found.key, found.value)
            }
        }
        throw CancellationError()
    }

    static func propose(_ text: String, at host: Host) async throws -> ProposalResult<[UInt8]> {
        try await first { said in host.propose(Array(text.utf8), said) }
    }

    /// Ends with the test's time, as a continuation wouldn't.
    static func first<Value: Sendable>(_ body: (_ said: @escaping @Sendable (Value) -> Void) -> Void) async throws
        -> Value
    {
        let (values, post) = AsyncStream.makeStream(of: Value.self)
        body { post.yield($0) }
        for await value in values { return value }
        throw CancellationError()
    }

    /// At least once, whoever leads.
    func add(_ text: String, to gid: GroupID) async throws {
        for _ in 0..<1_000 { if case .applied = try await Self.propose(text, at: leader(of: gid).host) { return } }
        Issue.record("group \(gid) doesn't take \(text)")
    }

    /// As the leader has it, once it has applied an entry more.
    func list(of gid: GroupID) async throws -> [String] {
        try await add("", to: gid)
        let (node, host) = try await leader(of: gid)
        let snapshot = try nodes[node].disk.snapshot()
        defer { snapshot.close() }
        let family = try #require(try host.layout.family(TranscriptGroup.ListMachine.family, in: snapshot))
        let row = try snapshot.get(family, key: TranscriptGroup.ListMachine.key) ?? []
        return String(decoding: row, as: UTF8.self).split(separator: " ").map(String.init)
    }

    func stop() {
        for node in nodes { node.disk.stands = false }
        for node in nodes { node.loop.stop() }
        hosts.withLock { $0 = [:] }
    }
}

/// An engine in memory whose writes can be held up, whose drops can fail, and that counts its snapshots.
private final class WatchedDisk: StorageEngine, @unchecked Sendable {
    let snapshots = Atomic<Int>(0)
    let afterNextWrite = Mutex<(@Sendable () -> Void)?>(nil)
    let dropFailures = Mutex<[EngineError]>([])
    let afterDrop = Mutex<(@Sendable (FamilyID) -> Void)?>(nil)
    let reclaimFailure = Mutex<EngineError?>(nil)
    let syncFailures = Mutex<[EngineError]>([])
    let afterSync = Mutex<(@Sendable () -> Void)?>(nil)
    private let inner = MemoryEngine()
    private let condition = NSCondition()
    private var isHeld = false

    var stands: Bool {
        get { condition.withLock { isHeld } }
        set {
            condition.withLock { isHeld = newValue }
            condition.broadcast()
        }
    }

    func write(_ batch: WriteBatch, durability: Durability) throws(EngineError) {
        condition.withLock { while isHeld { condition.wait() } }
        try inner.write(batch, durability: durability)
        afterNextWrite.withLock { $0.take() }?()
    }

    func snapshot() throws(EngineError) -> any ReadSnapshot {
        snapshots.add(1, ordering: .relaxed)
        return try inner.snapshot()
    }

    func dropFamily(_ family: FamilyID) throws(EngineError) {
        if let failure = dropFailures.withLock({ $0.popLast() }) { throw failure }
        try inner.dropFamily(family)
        afterDrop.withLock { $0 }?(family)
    }

    func reclaim() throws(EngineError) -> Bool {
        if let failure = reclaimFailure.withLock({ $0 }) { throw failure }
        return try inner.reclaim()
    }

    func sync() throws(EngineError) {
        if let failure = syncFailures.withLock({ $0.popLast() }) { throw failure }
        try inner.sync()
        afterSync.withLock { $0 }?()
    }

    var capabilities: EngineCapabilities {
        var capabilities = inner.capabilities
        capabilities.defersWrites = true
        return capabilities
    }

    var name: EngineName { inner.name }
    func families() throws(EngineError) -> [FamilyID] { try inner.families() }
    func createFamily(_ family: FamilyID) throws(EngineError) { try inner.createFamily(family) }
    func export(
        _ family: FamilyID, from snapshot: any ReadSnapshot, format: String, to directory: String
    ) throws(EngineError) -> FamilyManifest { throw .unsupported("exports") }
    func ingest(_ manifest: FamilyManifest, from directory: String, into family: FamilyID) throws(EngineError) {
        throw .unsupported("loads")
    }
    func checkpoint(to directory: String) throws(EngineError) { throw .unsupported("checkpoints") }
    func statistics(of family: FamilyID) throws(EngineError) -> FamilyStatistics { try inner.statistics(of: family) }
    func statistics() throws(EngineError) -> EngineStatistics { try inner.statistics() }
    func compact() throws(EngineError) {}
    func close() throws(EngineError) { try inner.close() }
}
