internal import Bytes
public import Engines

/// A `GroupStorage` without its machine: the log, and what is applied of it.
@usableFromInline
struct LogKeeper: Sendable {
    /// Which method of its `StateMachine`.
    @usableFromInline
    enum Call {
        case load, flush
        /// Of the request's command at this place.
        case apply(Int)
        case damage(family: String, LogIndex)
    }

    /// The state before the entries whose effects can still be removed from the batch.
    private struct Savepoint {
        let batch: StorageBatch.Savepoint
        let applied: AppliedState
        let membership: Membership
        let completion: WriteCompletion
    }

    @usableFromInline typealias Machine = (Call, inout ApplyContext) throws(EngineError) -> Void
    @usableFromInline typealias Outcome = (completion: WriteCompletion, abandoned: [UInt64])

    let layout: GroupLayout
    private(set) var applied: AppliedState
    private(set) var membership: Membership
    private(set) var families: [String: FamilyID]
    var plant: RaftCore.Plant?
    /// The entry after `applied` waits for this to be staged here; until then nothing is applied.
    private var waitsFor: String?
    /// Of the last row of the log; it keeps its room.
    private var head = ByteWriter()

    init(_ layout: GroupLayout, _ rows: GroupStorageRows) {
        self.layout = layout
        (applied, membership, families) = (rows.applied, rows.membership, rows.families)
    }

    func context(_ batch: StorageBatch) -> ApplyContext {
        ApplyContext(
            storage: batch, layout: layout, logTime: applied.logTime, membership: membership, families: families)
    }

    @usableFromInline
    mutating func execute(
        _ request: WriteRequest, in batch: inout StorageBatch, machine: Machine
    ) throws(EngineError) -> Outcome {
        batch.plant = plant
        if request.needsSync { batch.mustLog = true }
        if let hardState = request.hardState {
            batch.putLogged(layout.meta, GroupLayout.hardStateKey, hardState.encoded)
        }
        if let install = request.install {
            try flip(install, in: &batch, machine)
        }
        append(request, in: &batch)
        var outcome = Outcome(WriteCompletion(serial: request.serial), [])
        if let waitsFor, let first = request.commands.first, first.entry.index != applied.position.index + 1 {
            // Issued before the driver heard that one before them waits.
            outcome.abandoned = request.commands.compactMap(\.token)
            outcome.completion.applied = applied.position
            outcome.completion.waitsFor = waitsFor
        } else if !request.commands.isEmpty {
            try apply(request.commands, in: &batch, machine, outcome: &outcome)
        }
        if let position = request.compactThrough {
            batch.deleteRangeUnseen(layout.log, from: [0], to: GroupLayout.logKey(position.index + 1))
            batch.put(layout.meta, GroupLayout.baseKey, AppliedState(position: position, logTime: 0).encoded)
        }
        return outcome
    }

    private mutating func append(_ request: WriteRequest, in batch: inout StorageBatch) {
        guard let first = request.entries.first else { return }
        if request.truncatesLog {
            batch.deleteRangeLoggedUnseen(layout.log, from: GroupLayout.logKey(first.index), to: nil)
        }
        for entry in request.entries {
            layout.writeHead(of: entry, over: &head)
            // `GroupLayout.logKey`, without an array.
            withUnsafeBytes(of: entry.index.bigEndian) {
                batch.putLoggedUnseen(layout.log, $0, head.bytes, entry.payload)
            }
        }
    }

    private mutating func apply(
        _ commands: [WriteRequest.Command], in batch: inout StorageBatch, _ machine: Machine, outcome: inout Outcome
    ) throws(EngineError) {
        var context = context(batch)
        // The context owns the batch while it applies; a second reference would copy its tables.
        batch = StorageBatch(reading: batch.view)
        waitsFor = nil
        var savepoint = savepoint(&context, outcome)
        do { try apply(commands, in: &context, machine, outcome: &outcome, savepoint: &savepoint) } catch {
            try pause(after: error, at: savepoint, in: &context, machine)
            outcome.completion = savepoint.completion
            (outcome.completion.waitsFor, outcome.completion.damage) = (waitsFor, error)
            outcome.abandoned = commands.filter { $0.entry.index > applied.position.index }.compactMap(\.token)
        }
        outcome.completion.applied = applied.position
        outcome.completion.results = context.results
        batch = context.storage
    }

    private func savepoint(_ context: inout ApplyContext, _ outcome: Outcome) -> Savepoint {
        Savepoint(
            batch: context.storage.savepoint(), applied: applied, membership: membership, completion: outcome.completion
        )
    }

