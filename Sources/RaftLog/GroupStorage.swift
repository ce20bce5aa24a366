public import Engines

/// The writing half of a replica: turns the driver's requests into one engine batch.
///
/// Pure as the driver: it reads from the batch's view and writes into the batch. The shell (or the simulator)
/// writes the batch and reports the outcomes, in order.
public struct GroupStorage<Machine: StateMachine>: Sendable {
    /// What became of one request.
    public struct Outcome: Sendable {
        public var completion: WriteCompletion
        public var replies: [(token: UInt64, position: LogPosition, reply: Machine.Reply)]
        /// Commands that were not applied, because one before them, or they themselves, must wait.
        public var abandoned: [UInt64]

        @inlinable
        init(
            _ completion: WriteCompletion, replies: [(token: UInt64, position: LogPosition, reply: Machine.Reply)],
            abandoned: [UInt64]
        ) {
            self.completion = completion
            self.replies = replies
            self.abandoned = abandoned
        }
    }

    // What is generic is little and inlinable, so that it is made for each machine; all the rest is the keeper's.
    @usableFromInline var keeper: LogKeeper
    @usableFromInline package var state: Machine

    public var machine: Machine { state }
    public var layout: GroupLayout { keeper.layout }
    public var applied: AppliedState { keeper.applied }
    public var membership: Membership { keeper.membership }
    public var families: [String: FamilyID] { keeper.families }
    /// A known defect that is put back, for the simulator to find.
    package var plant: RaftCore.Plant? {
        get { keeper.plant }
        set { keeper.plant = newValue }
    }

    /// Opens what is on disk. The second half is what the driver needs to go on.
    public static func open(
        _ layout: GroupLayout, machine: Machine, in view: any ReadView
    ) throws(EngineError) -> (storage: GroupStorage, state: RestoredState) {
        let rows = try GroupStorageRows.load(layout, in: view)
        let (stored, unapplied, sizes) = try rows.log(layout, in: view)
        var storage = GroupStorage(keeper: LogKeeper(layout, rows), state: machine)
        var context = storage.keeper.context(StorageBatch(reading: view))
        try storage.state.load(in: &context)
        var state = RestoredState(
            hardState: rows.hardState, base: rows.base, stored: stored, unapplied: unapplied,
            applied: rows.applied.position, logTime: rows.applied.logTime, membership: rows.membership)
        state.unarchived = sizes
        return (storage, state)
    }

    /// Adds the request's writes to `batch`.
    @inlinable
    public mutating func execute(
        _ request: WriteRequest, in batch: inout StorageBatch
    ) throws(EngineError) -> Outcome {
        var replies: [(token: UInt64, position: LogPosition, reply: Machine.Reply)] = []
        let (completion, abandoned) = try keeper.execute(request, in: &batch) { (call, context) throws(EngineError) in
            switch call {
            case .load: try state.load(in: &context)
            case .flush: try state.flush(in: &context)
            case .damage(let family, let index):
                replies.removeAll { $0.position.index >= index }
                try state.didFindDamage(inFamily: family, at: index, in: &context)
            case .apply(let number):
                let command = request.commands[number]
                let reply = try state.apply(command.entry, in: &context)
                guard let token = command.token, !context.waits else { return }
                if replies.isEmpty { replies.reserveCapacity(request.commands.count - number) }
                replies.append((token, LogPosition(index: command.entry.index, term: command.entry.term), reply))
            }
        }
        return Outcome(completion, replies: replies, abandoned: abandoned)
    }

    /// Recovery of a group that lost its quorum for good: these are the members, whatever the log says. What an entry
    /// waited for is waited for no more.
    mutating func force(_ members: Membership, in batch: inout StorageBatch) { keeper.force(members, in: &batch) }
}
