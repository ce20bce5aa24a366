import Engines
import FlotillaSharding
import FlotillaTelemetry
import FlotillaTransfer
import Foundation
import Keyspace
import Logging
import RaftLog
import Synchronization

/// Time passes only through `advance`, except that retry delays end at once.
final class ManualRuntime: Runtime {
    private let time = Atomic<Milliseconds>(1)
    let sleeps = Mutex<Set<Duration>>([])

    var now: Milliseconds { time.load(ordering: .relaxed) }
    var wallTime: Milliseconds { now }

    func advance(_ milliseconds: Milliseconds) { time.add(milliseconds, ordering: .relaxed) }
    func random() -> UInt64 { .random(in: 1 ... .max) }
    func tick(_ interval: Milliseconds) async -> Bool { (try? await sleep(for: .zero)) != nil }
    func failpoint(_ name: String) async {}

    func sleep(for duration: Duration) async throws {
        sleeps.withLock { _ = $0.insert(duration) }
        let end = duration <= .milliseconds(250) ? 0 : now + UInt64(duration / .milliseconds(1))
        repeat { try await Task.sleep(for: .milliseconds(2)) } while now < end
    }

    func spawn<Value: Sendable>(_ body: @escaping @Sendable () async throws -> Value) -> Task<Value, any Error> {
        Task(operation: body)
    }

    func offload<Value: Sendable>(at priority: MovePriority?, _ body: @escaping @Sendable () throws -> Value)
        async throws -> Value
    {
        try await withCheckedThrowingContinuation { continuation in
            Thread.detachNewThread { continuation.resume(with: Result(catching: body)) }
        }
    }
}

final class TestDisk: DiskMeter, TransferFiles {
    let engine: any StorageEngine
    let staging: StagingArea
    let spare = Mutex<UInt64?>(nil)
    let filesWritten = Mutex(0)

    init(_ engine: any StorageEngine, _ path: String) { (self.engine, staging) = (engine, StagingArea(path)) }

    var directories: any TransferDirectories { staging }
    var spareBytes: UInt64? { spare.withLock { $0 } }
    var diskFreeBytes: UInt64? { spareBytes }
    var gauge: SpaceGauge { currentGauge() }

    func currentGauge() -> SpaceGauge {
        var gauge = SpaceGauge(headroomBytes: 0)
        _ = gauge.report(SpaceGauge.Sample(freeBytes: 1 << 40), applied: 0)
        return gauge
    }

    func importer(for family: FamilyID, format: String) throws(EngineError) -> any BatchImporter {
        try engine.importer(for: family, format: format)
    }

    func write(_ batch: [UInt8], to path: String, sync: Bool) throws(EngineError) {
        filesWritten.withLock { $0 += 1 }
        try writeFile(path, batch)
    }

    func read(_ path: String) throws(EngineError) -> [UInt8] { try readFile(path, limit: ExportBatch.bytesMax) }

    func takeChunk(_ reference: [UInt8]) throws(EngineError) -> [UInt8] {
        try FileReference.takeChunk(reference, beside: staging.path)
    }
}

/// A node with a real engine and without a replica. As an `ExportConnection`, it sends its families.
final class TestNode: TransferNode, ExportConnection, @unchecked Sendable {
    let clock = ManualRuntime()
    let disk: TestDisk
    let families: FamilyTable
    let layout: GroupLayout
    let throttle: NodeThrottle
    let exports: ExportStore
    let transferSpace: TransferSpace
    let integrity: ReplicaIntegrity
    let log = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
    let address = FileManager.default.temporaryDirectory.path + "/transfer-\(UUID())"
    var settings = TransferSettings()
    var senders: [TestNode] = []
    var contents: [FamilyID] = []
    /// As release 0.3.0, it responds only with the manifests.
    var isOld = false
    var isBackup = false
    var isOnSameHost = false
    var willFinish: () async throws -> Void = {}
    var estimatedBytes: UInt64?
    /// Replaces the comparison with other replicas.
    var confirm: @Sendable (TestNode, ExportTicket) async throws -> ExportOffer = { try await $0.export($1) }
    /// Changes a response. After false, the connection breaks.
    var intercept: (BatchID, _ offset: UInt64, inout [UInt8]) async throws -> Bool = { _, _, _ in true }

    /// - Parameter rows: of each family.
    init(_ name: EngineName = .memory, rows: [Int] = [], valueBytes: Int = 100, isSaturated: Bool = false) throws {
        try makeDirectories("\(address)/engine")
        let engine = name == .memory ? MemoryEngine() : try name.open("\(address)/engine")
        disk = TestDisk(engine, "\(address)/staging")
        families = try FamilyTable(engine: engine)
        layout = try families.layout(of: 1)
        throttle = NodeThrottle(limit: nil, clock) { [clock] in
            var requests = DurationHistogram()
            if isSaturated { requests.record(1_000, times: Int(clock.now)) }
            return (requests, DurationHistogram(), [], isSaturated)
        }
        (exports, transferSpace) = (ExportStore(clock, throttle), TransferSpace(disk, clock))
        integrity = try ReplicaIntegrity(engine, layout, alarms: NodeAlarms(log: log))
        (settings.batchBytes, settings.windowBytes) = (20 * valueBytes, 60 * valueBytes)
        var random = SplitMix64(seed: UInt64(rows.reduce(0, +)))
        for count in rows {
            var batch = WriteBatch()
            let family = try families.take()
            for number in 0..<count {
                // LMDB stores long keys separately.
                let key = "k\(number)" + String(repeating: "x", count: number % 50 == 7 ? 600 : 0)
                (0..<valueBytes / 8).map { _ in random.next() }.withUnsafeBytes {
                    batch.put(family, key: key.utf8, value: $0)
                }
            }
            try engine.write(batch, durability: .buffered)
            contents.append(family)
        }
    }

