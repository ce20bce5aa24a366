internal import Bytes
internal import Engines
internal import FlotillaSharding
internal import Keyspace
internal import Logging
internal import RaftHost
internal import RaftLog

/// The shell of a `MoveDriver`: tells it what happens, and carries out what it asks for, question by question.
final class ShardMover: Sendable {
    /// The redirected writes go first, because a new shard map makes work for every node.
    private static let reportDelay: Duration = .milliseconds(10)

    private let node: Node<GroupMachine>
    private let controllers: ControllerLink
    private let target: MoveTarget
    private let arrivals: ArrivalLog
    /// Hears of every map of this cluster.
    private let note: @Sendable (ShardMap) -> Void

    init(
        node: Node<GroupMachine>, controllers: ControllerLink, target: MoveTarget, arrivals: ArrivalLog,
        note: @escaping @Sendable (ShardMap) -> Void
    ) {
        self.node = node
        self.target = target
        self.arrivals = arrivals
        self.controllers = controllers
        self.note = note
    }

    private enum Input: Sendable {
        case answer(MoveAnswer, to: UInt64)
        /// The replica is another, or the alarm rings: the driver looks for itself.
        case woken
    }

    /// Returns when it is cancelled.
    func run() async {
        let (inputs, post) = AsyncStream.makeStream(of: Input.self)
        node.follow { post.yield(.woken) }
        post.yield(.woken)
        var driver = MoveDriver(
            group: node.options.gid, clusterID: node.clusterID, standing, now: HostClock.monotonic())
        driver.patience = node.options.movePatience
        await withDiscardingTaskGroup { group in
            var alarm: Task<Void, Never>?
            for await input in inputs {
                driver.observe(standing)
                let now = HostClock.monotonic()
                if case .answer(let answer, let id) = input { driver.heard(answer, to: id, now: now) }
                let effects = driver.effects(now: now)
                tell(effects)
                arrivals.write(driver.arrivals(now: now), now: now)
                for ask in effects.asks {
                    group.addTask { post.yield(.answer(await self.carryOut(ask.question), to: ask.id)) }
                }
                alarm?.cancel()
                alarm = Alarm.ring(at: driver.wakeAt) { post.yield(.woken) }
            }
            alarm?.cancel()
            group.cancelAll()
        }
    }

    private var standing: MoveDriver.Standing {
        guard let status = node.host?.status else { return MoveDriver.Standing(id: node.id) }
        return MoveDriver.Standing(
            id: status.id, leads: status.role == .leader && status.hasCommittedInTerm, term: status.term,
            leader: status.leader, leaderAddress: status.leader.flatMap(node.lastAddress(of:)),
            membership: status.membership, waitsFor: status.waitsFor, identity: node.groupIdentity)
    }

    private func tell(_ effects: MoveDriver.Effects) {
        if let map = effects.map { note(map) }
        if let isKnown = effects.isKnown, node.fence.current?.replacement == nil { node.isKnown(isKnown) }
        for note in effects.notes {
            if case .arrived(let shard, let gid, _, let times) = note { arrivals.hasArrived(shard, from: gid, times) }
            if note.isError { node.log.error("\(note)") } else { node.log.info("\(note)", metadata: note.metadata) }
        }
    }

    // MARK: - Questions

    private func carryOut(_ question: MoveQuestion) async -> MoveAnswer {
        do { return try await answer(question) } catch {
            return .failed(.init(reason(of: error), code: refusal(in: error)?.code))
        }
    }

