internal import Engines
internal import FlotillaSharding
internal import Keyspace
internal import RaftLog

/// A request to the Consistency service, or for the export of a repair.
enum ConsistencyRequest {
    case checkpoint(id: UInt64, repairing: ReplicaID?)
    case digest(DigestRequest)
    case quarantine(CheckScope, ReplicaMarks.Quarantine)
    case export(RepairRequest)
    case holdLog
}

/// The consistency state of one process.
struct ConsistencyState {
    var bases: [ShardID: MigrationBase] = [:]
    var disputes: Disputes = Disputes()
    var isChecking: Bool = false
    var isRepairing: Bool = false
}

/// Compares replicas, as `ReplicaWitness` and `ReplicaComparer` do.
extension World {
    typealias Continuation<Value> = (inout World, Value) throws -> Void

    /// Production's timeouts, scaled like the election timeout.
    private static let checkpointTimeout: UInt64 = 750
    private static let applyTimeout: UInt64 = 1_250
    private static let logHoldTime: UInt64 = 1_250
    static let scanTimeout: UInt64 = 600_000

    func marks(_ node: Int) throws -> ReplicaMarks {
        guard let layout = nodes[node].layout else { return ReplicaMarks(staged: [:]) }
        let view: any ReadSnapshot = try nodes[node].disk.observed()
        defer { view.close() }
        return try ReplicaMarks(layout, in: view)
    }

    func hasDispute(_ node: Int) -> Bool { !nodes[node].desks.consistency.disputes.scopes.isEmpty }

    mutating func request(
        _ request: ConsistencyRequest, of member: Member, by node: Int, timeout: UInt64 = World.scanTimeout,
        then: @escaping PeerContinuation
    ) throws {
        guard let peer = nodesByAddress[member.address] else { return try then(&self, Self.failure("no such address")) }
        ask(.consistency(request, life: member.incarnation), at: peer, by: node, within: timeout, then: then)
    }

    private static func failure(_ reason: String) -> PeerResult { .failure(PeerFailure(KvError(.unavailable, reason))) }

    // MARK: - Serving requests

    mutating func serve(
        _ request: ConsistencyRequest, for life: Incarnation, on node: Int, then: @escaping PeerContinuation
    ) throws {
        guard life == nodes[node].incarnation, !isEnding else { return try then(&self, Self.failure("not served")) }
        switch request {
        case .checkpoint(let id, let repairing):
            let isAnotherPaused: Bool = groups[nodes[node].group].nodes.contains {
                nodes[$0].id != repairing && nodes[$0].shell?.driver.waitsFor == RepairOrder.name
            }
            if repairing != nil, isAnotherPaused { return try then(&self, Self.failure("another repair is under way")) }
            propose(GroupCommand.checkpoint(id: id).encoded, on: node) { world, result in
                guard case .success(.group(.checkpoint(let index))) = result else {
                    return try then(&world, Self.failure("no checkpoint"))
                }
                try then(&world, .success(.checkpoint(index)))
            }
        case .digest(let request):
            try waitUntilApplied(request.index, on: node) { world, isApplied in
                let digest: ReplicaDigest? = isApplied ? try world.digest(request, on: node) : nil
                try then(&world, digest.map { .success(.digest($0)) } ?? Self.failure("no digest"))
            }
        case .quarantine(let scope, let mark):
            try checkQuarantine(of: scope, on: node)
            if try marks(node).quarantined[scope].map({ $0.trusted != mark.trusted }) ?? true {
                try stage(ReplicaMarks.quarantineName(scope), mark.row, on: node)
            }
            post(.handOver, to: node)
            try then(&self, .success(.done))
        case .holdLog:
            nodes[node].shell?.driver.holdLog(for: Self.logHoldTime, now: now)
            try then(&self, .success(.done))
        case .export(let request):
            try export(
                request.scope, at: request.index, for: request.receiver,
                as: request.isTrusted && marks(node).unverifiedAt == nil ? nil : .repair,
                on: node,
                then: then)
        }
    }

    mutating func waitUntilApplied(
        _ index: LogIndex, on node: Int, waited: UInt64 = 0, then: @escaping Continuation<Bool>
    ) throws {
        let isApplied: Bool = nodes[node].shell?.driver.core.applied ?? 0 >= index
        if isApplied || waited >= Self.applyTimeout { return try then(&self, isApplied) }
        post(.tick, to: node)
        let pause: UInt64 = 2 + waited / 4
        after(pause, on: node) { try $0.waitUntilApplied(index, on: node, waited: waited + pause, then: then) }
    }

