// Source compatibility with release cada8d8. Tests/Compatibility has programs that use these declarations.

public import Engines
public import RaftLog

extension ReplicaHost.Configuration {
    @available(*, deprecated, message: "Use init(staging:).")
    public init(stagingDirectory: String) { self.init(staging: StagingArea(stagingDirectory)) }

    @available(*, deprecated, message: "Use staging.")
    public var stagingDirectory: String {
        get { staging.path }
        set { staging = StagingArea(newValue) }
    }

    @available(*, deprecated, message: "Pass spareFamilies to NodeLoop.")
    public var spareFamilies: Int {
        get { ownLoopSpareFamilies }
        set { ownLoopSpareFamilies = newValue }
    }
}

extension ReplicaHost {
    /// Runs the replica on threads of its own, which `stop()` joins.
    @available(*, deprecated, message: "Create a NodeLoop and pass it as loop.")
    public convenience init(
        configuration: Configuration, engine: any StorageEngine, families: FamilyTable, layout: GroupLayout,
        machine: Machine, id: ReplicaID, incarnation: Incarnation, seed: UInt64, transport: any ReplicaTransport,
        observe: @escaping @Sendable (ReplicaEvent) -> Void
    ) throws(EngineError) {
        var configuration = configuration
        configuration.ownsLoop = true
        let loop = try NodeLoop(engine: engine, families: families, spareFamilies: configuration.spareFamilies)
        var isStarted = false
        defer { if !isStarted { loop.stop() } }
        try self.init(
            configuration: configuration, loop: loop, layout: layout, machine: machine, id: id,
            incarnation: incarnation, seed: seed, transport: transport, observe: observe)
        isStarted = true
    }

    @available(*, deprecated, message: "Use staging.make(_:).")
    public func makeStaging(_ kind: String) throws(EngineError) -> String { try staging.make(kind) }

    @available(*, deprecated, message: "Use staging.remove(_:).")
    public func removeStaging(_ path: String) { staging.remove(path) }

    @available(*, deprecated, message: "Use submit(_:reads:_:).")
    public func submit(
        proposals: [([UInt8], @Sendable (ProposalResult<Machine.Reply>) -> Void)],
        reads: [@Sendable (ReadResult) -> Void]
    ) {
        // The batch API may reply before the local write and may read from a partial cache. These callers expect neither.
        for (payload, done) in proposals { propose(payload, done) }
        for done in reads { read(done) }
    }
}
