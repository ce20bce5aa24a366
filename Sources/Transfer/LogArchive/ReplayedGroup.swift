internal import Engines
internal import FlotillaSharding
internal import Keyspace
internal import RaftLog

/// One group's state machine in the scratch engine of a `LogReplay`. It stores no log.
final class ReplayedGroup {
    /// A step of a cutover that must follow the other group's.
    enum Wait {
        /// The target needs the shard as its source froze it.
        case freeze(ShardEpoch)
        /// The source keeps the shard until the target has it.
        case activation(ShardEpoch)
    }

    private typealias Execution = (WriteRequest, inout StorageBatch) throws -> (
        applied: AppliedState, waitsFor: String?
    )

    let layout: GroupLayout
    private(set) var applied: AppliedState
    /// The segment with its next entry.
    var segment: Int = 0
    var wait: Wait?
    /// The log time of the entry that waits.
    var waitTime: Milliseconds = 0
    /// It is not in the backup, and has received no shard since then.
    var mayPrecedeBase: Bool = false
    /// The first entry beyond the restore point.
    var excluded: EntryPosition?
    private let engine: any StorageEngine
    private let families: FamilyTable
    private let execute: Execution

    init(_ layout: GroupLayout, _ engine: any StorageEngine, _ families: FamilyTable) throws {
        (self.layout, self.engine, self.families) = (layout, engine, families)
        let view = try engine.snapshot()
        defer { view.close() }
        applied = try layout.applied(in: view)
        execute =
            try layout.gid == .controller
            ? Self.open(ControllerMachine(), layout, in: view) : Self.open(GroupMachine(), layout, in: view)
    }

    private static func open(_ machine: some StateMachine, _ layout: GroupLayout, in view: any ReadView) throws
        -> Execution
    {
        var storage = try GroupStorage.open(layout, machine: machine, in: view).storage
        return { request, batch in
            let waitsFor = try storage.execute(request, in: &batch).completion.waitsFor
            return (storage.applied, waitsFor)
        }
    }

    /// Applies the entries in one batch. Returns the name of the staged shard that an entry waits for.
    func apply(_ entries: some Sequence<Entry>) throws -> String? {
        var request = WriteRequest(serial: 0)
        request.commands = entries.map { WriteRequest.Command(entry: $0) }
        var view = try engine.snapshot()
        defer { view.close() }
        var batch = StorageBatch(view: view) { [families] () throws(EngineError) in try families.take() }
        batch.writeOut = { [engine] (part) throws(EngineError) in
            view.close()
            try engine.write(part.batch, durability: .buffered)
            view = try engine.snapshot()
            return view
        }
        let outcome = try execute(request, &batch)
        view.close()
        batch.seal()
        try engine.write(batch.batch, durability: .buffered)
        for family in batch.unmapped { try engine.dropFamily(family) }
        applied = outcome.applied
        return outcome.waitsFor
    }

    /// Applies a command that is not in the log. Log time advances only to the given time.
    func apply(_ command: GroupCommand, at time: Milliseconds = 0) throws {
        let last = applied.position
        _ = try apply([
            Entry(index: last.index + 1, term: last.term, kind: .command, stamp: time, payload: command.encoded)
        ])
    }

    func read<Value>(_ body: (GroupReader) throws -> Value) throws -> Value {
        let view = try engine.snapshot()
        defer { view.close() }
        return try body(GroupReader(layout, in: view))
    }

    func hasFrozen(_ move: ShardEpoch) throws -> Bool {
        guard layout.gid != .controller, case .frozen(_, move.epoch)? = try read({ try $0.record(move.shard) })?.state
        else { return false }
        return true
    }

    /// Copies a frozen shard of the source, and computes the hashes that the activation compares.
    func stage(_ move: ShardEpoch, from source: ReplayedGroup, progress: () throws -> Void) throws {
        var (note, copy) = (StagedShard(hashes: ShardHashes(), sessions: 0), FamilyID?.none)
        if let family = try source.read({ try $0.family(move.shard) }) {
            let view = try engine.snapshot()
            defer { view.close() }
            let target = try families.take()
            let loader = try engine.loader(for: target)
            let cursor = try view.cursor(family, lower: [], upper: nil, reverse: false)
            while let (key, value) = try cursor.next({ (Array($0), Array($1)) }) {
                note.take(ShardChanges.Row(key: key, value: value), before: nil)
                try key.withUnsafeBytes { key in try value.withUnsafeBytes { try loader.add(key: key, value: $0) } }
                if (note.hashes.user.count + note.hashes.session.count) % 4_096 == 0 { try progress() }
            }
            try loader.finish()
            copy = target
        }
        var batch = WriteBatch()
        layout.putStaged(StagedShard.name(move), StagedFamily(family: copy, note: note.encoded), in: &batch)
        try engine.write(batch, durability: .buffered)
    }
}