    /// Rolls back and pauses apply, if the error shows damage that the machine can wait out. Otherwise it throws the error.
    private mutating func pause(
        after error: EngineError, at savepoint: Savepoint, in context: inout ApplyContext, _ machine: Machine
    ) throws(EngineError) {
        guard case .corruption = error, let family = context.storage.lastRead?.family,
            let name = context.families.first(where: { $0.value == family })?.key
        else { throw error }
        context.storage.rollBack(to: savepoint.batch)
        (applied, membership) = (savepoint.applied, savepoint.membership)
        let results = context.results.filter { $0.index <= applied.position.index }
        context = self.context(context.storage)
        context.results = results
        try machine(.load, &context)
        try machine(.damage(family: name, applied.position.index + 1), &context)
        guard context.waits else { throw error }
        waitsFor = context.waitsFor
    }

    private mutating func apply(
        _ commands: [WriteRequest.Command], in context: inout ApplyContext, _ machine: Machine, outcome: inout Outcome,
        savepoint: inout Savepoint
    ) throws(EngineError) {
        for (number, command) in commands.enumerated() {
            let entry = command.entry
            let before = applied
            invariant(
                entry.index == applied.position.index + 1,
                "group \(layout.gid): entry \(entry.index) after applied \(applied.position)")
            applied.logTime = plant == .logTimeBackwards ? entry.stamp : max(applied.logTime, entry.stamp)
            applied.position = LogPosition(index: entry.index, term: entry.term)
            context.logTime = applied.logTime
            switch entry.kind {
            case .opening: break
            case .membership:
                guard let change = try? MembershipChange(encoded: entry.payload) else {
                    context.stopAtUnsupportedEntry()
                    break
                }
                // A change that two leaders both proposed has no effect the second time, on every replica alike.
                if let changed = try? membership.applying(change, at: entry.index) {
                    membership = changed
                    context.membership = changed
                    context.storage.put(layout.meta, GroupLayout.membershipKey, changed.encoded)
                    // Quorums of members that are one change apart share a node. A replica that came back with
                    // members of several changes ago could elect a leader among those alone.
                    if plant != .membershipUnsynced { context.storage.mustSync = true }
                    outcome.completion.membership = changed
                }
            case .command:
                try machine(.apply(number), &context)
            }
            if let name = context.waitsFor {
                applied = before
                waitsFor = name
                outcome.completion.waitsFor = name
                outcome.abandoned = commands[number...].compactMap(\.token)
                break
            }
            if context.storage.isFull || context.wantsCheckpoint {
                try settle(&context, machine)
                try context.storage.beginAnew()
                savepoint = self.savepoint(&context, outcome)
                if exchange(&context.wantsCheckpoint, with: false) { context.storage.didReachCheckpoint?(entry.index) }
            }
        }
        try settle(&context, machine)
    }

    /// Position and effects of the entries so far are in the batch.
    private mutating func settle(_ context: inout ApplyContext, _ machine: Machine) throws(EngineError) {
        try machine(.flush, &context)
        // A failed write must not pass for damage in the family that was read last.
        context.storage.lastRead?.family = nil
        families = context.families
        context.storage.put(layout.meta, GroupLayout.appliedKey, applied.encoded)
    }

    mutating func force(_ members: Membership, in batch: inout StorageBatch) {
        membership = members
        waitsFor = nil
        batch.put(layout.meta, GroupLayout.membershipKey, members.encoded)
    }

    /// The one flip of a snapshot: replicated rows, family table, position and log, all in this batch.
    private mutating func flip(_ install: SnapshotInstall, in batch: inout StorageBatch, _ machine: Machine)
        throws(EngineError)
    {
        let header = install.header
        invariant(header.families.count == install.families.count, "snapshot families don't match their header")
        for family in families.values.sorted() { batch.unmap(family) }
        let old = try batch.scan(layout.meta, lower: GroupLayout.replicatedLower, upper: nil, limit: .max)
        for row in old { batch.delete(layout.meta, row.key) }
        families = [:]
        for (name, family) in zip(header.families, install.families) {
            families[name] = family
            batch.put(layout.meta, GroupLayout.familyKey(name), bigEndianBytes(family.rawValue))
        }
        for row in header.stateRows { batch.put(layout.meta, row.key, row.value) }
        applied = header.applied
        membership = header.membership
        batch.put(layout.meta, GroupLayout.appliedKey, applied.encoded)
        batch.put(layout.meta, GroupLayout.membershipKey, membership.encoded)
        batch.put(
            layout.meta, GroupLayout.baseKey, AppliedState(position: applied.position, logTime: 0).encoded)
        let keepsRows = install.keepsLog || plant == .keepsOldLogRows
        batch.deleteRangeUnseen(
            layout.log, from: [0], to: keepsRows ? GroupLayout.logKey(applied.position.index + 1) : nil)
        if plant == .snapshotForgetsVote {
            batch.putLogged(layout.meta, GroupLayout.hardStateKey, HardState(term: header.term).encoded)
        }
        if install.keepsLog, let end = install.logEnd {
            batch.deleteRangeUnseen(
                layout.log, from: GroupLayout.logKey(max(end, applied.position.index) + 1), to: nil)
        }
        batch.mustSync = true
        waitsFor = nil
        var context = context(batch)
        try machine(.load, &context)
    }
}
