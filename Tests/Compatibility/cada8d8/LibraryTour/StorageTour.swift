import Engines
import Foundation
import RaftHost
import RaftLog

/// A view with one row, as a third-party engine would implement it.
final class SingleRowView: ReadView {
    final class RowCursor: Cursor {
        private var row: [UInt8]? = [7]

        func next<Result>(_ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> Result) -> Result? {
            row.take()?.withUnsafeBytes { body($0, $0) }
        }
    }

    func get(_ family: FamilyID, key: [UInt8]) -> [UInt8]? { key == [7] ? key : nil }
    func cursor(_ family: FamilyID, lower: [UInt8], upper: [UInt8]?, reverse: Bool) -> any Cursor { RowCursor() }
}

struct RenamingMachine: StateMachine {
    mutating func load(in context: inout ApplyContext) {}

    mutating func apply(_ entry: Entry, in context: inout ApplyContext) throws(EngineError) -> Bool {
        let family = try context.mapFamily("old")
        context.renameFamily("old", to: "new")
        return context.families == ["new": family]
    }
}

/// The transport of a group with one member.
struct NoPeers: ReplicaTransport {
    func send(_ messages: [Message], membership: Membership) {}
    func sendSnapshot(from sender: ReplicaID, to member: Member, done: @escaping @Sendable (Bool) -> Void) {
        done(false)
    }
}

func waitUntil(line: UInt = #line, _ condition: () -> Bool) {
    let deadline = ContinuousClock.now + .seconds(60)
    while !condition() {
        expect(ContinuousClock.now < deadline, line: line)
        usleep(10_000)
    }
}

func hasWriterThread() -> Bool {
    let threads: [String] = (try? FileManager.default.contentsOfDirectory(atPath: "/proc/self/task")) ?? []
    return threads.contains {
        (try? String(contentsOfFile: "/proc/self/task/\($0)/comm", encoding: .utf8))?.contains("writer") == true
    }
}

func storageTour(_ path: String) throws {
    var values: [[UInt8]] = []
    try SingleRowView().scan(FamilyID(1)) { _, value in
        values.append(Array(value))
        return true
    }
    expect(values == [[7]])

    var writer = ByteWriter()
    writer.string("text")
    var reader = RaftLog.ByteReader(writer.bytes, place: "sample")
    expect(try reader.string() == "text" && successor(ofPrefix: [1]) == [2])

    let gid: UInt64 = 5
    let (id, incarnation) = (ReplicaID(1), Incarnation(high: 1, low: 2))
    let directory = try NodeDirectory.open(
        path, engine: .lmdb, role: "tour", groupId: gid, nodeId: 1, incarnation: "\(incarnation)")
    let identity = DirectoryIdentity(
        engine: .lmdb, role: "tour", groupId: gid, nodeId: 1, incarnation: "\(incarnation)")
    expect(directory.identity.groupId == identity.groupId)
    let staged = try directory.makeStaging("files")
    expect(staged == "\(directory.stagingPath)/files" && FileManager.default.fileExists(atPath: staged))
    directory.removeStaging("files")
    expect(!FileManager.default.fileExists(atPath: staged))

    let engine = try directory.openEngine()
    let families = try FamilyTable(engine: engine)
    let layout = try families.layout(of: gid)
    let membership = Membership(members: [Member(id: id, address: "local", incarnation: incarnation, standing: .voter)])
    var batch = WriteBatch()
    BootstrapRecord(clusterID: [], gid: gid, membership: membership).write(to: layout, in: &batch)
    try engine.write(batch, durability: .synced)

    let view = try engine.snapshot()
    expect(
        try FamilyTable.layout(of: gid, in: view)?.gid == GroupLayout(gid: gid, log: layout.log, meta: layout.meta).gid)
    let state = try GroupStorage.open(layout, machine: RenamingMachine(), in: view).state
    view.close()
    var driver = ReplicaDriver(id: id, incarnation: incarnation, configuration: .init(), state: state, seed: 1, now: 0)
    expect(driver.pendingWrites == 0 && !driver.hasMoreToApply)
    expect((try? driver.propose([1], token: nil, stamp: 1).get()) == nil)
    var core = driver.core
    core.stepDown()
    expect(!core.isLeader)

    var configuration = ReplicaHost<RenamingMachine>.Configuration(stagingDirectory: directory.stagingPath)
    configuration.spareFamilies = 2
    let host = try ReplicaHost(
        configuration: configuration, engine: engine, families: families, layout: layout, machine: RenamingMachine(),
        id: id, incarnation: incarnation, seed: 1, transport: NoPeers(), observe: { _ in })
    waitUntil { host.status.hasCommittedInTerm }
    let replies = DispatchSemaphore(value: 0)
    host.submit(
        proposals: [([1], { if case .applied(_, true) = $0 { replies.signal() } })],
        reads: [{ if case .ready = $0 { replies.signal() } }])
    for _ in 0..<2 { expect(replies.wait(timeout: .now() + 60) == .success) }
    expect(hasWriterThread())
    host.stop()
    waitUntil { !hasWriterThread() }

    try engine.close()
    directory.discard()
    expect(try FileManager.default.contentsOfDirectory(atPath: path).isEmpty)
}