    private func digest(_ request: DigestRequest, on node: Int) throws -> ReplicaDigest? {
        switch request.subject {
        case .migration(let shard, let isFrozen):
            return try statement(about: shard, isFrozen: isFrozen, on: node)?.digest
        case .range(let range):
            guard let shell = nodes[node].shell, let view = shell.checkpoints.claim(request.index) else { return nil }
            defer { view.close() }
            return try? ReplicaDigest(range, of: shell.layout, in: view)
        }
    }

    private func statement(about shard: ShardEpoch, isFrozen: Bool, on node: Int) throws -> MigrationBase.Statement? {
        guard let shell = nodes[node].shell else { return nil }
        let view: any ReadSnapshot = try shell.engine.snapshot()
        defer { view.close() }
        func lookUp() throws -> MigrationBase.Statement? {
            try nodes[node].desks.consistency.bases[shard.shard]?.statement(
                about: shard, isFrozen: isFrozen, of: shell.layout, in: view, marks: marks(node))
        }
        if let known = try lookUp() { return known }
        guard let base = try MigrationBase(scanning: shard, in: GroupReader(shell.layout, in: view)) else { return nil }
        nodes[node].desks.consistency.bases[shard.shard] = base
        return try lookUp()
    }

    // MARK: - Comparing

    mutating func checkpoint(repair id: UInt64? = nil, on node: Int, then: @escaping Continuation<LogIndex?>) throws {
        guard let core = nodes[node].shell?.driver.core, let leader = core.leader.flatMap({ core.membership[$0] })
        else {
            return try then(&self, nil)
        }
        let wanted: ConsistencyRequest = .checkpoint(id: id ?? 0, repairing: id == nil ? nil : core.id)
        try request(wanted, of: leader, by: node, timeout: Self.checkpointTimeout) { world, result in
            guard case .success(.checkpoint(let index)) = result else { return try then(&world, nil) }
            try then(&world, index)
        }
    }

    private mutating func collect(
        _ wanted: DigestRequest, from members: [Member], into tally: DigestTally, waitsForAll: Bool, on node: Int,
        then: @escaping Continuation<DigestTally>
    ) throws {
        if members.isEmpty { return try then(&self, tally) }
        var (tally, open): (DigestTally, Int) = (tally, members.count)
        for member in members {
            try request(.digest(wanted), of: member, by: node) { world, result in
                guard open > 0 else { return }
                if case .success(.digest(let digest)) = result { tally.digests[member.id] = digest }
                open = !waitsForAll && tally.isDecided ? 0 : open - 1
                if open == 0 { try then(&world, tally) }
            }
        }
    }

    private mutating func quarantine(
        _ mismatches: [DigestTally.Mismatch], at index: LogIndex, in membership: Membership, by node: Int
    ) throws {
        nodes[node].desks.consistency.disputes.record(mismatches)
        for mismatch in mismatches {
            try checkMismatch(mismatch, foundBy: node)
            let mark: ReplicaMarks.Quarantine = ReplicaMarks.Quarantine(index: index, trusted: mismatch.trusted)
            for member in mismatch.outvoted.compactMap({ membership[$0] }) {
                try request(.quarantine(mismatch.scope, mark), of: member, by: node) { _, _ in }
            }
        }
    }

    /// Continues with the result of `DigestTally.approve`.
    private mutating func approve(
        _ purpose: DigestTally.Purpose, _ own: ReplicaDigest, _ wanted: DigestRequest, for receiver: ReplicaID?,
        on node: Int, then: @escaping Continuation<Result<Bool, KvError>>
    ) throws {
        let id: ReplicaID = nodes[node].id
        var tally: DigestTally = DigestTally(nodes[node].shell?.driver.core.membership ?? .none, receiver: receiver)
        tally.digests[id] = own
        try collect(wanted, from: tally.witnesses.filter { $0.id != id }, into: tally, waitsForAll: false, on: node) {
            world, tally in
            try world.quarantine(tally.mismatches(), at: wanted.index, in: tally.membership, by: node)
            try then(&world, Result { () throws(KvError) in try tally.approve(purpose, from: id) })
        }
    }

