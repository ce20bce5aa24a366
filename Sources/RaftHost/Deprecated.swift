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
}

extension ReplicaHost {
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
