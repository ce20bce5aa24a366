internal import Engines
internal import FlotillaSharding
internal import FlotillaTransfer
internal import Keyspace
internal import Logging
internal import RaftHost
internal import RaftLog
internal import Synchronization

/// Runs `ControllerCheck` on the controller's leader, and holds migrations while the leader's map is in doubt.
final class ControllerMonitor: Sendable {
    private static let checkInterval: Milliseconds = 2_000
    private static let alarmInterval: Milliseconds = 500
    /// An export waits this many retries for members that are behind.
    private static let catchUpAttempts: Int = 10
    private static let retryDelay: Milliseconds = 50
    private static let agreementTimeout: Milliseconds = 3_000

    private struct State {
        /// The last term in which this node led and passed a check.
        var verifiedTerm: Term?
        /// Callers that need the log to stand still.
        var pauses: Int = 0
        /// Maps below this number were replaced by a repair.
        var repairedAt: UInt64 = 0
    }

    private let node: Node<ControllerMachine>
    private let calls: UpgradeCalls
    private let state: Mutex<State> = Mutex(State())

    init(node: Node<ControllerMachine>) {
        self.node = node
        calls = UpgradeCalls(security: node.options.outgoing)
    }

    /// Why the map must be neither changed nor acted on; `nil` if it may.
    var holdReason: String? {
        if let alarm = node.alarms[.controllerMismatch] { return alarm }
        return isUnverified || state.withLock({ $0.pauses > 0 }) ? "the controller is comparing its replicas" : nil
    }

    /// Whether groups may act on a map. It may have been read just before a repair.
    func isVerified(_ map: ShardMap) -> Bool { holdReason == nil && map.number >= state.withLock { $0.repairedAt } }

    /// Finalization verifies every replica, so later leaders need not wait for a check.
    private var isUnverified: Bool {
        (try? node.activeVersion())?.supports(.consistencyChecks) != true
            && state.withLock { $0.verifiedTerm } != node.host?.status.term
    }

    /// Returns when the task is cancelled.
    func run() async {
        await node.repeatOnChange {
            guard let status = node.host?.status, status.role == .leader else {
                node.alarms[.controllerMismatch] = nil
                return Self.checkInterval
            }
            do { try await check(term: status.term) } catch { node.log.debug("controller check: \(reason(of: error))") }
            if node.alarms[.controllerMismatch] != nil { return Self.alarmInterval }
            return isUnverified ? Self.retryDelay : Self.checkInterval
        }
    }

    /// Throws unless all replicas have one verified state.
    func requireAgreement() async throws {
        state.withLock { $0.pauses += 1 }
        defer { state.withLock { $0.pauses -= 1 } }
        let deadline: Milliseconds = HostClock.monotonic() + Self.agreementTimeout
        while true {
            if let alarm = node.alarms[.controllerMismatch] { throw KvError(.busy, alarm) }
            let check: ControllerCheck = try await compareReplicas()
            if check.missing.isEmpty, !check.replicasDiffer, !isUnverified { return }
            guard HostClock.monotonic() < deadline else {
                throw KvError(.busy, "the controller's replicas do not agree yet; see `flotilla controller status`")
            }
            try await Task.sleep(for: .milliseconds(Self.retryDelay))
        }
    }

    /// Compares the replicas now. Returns the members that reported no state at the leader's index, or `nil` if some differ.
    func uncheckedMembers() async throws -> [ReplicaID]? {
        let members: [Member] = node.fellows
        var check: ControllerCheck = try await compareReplicas()
        for _ in 1..<Self.catchUpAttempts where !check.missing.isEmpty && !check.replicasDiffer {
            try await Task.sleep(for: .milliseconds(Self.retryDelay))
            check = try await compareReplicas()
        }
        return check.replicasDiffer ? nil : members.filter { check.missing.contains($0.address) }.map(\.id)
    }

    /// Returns the number of the new map.
    func rebuildMap(lost: Set<GroupID>) async throws -> UInt64 {
        let term: Term = node.host?.status.term ?? 0
        let check: ControllerCheck = try await compareReplicas()
        let rebuilt: ControllerReplicaState = try check.rebuild(await ownership(for: check), lost: lost)
        try await adopt(rebuilt, term: term)
        return rebuilt.map.number
    }

