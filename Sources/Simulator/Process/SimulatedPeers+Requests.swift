internal import Engines
internal import FlotillaSharding
internal import FlotillaTransfer
internal import Keyspace
internal import RaftLog

/// Each request calls the handler that the gRPC service calls. Some also inject a fault.
extension SimulatedPeers: TransferPeers {
    func isAlive(_ address: String) async -> Bool {
        do { return try await call("whether it is alive", at: address, timeout: 1_000) { _ in true } } catch {
            return refusal(in: error) != nil
        }
    }

    func leader(of gid: GroupID, at addresses: [String]) async -> String? {
        try? await scheduler.suspend { (world, node, resume: @escaping VirtualRuntime.Resume<String?>) in
            try world.askWhoLeads(addresses, by: node) { resume(.success($1)) }
        }
    }

    func exportConnection(to address: String, of party: Party) -> any ExportConnection {
        SimulatedExportConnection(self, address, party)
    }

    func offerSnapshot(to member: Member, of gid: GroupID, clusterID: [UInt8], term: Term, from address: String)
        async throws -> String?
    {
        try await call("to fetch a snapshot", at: member.address) { peer in
            try peer.check(member.incarnation)
            return try await peer.fetchSnapshot(from: address, cluster: clusterID, term: term)
        }
    }

    func prepare(
        _ shard: ShardEpoch, for target: GroupID, at version: ClusterVersion, _ pace: CopyPace,
        _ source: inout SourceGroup
    ) async throws -> PreparedShard {
        scheduler.emit { world, _ in world.mayLoseData(of: shard) }
        return try await call("to prepare \(shard)", leaderOf: &source) {
            try await $0.prepare(shard, for: target, at: version, pace)
        }
    }

    func stage(_ order: StageOrder, at member: Member, of gid: GroupID, clusterID: [UInt8]) async throws -> Bool {
        var order = order
        if let page = order.last?.page { order.last?.page = damaged(page) }
        return try await call("to stage \(order.shard)", at: member.address) { [order] peer in
            try peer.check(member.incarnation)
            if peer.knobs.hasLaggards, order.freeze != nil, peer.scheduler.fails(percent: 30) {
                _ = await peer.scheduler.tick(peer.scheduler.random() % 400)
            }
            do { return try await peer.moves(of: peer.party).target.stage(order) } catch let error as TransferError {
                throw KvError(.failedPrecondition, error.description)
            }
        }
    }

    func changes(of shard: ShardEpoch, after index: LogIndex, row: [UInt8], from party: Party, at address: String)
        async throws -> (page: ShardChanges, checksum: ContentHash)
    {
        let page = try await call("for the changes of \(shard) after \(index)", at: address, timeout: 5_000) { peer in
            // Some nodes send only whole entries, as release 0.2.0 does.
            let row = (peer.id.rawValue + party.gid.rawValue) % 4 == 0 ? nil : row
            return try await peer.moves(of: party).source.changes(of: shard, after: index, row: row)
        }
        if page.endsInsideEntry { scheduler.count(\.splitEntries) }
        return (damaged(page), page.checksum(of: shard, after: index))
    }

    private func damaged(_ page: ShardChanges) -> ShardChanges {
        guard !page.rows.isEmpty, scheduler.fails(percent: 2) else { return page }
        var page = page
        let row = Int(scheduler.random() % UInt64(page.rows.count))
        if scheduler.fails(percent: 20) {
            page.through += 1
        } else {
            page.rows[row].value = page.rows[row].value == nil ? [] : nil
        }
        scheduler.count(\.damaged)
        return page
    }

    func freeze(
        _ shard: ShardEpoch, for target: GroupID, at version: ClusterVersion, after index: LogIndex?,
        _ source: inout SourceGroup
    ) async throws -> FrozenShard {
        try await call("to freeze \(shard)", leaderOf: &source) {
            try await $0.freeze(shard, for: target, at: version, after: index)
        }
    }

    func handOver(_ shard: ShardEpoch, to target: GroupID, leader: String, _ source: SourceGroup) async throws {
        guard let address = source.leader else { return }
        let owner = ShardOwner(gid: target, epoch: shard.epoch, leader: leader)
        try await call("to redirect \(shard)", at: address, timeout: 1_000) {
            try $0.moves(of: source.party).source.waiting.decide(shard, .moved(owner))
        }
    }

    func collect(_ shard: ShardEpoch, _ decision: ShardDecision, _ source: inout SourceGroup) async throws {
        scheduler.emit { world, _ in
            world.losses.collects(shard)
            world.mayLoseData(of: shard)
        }
        try await call("to collect \(shard)", leaderOf: &source) { try await $0.collect(shard, decision) }
    }
}

extension SimulatedPeers: ConsistencyPeers {
    private var writeTimeout: UInt64 { 3 * process.settings.pollInterval }

    func checkpoint(_ id: UInt64, repairing: ReplicaID?, of party: Party, at leader: String) async throws -> LogIndex {
        try await call("for a checkpoint", at: leader, timeout: writeTimeout) {
            try await $0.moves(of: party).source.comparer.witness.proposeCheckpoint(id, repairing: repairing)
        }
    }

    func digest(_ wanted: DigestRequest, of party: Party, at member: Member) async throws -> ReplicaDigest {
        try await call("for a digest at \(wanted.index)", at: member.address) { peer in
            try peer.check(member.incarnation)
            return try await peer.moves(of: party).source.comparer.witness.digest(wanted)
        }
    }

    func quarantine(_ scope: CheckScope, _ mark: ReplicaMarks.Quarantine, of party: Party, at member: Member)
        async throws
    {
        try await call("to quarantine \(scope)", at: member.address, timeout: writeTimeout) { peer in
            try peer.check(member.incarnation)
            peer.scheduler.emit { try $0.checkQuarantine(of: scope, on: $1) }
            try await peer.moves(of: party).source.comparer.witness.quarantine(scope, mark)
        }
    }

    func holdLog(of party: Party, at address: String) async {
        try? await call("to hold its log", at: address, timeout: process.settings.pollInterval) { $0.holdLog() }
    }
}

extension SimulatedPeers: ControllerPeer {
    func map(newerThan number: UInt64?) async throws -> ShardMap {
        try await askController(.map(newerThan: number), timeout: 8_000)
    }

    func report(_ shard: ShardEpoch, _ event: ControllerCommand.MoveEvent) async throws {
        try await send(.report(shard: shard.shard, epoch: shard.epoch, event: event))
    }

    func report(gid: GroupID, _ addresses: [String], membershipIndex: UInt64, identity: [UInt8]) async throws {
        try await send(.relocate(gid, addresses, membershipIndex: membershipIndex, identity: identity))
    }

    func synchronize(before command: GroupCommand) {
        scheduler.emit { world, node in
            if let decided = world.losses.proposed(command, by: world.nodes[node].group) {
                world.mayLoseTarget(of: decided)
            }
        }
    }

    private func send(_ command: ControllerCommand) async throws {
        _ = try await askController(.command(command.encoded(requestID: [])), timeout: 5_000)
    }

    private func askController(_ question: PeerQuestion, timeout: UInt64) async throws -> ShardMap {
        try await scheduler.suspend { world, node, resume in
            guard !world.isEnding else { return }
            try world.askController(question, by: node, within: timeout) { world, result in
                switch result {
                case .success(.map(let map)): resume(.success(map))
                case .success: try world.violate("the controller sent an unexpected response")
                case .failure(let failure): resume(.failure(failure))
                }
            }
        }
    }
}