    private func answer(_ question: MoveQuestion) async throws -> MoveAnswer {
        let own = node.options.gid
        switch question {
        case .map(let number):
            let (map, isVerified, members): (ShardMap, Bool, [String])
            do {
                // A long poll would delay the news that the controller is back.
                (map, isVerified, members) = try await controllers.config(
                    newerThan: node.controllerContact.isLost ? nil : number)
            } catch {
                if !Task.isCancelled { node.controllerContact.failed(reason(of: error)) }
                throw error
            }
            if map.clusterID == node.clusterID {
                await node.controllerContact.responded(members: members)
            } else {
                node.controllerContact.failed("it belongs to another cluster")
            }
            if isVerified, map.clusterID == node.clusterID { try await node.updateFence(by: map) }
            if isVerified { return .map(map) }
            // Redirects may use it, because each group checks ownership against its own records.
            if map.clusterID == node.clusterID { note(map) }
            throw KvError(.busy, "the controller has not verified its shard map")
        case .records:
            let layout = node.layout
            return try await node.read { try MoveAnswer(recordsIn: GroupReader(layout, in: $0)) }
        case .decision(let shard):
            let layout = node.layout
            return try await node.read { try MoveAnswer(decisionOf: shard, in: GroupReader(layout, in: $0)) }
        case .command(let command):
            if case .activate = command { await Failpoint.reach("before-activate") }
            switch command {
            // A group that has shards but no policy counts as open during a controller outage.
            case .adopt, .expect, .reset, .thaw: try await node.storePolicy()
            default: break
            }
            if command.mayFollowDataLoss {
                try await VersionActivator(node: node).require(.uniqueKeyVersions, ifActiveIn: controllers)
            }
            return try await propose(command)
        case .leader(let gid, let addresses): return .leader(await node.calls.leader(of: gid, at: addresses))
        case .prepare(let shard, var source, let pace):
            let prepared = try await node.calls.prepare(shard, for: own, at: node.activeVersion(), pace, &source)
            return .prepared(prepared, by: source.leader)
        case .freeze(let shard, let index, var source):
            await Failpoint.reach("before-freeze")
            node.host?.holdProposals(for: node.pacer.pace.cutoverHold)
            let frozen = try await node.calls.freeze(shard, for: own, at: node.activeVersion(), after: index, &source)
            return .frozen(frozen, by: source.leader)
        case .collect(let shard, let decision, var source):
            await Failpoint.reach("before-collect")
            try await node.calls.collect(shard, decision, &source)
            await Failpoint.reach("after-collect")
            return .done
        case .handOver(let shard, let source):
            defer { node.host?.releaseProposals() }
            let address = standing.membership[standing.id]?.address ?? ""
            try await node.calls.handOver(shard, to: own, leader: address, source)
            // Lets the redirected writes share an fsync with the held ones.
            let hold = min(node.pacer.pace.cutoverHold, ProposalHold.durationMax)
            try await Task.sleep(for: .milliseconds(hold / 20), tolerance: .zero)
            return .done
        case .stage(let order, let member):
            let isActivated = try await node.calls.stage(order, at: member, of: own, clusterID: node.clusterID)
            return .staged(isActivated: isActivated)
        case .passOffice(let successor):
            node.host?.transferLeadership(to: successor)
            return .done
        case .report(let shard, let event):
            if event == .activated { try await Task.sleep(for: Self.reportDelay) }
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
            let refusal = try await node.fetchSnapshot(from: address, cluster: node.clusterID, term: term)
            return refusal.map { .failed(.init($0)) } ?? .done
        case .sessions(let isBehind):
            return .sessionIsDue(try await isSessionDue(by: isBehind ? nil : node.host?.time?.stamp))
        case .sweep: return .undecided(await target.sweep())
        }
    }

    private func propose(_ command: GroupCommand) async throws -> MoveAnswer {
        switch try await node.propose(command.encoded) {
        case .stepped: return .done
        case .outOfStep(let why): return .failed(.init(why, isForGood: true))
        default: throw MoveObstacle(text: "the state machine returned an unexpected result type")
        }
    }

    /// Whether a session or a key is due to end, so that its rows go without waiting for a write.
    private func isSessionDue(by now: Milliseconds?) async throws -> Bool {
        let node = node
        return try await offload {
            let snapshot = try node.engine.snapshot()
            defer { snapshot.close() }
            let reader = GroupReader(node.layout, in: snapshot)
            for (shard, record) in try reader.records() where record.state == .serving {
                if try reader.isDue(shard, clock: now) { return true }
            }
            return false
        }
    }
}

extension MoveNote {
    fileprivate var metadata: Logger.Metadata? {
        guard case .bringing(let shard, _) = self else { return nil }
        return ["epoch": "\(shard.epoch)"]
    }
}
