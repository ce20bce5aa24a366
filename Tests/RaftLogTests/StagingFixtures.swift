import Bytes
import Engines
import RaftLog
import Testing

extension DriverFixture {
    /// What the next write request applies.
    func nextToApply() throws -> [LogIndex] {
        let write = try #require(effects().write)
        return write.commands.map(\.entry.index)
    }

    /// The disk has finished a request, and applied as far as this.
    func complete(_ request: WriteRequest, applied: LogIndex?, waitsFor: String?) {
        var completion = WriteCompletion(serial: request.serial)
        completion.applied = applied.map {
            LogPosition(index: $0, term: driver.core.termOfLog(at: $0) ?? driver.core.term)
        }
        completion.waitsFor = waitsFor
        driver.completed(completion)
    }
}

/// Remembers words as state rows; "map x" maps what is staged as x, and waits for it.
struct StagingMachine: StateMachine {
    static let mapped = "mapped"

    mutating func load(in context: inout ApplyContext) throws(EngineError) {}

    mutating func apply(_ entry: Entry, in context: inout ApplyContext) throws(EngineError) -> [UInt8] {
        let words = entry.payload.split(separator: UInt8(ascii: " "))
        if words.count == 2 {
            let name = String(decoding: words[1], as: UTF8.self)
            guard try context.staged(name) != nil else {
                context.wait(forStaged: name)
                return []
            }
            try context.mapStaged(name, as: Self.mapped)
        } else {
            context.setStateRow(bigEndianBytes(entry.index), entry.payload)
        }
        return entry.payload
    }
}

/// A founder's disk under a `StagingMachine`.
final class StagingDisk {
    let engine = MemoryEngine()
    let families: FamilyTable
    let layout: GroupLayout
    private(set) var storage: GroupStorage<StagingMachine>
    private var serial: UInt64 = 0

    init() throws {
        families = try FamilyTable(engine: engine)
        layout = try families.layout(of: 7)
        var batch = WriteBatch()
        BootstrapRecord(clusterID: [1], gid: 7, membership: DriverFixture.membership).write(to: layout, in: &batch)
        try engine.write(batch, durability: .synced)
        storage = try GroupStorage.open(layout, machine: StagingMachine(), in: engine.snapshot()).storage
    }

    func open() throws -> (storage: GroupStorage<StagingMachine>, state: RestoredState) {
        try GroupStorage.open(layout, machine: StagingMachine(), in: engine.snapshot())
    }

    func reopen() throws -> RestoredState {
        let opened = try open()
        storage = opened.storage
        return opened.state
    }

    @discardableResult
    func execute(_ change: @escaping (inout WriteRequest) -> Void) throws -> GroupStorage<StagingMachine>.Outcome {
        let outcomes = try execute(together: [change])
        return outcomes[0]
    }

    /// Several requests in one batch.
    func execute(
        together changes: [(inout WriteRequest) -> Void]
    ) throws -> [GroupStorage<StagingMachine>.Outcome] {
        var batch = StorageBatch(view: try engine.snapshot()) { [families] () throws(EngineError) in
            try families.take()
        }
        let outcomes = try changes.map { change in
            serial += 1
            var request = WriteRequest(serial: serial)
            change(&request)
            return try storage.execute(request, in: &batch)
        }
        try engine.write(batch.batch, durability: batch.durability)
        for family in batch.unmapped { try engine.dropFamily(family) }
        return outcomes
    }

    /// A family with these keys, noted as `name`.
    @discardableResult
    func stage(_ name: String, _ keys: [String]) throws -> FamilyID {
        let family = try families.take()
        var batch = WriteBatch()
        for key in keys { batch.put(family, key: Array(key.utf8), value: []) }
        layout.putStaged(name, StagedFamily(family: family, note: []), in: &batch)
        try engine.write(batch, durability: .synced)
        return family
    }

    /// The words that were applied, in order.
    func words() throws -> [String] {
        try SnapshotHeader.read(layout, in: engine.snapshot()).header.stateRows
            .map { String(decoding: $0.value, as: UTF8.self) }
    }

    /// A snapshot of this disk, loaded into another.
    func snapshot(for target: StagingDisk) throws -> SnapshotInstall {
        let view = try engine.snapshot()
        let (header, families) = try SnapshotHeader.read(layout, in: view)
        let loaded = try families.map { family in
            let copy = try target.families.take()
            var batch = WriteBatch()
            try view.scan(family) { key, value in
                batch.put(copy, key: Array(key), value: Array(value))
                return true
            }
            try target.engine.write(batch, durability: .synced)
            return copy
        }
        return SnapshotInstall(header: header, families: loaded)
    }
}