    mutating func confirm(
        _ shard: ShardEpoch, isFrozen: Bool, at index: LogIndex, on node: Int,
        then: @escaping Continuation<Result<ShardHashes, KvError>>
    ) throws {
        guard let own = try statement(about: shard, isFrozen: isFrozen, on: node) else {
            return try then(&self, .failure(KvError(.unavailable, "\(shard) is not migrating")))
        }
        post(.tick, to: node)
        let wanted: DigestRequest = DigestRequest(.migration(shard, isFrozen: isFrozen), at: index)
        try approve(.migration, own.digest, wanted, for: nil, on: node) { try then(&$0, $1.map { _ in own.hashes }) }
    }

    mutating func advance(_ pass: ConsistencyPass, on node: Int) throws {
        nodes[node].desks.consistency.isChecking = pass.next != nil
        guard let range = pass.next else {
            nodes[node].desks.consistency.disputes.record(pass)
            guard let index = try marks(node).unverifiedAt, pass.verifies(snapshotAt: index) else { return }
            return try discardStaged([ReplicaMarks.unverifiedName], on: node)
        }
        try checkpoint(on: node) { world, index in
            guard let index, let membership = world.nodes[node].shell?.driver.core.membership else {
                return world.nodes[node].desks.consistency.isChecking = false
            }
            try world.collect(
                DigestRequest(.range(range), at: index),
                from: membership.members.filter { !pass.silent.contains($0.id) },
                into: DigestTally(membership), waitsForAll: true, on: node
            ) { world, tally in
                var pass: ConsistencyPass = pass
                try world.quarantine(pass.record(tally, at: index), at: index, in: membership, by: node)
                try world.advance(pass, on: node)
            }
        }
    }

    // MARK: - Exports

    /// Responds with `.snapshot`.
    mutating func verifiedSnapshot(for receiver: ReplicaID, on node: Int, then: @escaping PeerContinuation) throws {
        guard let shell = nodes[node].shell else { return }
        func sendCurrent(_ world: inout World, isUnverified: Bool) throws {
            let (header, contents): (SnapshotHeader, [[FamilyRow]])
            do throws(EngineError) { (header, contents) = try world.snapshot(of: shell) } catch {
                try world.noticeDamage(node, error)
                return try then(&world, Self.failure(error.description))
            }
            try then(&world, .success(.snapshot(header, contents, isUnverified: isUnverified)))
        }
        guard try comparesReplicas(node) else { return try sendCurrent(&self, isUnverified: false) }
        if let refusal = try marks(node).refusal(of: nil) { return try then(&self, .failure(PeerFailure(refusal))) }
        shell.driver.snapshotStarted(to: receiver, index: shell.driver.core.applied)
        try checkpoint(on: node) { world, index in
            guard let index else { return try sendCurrent(&world, isUnverified: true) }
            try world.export(nil, at: index, for: receiver, as: .snapshot, on: node, then: then)
        }
    }

    /// Runs with an injected bug leave it out: it would hide some bugs from the invariants that must find them.
    func comparesReplicas(_ node: Int) throws -> Bool {
        try options.plant == nil && nodes[node].group != .controller && activeVersion(node).supports(.consistencyChecks)
    }

    /// - Parameter purpose: `nil` for a trusted copy.
    private mutating func export(
        _ scope: CheckScope?, at index: LogIndex, for receiver: ReplicaID, as purpose: DigestTally.Purpose?,
        on node: Int,
        then: @escaping PeerContinuation
    ) throws {
        try waitUntilApplied(index, on: node) { world, _ in
            let marks: ReplicaMarks = try world.marks(node)
            guard marks.refusal(of: scope) == nil, let shell = world.nodes[node].shell,
                let view = shell.checkpoints.claim(index)
            else { return try then(&world, Self.failure("cannot export log index \(index)")) }
            defer { view.close() }
            guard let (header, contents) = try? shell.snapshot(of: scope, in: view) else {
                return try then(&world, Self.failure("the export is unreadable"))
            }
            guard let purpose else {
                return try then(&world, .success(.snapshot(header, contents, isUnverified: false)))
            }
            let hashes: [String] = contents.map { Self.hashes(of: $0).sum.description }
            try world.approve(
                purpose, ReplicaDigest(exported: header, contentHashes: hashes, marks: marks),
                DigestRequest(.range(DigestRange(scope: scope)), at: index), for: receiver, on: node
            ) { world, result in
                try then(
                    &world, result.map { .snapshot(header, contents, isUnverified: !$0) }.mapError { PeerFailure($0) })
            }
        }
    }
}
