internal import Bytes
internal import Engines
internal import FlotillaSharding
package import Keyspace
internal import Logging
internal import RaftHost
internal import RaftLog

/// Runs a `GroupDriver`: passes it events, and executes its requests concurrently.
package final class DriverRunner: Sendable {
    /// The redirected writes go first, because a new shard map makes work for every node.
    private static let reportDelay: Duration = .milliseconds(10)

    private let node: any ShardNode
    private let controllers: any ControllerPeer
    private let target: TargetHandler
    private let arrivals: ArrivalLog
    /// Receives every shard map of this cluster.
    private let note: @Sendable (ShardMap) -> Void

    package init(
        node: any ShardNode, controllers: any ControllerPeer, target: TargetHandler, arrivals: ArrivalLog,
        note: @escaping @Sendable (ShardMap) -> Void
    ) {
        self.node = node
        self.target = target
        self.arrivals = arrivals
        self.controllers = controllers
        self.note = note
    }

    private enum Input: Sendable {
        case response(DriverResponse, to: UInt64)
        /// The replica has changed, or the timer has fired.
        case woken
    }

    /// Returns when it is cancelled.
    package func run() async {
        let (inputs, post) = AsyncStream.makeStream(of: Input.self)
        node.onChange { post.yield(.woken) }
        post.yield(.woken)
        var driver = GroupDriver(
            group: node.layout.gid, clusterID: node.party.clusterID, replica, now: node.runtime.now)
        (driver.moveTimeout, driver.limits) = (node.settings.moveTimeout, node.settings.copyLimits)
        driver.plant = node.settings.injectedBug
        await withDiscardingTaskGroup { group in
            var timer: Task<Void, any Error>?
            for await input in inputs {
                driver.observe(replica)
                let now = node.runtime.now
                if case .response(let response, let id) = input { driver.handle(response, to: id, now: now) }
                let effects = driver.effects(now: now)
                publish(effects)
                arrivals.write(driver.arrivals(now: now), now: now)
                for call in effects.calls {
                    group.addTask { post.yield(.response(await self.execute(call.request), to: call.id)) }
                }
                timer?.cancel()
                timer = node.runtime.timer(at: driver.wakeAt) { post.yield(.woken) }
            }
            timer?.cancel()
            group.cancelAll()
        }
    }

    private var replica: GroupDriver.Replica {
        guard let status = node.replica?.status else { return GroupDriver.Replica(id: node.id) }
        return GroupDriver.Replica(
            id: status.id, leads: status.role == .leader && status.hasCommittedInTerm, term: status.term,
            leader: status.leader, leaderAddress: status.leader.flatMap(node.lastAddress(of:)),
            membership: status.membership, waitsFor: status.waitsFor, identity: node.party.identity)
    }

    private func publish(_ effects: GroupDriver.Effects) {
        if let map = effects.map { note(map) }
        if let isKnown = effects.isKnown { node.noteIsKnown(isKnown) }
        for note in effects.notes {
            if case .arrived(let shard, let gid, _, let times) = note { arrivals.hasArrived(shard, from: gid, times) }
            if note.isError { node.log.error("\(note)") } else { node.log.info("\(note)", metadata: note.metadata) }
        }
    }

    // MARK: - Requests

    private func execute(_ request: DriverRequest) async -> DriverResponse {
        do { return try await respond(request) } catch {
            return .failed(.init(reason(of: error), code: refusal(in: error)?.code))
        }
    }

    private func respond(_ request: DriverRequest) async throws -> DriverResponse {
        let own = node.layout.gid
        switch request {
        case .map(let number): return .map(try await controllers.map(newerThan: number))
        case .records:
            let layout = node.layout
            return try await node.read(isUrgent: true) { try DriverResponse(recordsIn: GroupReader(layout, in: $0)) }
        case .decision(let shard):
            let layout = node.layout
            return try await node.read(isUrgent: true) {
                try DriverResponse(decisionOf: shard, in: GroupReader(layout, in: $0))
            }
        case .command(let command):
            if case .activate = command { await node.runtime.failpoint("before-activate") }
            try await controllers.synchronize(before: command)
            return try await propose(command)
        case .leader(let gid, let addresses): return .leader(await node.peers.leader(of: gid, at: addresses))
        case .prepare(let shard, var source, let pace):
            let prepared = try await node.peers.prepare(shard, for: own, at: node.activeVersion(), pace, &source)
            return .prepared(prepared, by: source.leader)
        case .freeze(let shard, let index, var source):
            await node.runtime.failpoint("before-freeze")
            node.replica?.holdProposals(for: node.throttle.current.cutoverHold)
            let frozen = try await node.peers.freeze(shard, for: own, at: node.activeVersion(), after: index, &source)
            return .frozen(frozen, by: source.leader)
        case .collect(let shard, let decision, var source):
            await node.runtime.failpoint("before-collect")
            try await node.peers.collect(shard, decision, &source)
            await node.runtime.failpoint("after-collect")
            return .done
        case .handOver(let shard, let source):
            defer { node.replica?.releaseProposals() }
            let address = replica.membership[replica.id]?.address ?? ""
            try await node.peers.handOver(shard, to: own, leader: address, source)
            // Lets the redirected writes share an fsync with the held ones.
            let hold = min(node.throttle.current.cutoverHold, ProposalHold.durationMax)
            try await node.runtime.sleep(for: .milliseconds(hold / 20))
            return .done
        case .stage(let order, let member):
            let isActivated = try await node.peers.stage(order, at: member, of: own, clusterID: node.party.clusterID)
            return .staged(isActivated: isActivated)
        case .transferLeadership(let successor):
            node.replica?.transferLeadership(to: successor)
            return .done
        case .report(let shard, let event):
            if event == .activated { try await node.runtime.sleep(for: Self.reportDelay) }
            try await controllers.report(shard, event)
            return .done
        case .reportGroup(let addresses, let index, let identity):
            try await controllers.report(gid: own, addresses, membershipIndex: index, identity: identity)
            return .done
        case .fetch(let order): return .staged(isActivated: try await target.stage(order))
        case .keep(let order, let members):
            await target.keep(order, for: members)
            return .done
        case .snapshot(_, let address, let term):
            let refusal = try await node.fetchSnapshot(from: address, cluster: node.party.clusterID, term: term)
            return refusal.map { .failed(.init($0)) } ?? .done
        case .sessions(let isBehind):
            return .sessionIsDue(try await isSessionDue(by: isBehind ? nil : node.replica?.time?.stamp))
        case .sweep: return .undecided(await target.sweep())
        }
    }

    private func propose(_ command: GroupCommand) async throws -> DriverResponse {
        switch try await node.propose(command) {
        case .stepped: return .done
        case .outOfStep(let why): return .failed(.init(why, isForGood: true))
        default: throw TransferError("the state machine returned an unexpected result type")
        }
    }

    /// Whether a session or a key is due to end, so that its rows go without waiting for a write.
    private func isSessionDue(by now: Milliseconds?) async throws -> Bool {
        try await node.view { reader in
            let served = try reader.records().filter { $0.value.state == .serving }.keys.sorted()
            return try served.contains { try reader.isDue($0, clock: now) }
        }
    }
}

extension MoveNote {
    fileprivate var metadata: Logger.Metadata? {
        guard case .bringing(let shard, _) = self else { return nil }
        return ["epoch": "\(shard.epoch)"]
    }
}
