internal import FlotillaSharding
internal import FlotillaTransfer
internal import Keyspace
internal import Logging
internal import RaftHost
internal import RaftLog

/// Raises the active version of one Raft group, on its leader.
struct VersionActivator<Machine: StateMachine>: Sendable {
    let node: Node<Machine>
    let calls: UpgradeCalls

    init(node: Node<Machine>) {
        self.node = node
        calls = UpgradeCalls(security: node.options.outgoing)
    }

    /// Prepares every member's directory, then commits the activation.
    private func activate(_ version: ClusterVersion, command: (VersionActivation) -> [UInt8]) async throws {
        guard let status = node.host?.status, status.role == .leader else { throw node.notLeader() }
        guard try node.activeVersion() < version else { return }
        try await node.prepare(for: version)
        let others: [Incarnation?] = await node.fellows.concurrentMap {
            await calls.prepare(version, of: node.party, at: node.address(of: $0))
        }
        let activation: VersionActivation = VersionActivation(
            version, prepared: [node.incarnation] + others.compactMap { $0 })
        let missing: [String] = activation.unprepared(in: status.membership).map(\.address)
        guard missing.isEmpty else {
            throw KvError(
                .unavailable,
                "cluster version \(version) waits for \(missing.joined(separator: ", ")); start, upgrade or replace "
                    + "these members")
        }
        _ = try await node.propose(command(activation))
        guard try node.activeVersion() >= version else {
            throw KvError(.busy, "the membership changed during the activation; try again")
        }
        node.log.notice("activated cluster version \(version)")
    }
}

extension VersionActivator where Machine == ControllerMachine {
    /// How long a new cluster waits for an initial member that stopped right after the bootstrap.
    private static var bootstrapTimeout: Milliseconds { 5_000 }
    private static var retryDelay: Milliseconds { 100 }

    func activate(_ version: ClusterVersion) async throws {
        try await activate(version) { ControllerCommand.activateVersion($0).encoded(requestID: []) }
    }

    /// Activates the newest version that all initial members support. Call it before the first shard map.
    func activateInitialVersion() async {
        // The timeout counts from the first failure, so that a stalled process does not give up without trying.
        var firstFailure: Milliseconds?
        func retry() -> Milliseconds? {
            let now = HostClock.monotonic()
            let since = firstFailure ?? now
            firstFailure = since
            return now - since < Self.bootstrapTimeout ? Self.retryDelay : nil
        }
        await node.repeatOnChange {
            guard node.host?.status.role == .leader else { return nil }
            let supported: [ClusterVersion?] = await node.fellows.concurrentMap {
                await node.identify(node.address(of: $0))?.newestVersion
            }
            guard !supported.contains(nil) else { return retry() }
            do { try await activate(supported.compactMap { $0 }.reduce(.newest, min)) } catch { return retry() }
            return nil
        }
    }
}

extension VersionActivator where Machine == GroupMachine {
    private static var pollInterval: Milliseconds { 500 }

    /// Throws if this group lacks a feature that the controller may have. A group that has it needs no controller.
    func require(_ feature: ClusterFeature, ifActiveIn controllers: ControllerLink) async throws {
        guard try !node.activeVersion().supports(feature) else { return }
        guard let version = await controllers.version(of: node.clusterID), !version.supports(feature) else {
            throw KvError.activationPending
        }
    }

    /// Activates the controller's version in this group, and keeps `knownVersion` current on every replica. Returns once
    /// the newest version is active.
    func follow(_ controllers: ControllerLink) async {
        var lastFailure: String?
        await node.repeatOnChange {
            if (try? node.activeVersion()) == .newest { return nil }
            guard node.host?.status.role == .leader, let version = await controllers.version(of: node.clusterID) else {
                return Self.pollInterval
            }
            do { try await activate(version) { GroupCommand.activateVersion($0).encoded } } catch {
                let failure: String = reason(of: error)
                if exchange(&lastFailure, with: failure) != failure { node.log.warning("\(failure)") }
            }
            return Self.pollInterval
        }
    }
}
