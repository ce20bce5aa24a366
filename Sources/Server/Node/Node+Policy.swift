internal import Engines
internal import FlotillaAuth
internal import FlotillaSharding
internal import Keyspace
internal import Logging
internal import RaftHost
internal import RaftLog

extension AccessControl {
    /// Starts with the stored policy. A node without TLS cannot receive a newer one, so it needs no confirmation.
    convenience init(
        _ options: ServeOptions, _ engine: any StorageEngine, _ layout: GroupLayout, log: Logger
    ) throws(EngineError) {
        let hasTLS: Bool = options.tls != nil
        var policy: AuthPolicy = AuthPolicy()
        // With TLS, a leader's copy replaces a damaged row.
        do { policy = try AuthPolicy(row: engine.policyRow(of: layout)) } catch { if !hasTLS { throw error } }
        guard hasTLS || !policy.isEnabled else {
            throw .mismatch("\(options.directory) has authentication enabled, which needs TLS; give --certs-dir")
        }
        self.init(options, policy, isConfirmed: !hasTLS, log: log)
    }

    convenience init(_ options: ServeOptions, _ policy: AuthPolicy, isConfirmed: Bool, log: Logger) {
        var auditLog: Logger = log
        if options.tls != nil { auditLog.logLevel = min(log.logLevel, .notice) }
        self.init(
            Authorizer(
                policy, isConfirmed: isConfirmed,
                listener: Authorizer.Listener(
                    requiresTLS: options.requiresTLS, allowsAnonymous: options.allowsAnonymous)),
            auditLog: auditLog)
    }
}

extension StorageEngine {
    fileprivate func policyRow(of layout: GroupLayout) throws(EngineError) -> [UInt8]? {
        let view: any ReadSnapshot = try snapshot()
        defer { view.close() }
        return try AuthPolicy.row(of: layout, in: view)
    }
}

extension Node {
    /// The policy row that this replica has applied.
    func appliedPolicyRow() async throws -> [UInt8]? {
        try await offload { [engine, layout] in try engine.policyRow(of: layout) }
    }

    /// A linearizable read of the policy row, on the leader.
    func readPolicyRow() async throws -> [UInt8]? {
        try await read { [layout, options] view in
            if let row = try AuthPolicy.row(of: layout, in: view) { return row }
            // A group stores the policy before its first shard. Until then, a missing row proves nothing.
            guard try options.isController || !GroupReader(layout, in: view).records().isEmpty else {
                throw Authorizer.unconfirmed
            }
            return nil
        }
    }

    /// Writes the enforced policy to the group's log, if this node leads a shard group and the stored one is older.
    ///
    /// - Parameter overwrites: also replace a newer one. A forced recovery can take the controller back in time.
    func storePolicy(overwrites: Bool = false) async throws {
        guard options.tls != nil, !options.isController, host?.status.role == .leader else { return }
        let authorizer: Authorizer = access.authorizer
        guard authorizer.isConfirmed else { throw Authorizer.unconfirmed }
        let row: [UInt8]? = try await appliedPolicyRow()
        guard row != authorizer.row else { return }
        guard try overwrites || AuthPolicy(row: row).revision < authorizer.policy.revision else { return }
        guard try activeVersion().supports(.authentication) else {
            throw KvError(.busy, "the group has not activated the controller's cluster version yet")
        }
        _ = try await propose(GroupCommand.storePolicy(authorizer.policy).encoded)
    }
}