    deinit {
        try? engine.close()
        removeTree(address, itself: true)
    }

    func hashes() throws -> [ContentHash] { try contents.map(engine.snapshot().contentHash) }

    func fetch(from senders: TestNode...) async throws {
        self.senders = senders
        let group = SourceGroup(party: party, addresses: senders.map(\.address))
        contents = try await fetchFamilies(.snapshot(for: incarnation), from: group).families
    }

    func export(_ ticket: ExportTicket, at index: LogIndex = 1, of subject: ExportStore.Subject? = nil) async throws
        -> ExportOffer
    {
        let header = SnapshotHeader(
            applied: AppliedState(position: LogPosition(index: index, term: 1), logTime: 0),
            membership: Membership(members: []), stateRows: [], families: contents.indices.map { "shard/\($0)" })
        return try await exports.export(for: ticket, of: subject, isBackup: isBackup, on: self) { [self] in
            ExportSource(snapshot: try engine.snapshot(), families: contents, header: header.encoded)
        }
    }

    func batch(_ export: UInt64, _ id: BatchID, offset: UInt64 = 0) async throws -> [UInt8] {
        var bytes: [UInt8] = []
        try await exports.read(export, id, offset: offset, length: 0) { bytes += $0 }
        return bytes
    }

    func open(_ subject: ExportSubject, _ terms: ExportTerms) async throws -> ExportOffer {
        var terms = terms
        terms.takesFiles = isOnSameHost
        var offer = try await exports.open(isOld ? ExportTerms(formats: [], receivers: 0) : terms) {
            try await self.confirm(self, $0)
        }
        if let estimatedBytes { offer.outline?.estimate.bytes = estimatedBytes }
        return offer
    }

    func read(
        _ export: UInt64, _ id: BatchID, offset: UInt64,
        _ receive: @escaping @Sendable (UnsafeRawBufferPointer) throws -> Void
    ) async throws {
        var bytes = try await batch(export, id, offset: offset)
        if isOld, bytes.isEmpty { throw KvError(.notFound, "no such file") }
        let isComplete = try await intercept(id, offset, &bytes)
        try bytes.withUnsafeBytes(receive)
        if !isComplete { throw TransferError("the connection broke") }
    }

    func finish(_ export: UInt64) async throws -> ExportOffer {
        try await willFinish()
        return try await exports.finish(export)
    }

    func close(_ export: UInt64) async { exports.close(export) }

    var id: ReplicaID { ReplicaID(1) }
    var locality: Locality { Locality() }
    var incarnation: Incarnation { Incarnation(high: 1, low: 1) }
    var party: Party { Party(clusterID: [1], gid: 1, identity: []) }
    var runtime: any Runtime { clock }
    var files: any TransferFiles { disk }
    var engine: any StorageEngine { disk.engine }
    var peers: any TransferPeers { TestPeers(senders: senders) }
    var witnesses: any ConsistencyPeers { fatalError("transfers alone have no witnesses") }
    var replica: (any RaftReplica)? { nil }
    var preparedVersion: ClusterVersion { .newest }
    var leaderAddress: String { "" }

    func activeVersion() -> ClusterVersion { .newest }
    func prepare(for version: ClusterVersion) {}
    func address(of member: Member) -> String { member.address }
    func lastAddress(of peer: ReplicaID) -> String? { nil }
    func condition(of member: Member) -> (any MemberCondition)? { nil }
    func hasStorageProblem(_ member: Member) -> Bool { false }
    func unavailable() -> KvError { unused }
    func beginReceiving(_ term: Term) -> UInt64? { 1 }
    func isReceiving(_ turn: UInt64) -> Bool { true }
    func endReceiving(_ turn: UInt64) {}
    func setAside(_ scope: CheckScope, foundAt index: LogIndex) throws -> String { throw unused }
    func read<Value: Sendable>(isUrgent: Bool, _ body: @escaping @Sendable (any ReadSnapshot) throws -> Value) throws
        -> Value
    { throw unused }
}

private let unused = KvError(.internal, "a transfer does not need this")

private struct TestPeers: TransferPeers {
    let senders: [TestNode]

    func exportConnection(to address: String, of party: Party) -> any ExportConnection {
        senders.filter { $0.address == address }[0]
    }

    /// The first of several senders fails its probes.
    func isAlive(_ address: String) -> Bool { address == senders.last?.address }
    func leader(of gid: GroupID, at addresses: [String]) -> String? { nil }
    func offerSnapshot(to: Member, of: GroupID, clusterID: [UInt8], term: Term, from: String) -> String? { nil }
    func prepare(_: ShardEpoch, for: GroupID, at: ClusterVersion, _: CopyPace, _: inout SourceGroup) throws
        -> PreparedShard
    { throw unused }
    func stage(_: StageOrder, at: Member, of: GroupID, clusterID: [UInt8]) throws -> Bool { throw unused }
    func changes(of: ShardEpoch, after: LogIndex, row: [UInt8], from: Party, at: String) throws -> (
        page: ShardChanges, checksum: ContentHash
    ) { throw unused }
    func freeze(_: ShardEpoch, for: GroupID, at: ClusterVersion, after: LogIndex?, _: inout SourceGroup) throws
        -> FrozenShard
    { throw unused }
    func handOver(_: ShardEpoch, to: GroupID, leader: String, _: SourceGroup) throws { throw unused }
    func collect(_: ShardEpoch, _: ShardDecision, _: inout SourceGroup) throws { throw unused }
}