    private func check(term: Term) async throws {
        let check: ControllerCheck = try await compareReplicas()
        if check.replicasDiffer, node.alarms[.controllerMismatch] == nil {
            hold("the controller's replicas differ; a repair is under way")
        }
        switch check.verdict(await ownership(for: check)) {
        case .undecided: break
        case .consistent: release(term: term)
        case .correct(let commands):
            for command in commands { _ = try await node.propose(command.encoded(requestID: [])) }
        case .hold(let reason): hold(reason)
        case .adopt(let chosen): try await adopt(chosen, term: term)
        }
    }

    private func hold(_ reason: String) { node.alarms[.controllerMismatch] = "migrations are held: \(reason)" }

    private func release(term: Term) {
        state.withLock { $0.verifiedTerm = term }
        node.alarms[.controllerMismatch] = nil
    }

    private func adopt(_ chosen: ControllerReplicaState, term: Term) async throws {
        let command: ControllerCommand = .adoptState(chosen)
        if case .refused(let refusal) = try await node.propose(command.encoded(requestID: [])) {
            throw KvError(.busy, refusal.description)
        }
        state.withLock { $0.repairedAt = chosen.map.number }
        node.log.warning("repaired the controller: all replicas adopt shard map \(chosen.map.number)")
        release(term: term)
    }

    private func compareReplicas() async throws -> ControllerCheck {
        guard let own = try await node.read({ [node] in try ControllerReplicaState(node.layout, in: $0) }),
            let membership = node.host?.status.membership
        else { throw KvError(.unavailable, "the controller has no shard map yet") }
        let peers: [(String, ControllerCheck.Peer)] = await node.fellows.concurrentMap { [node, calls] in
            let peer: ControllerCheck.Peer = await calls.controllerState(of: node.party, at: node.address(of: $0))
            return ($0.address, peer)
        }
        return ControllerCheck(
            own: own, peers: Dictionary(peers) { first, _ in first }, quorum: membership.quorum,
            isFirstCheck: isUnverified, isFinalized: try node.activeVersion().supports(.consistencyChecks))
    }

    private func ownership(for check: ControllerCheck) async -> ShardOwnership {
        let responses: [(GroupID, [ShardID: ShardRecord]?)] = await check.groupsToQuery.concurrentMap { [node, calls] in
            let party: Party = Party(clusterID: node.clusterID, gid: $0.key, identity: $0.value.identity)
            let records: [ShardID: ShardRecord]? = await calls.shardRecords(of: party, at: $0.value.addresses)
            return ($0.key, records)
        }
        return ShardOwnership(
            Dictionary(uniqueKeysWithValues: responses).compactMapValues { $0 },
            unreachable: Set(responses.filter { $0.1 == nil }.map(\.0)))
    }
}

extension ControllerMonitor: ExportVerifier {
    /// Refuses a state that a member at the same log index contradicts. The leader's next check repairs the difference.
    func verifiedExport(for receiver: ReplicaID?, _ export: @escaping Export) async throws -> ExportOffer {
        guard try node.activeVersion().supports(.quorumConfirmation) else { return try await export(nil) }
        if let receiver { node.host?.retainLog(for: receiver) }
        node.host?.expedite()
        let snapshot: any ReadSnapshot = try node.engine.snapshot()
        var isExported = false
        defer { if !isExported { snapshot.close() } }
        let own: ControllerReplicaState? = try await offload { [node] in
            try ControllerReplicaState(node.layout, in: snapshot)
        }
        var members: [Member] = node.fellows.filter { $0.id != receiver }
        for _ in 0..<Self.catchUpAttempts {
            let peers: [(Member, ControllerCheck.Peer)] = await members.concurrentMap { [node, calls] in
                let peer: ControllerCheck.Peer = await calls.controllerState(of: node.party, at: node.address(of: $0))
                return ($0, peer)
            }
            members = []
            for case (let member, .state(let state)) in peers {
                if state.applied < own?.applied ?? 0 { members.append(member) }
                guard state.applied == own?.applied, state.hash != own?.hash else { continue }
                throw KvError(.unavailable, "the controller's replicas differ; see `flotilla controller status`")
            }
            if members.isEmpty { break }
            try await Task.sleep(for: .milliseconds(Self.retryDelay))
        }

        let offer = try await export(snapshot)
        isExported = true
        return offer
    }
}
