internal import Engines
internal import FlotillaSharding
internal import Keyspace
internal import RaftLog

/// What a node makes of other nodes' questions, as `PeerService`, `ControllerService` and `Node` do.
extension World {
    /// Longer than that a question about the map doesn't wait for news.
    private static let mapWaitMax: UInt64 = 5_000

    mutating func answer(_ question: PeerQuestion, on node: Int, then: @escaping PeerContinuation) throws {
        let isController = groups[nodes[node].group].isController
        if case .identify(let gid, let asker) = question {
            guard gid == nodes[node].group, let identified = identify(node) else {
                return try then(&self, .failure(PeerFailure(KvError(.failedPrecondition, "this is another group"))))
            }
            try then(&self, .success(.identified(identified)))
            return try live(node) { [now = self.now] in $0.wasAsked(by: asker, now: now) }
        }
        guard nodes[node].shell != nil else {
            return try then(&self, .failure(PeerFailure(KvError(.unavailable, "the node is starting"))))
        }
        switch question {
        case .identify: return
        case .map(let number) where isController:
            lookForMap(newerThan: number, on: node, then: then)
        case .command(let payload) where isController:
            propose(payload, on: node) { world, result in
                switch result {
                case .success(.controller(.map(let map))): try then(&world, .success(.map(map)))
                case .success(.controller(.refused(let refusal))):
                    try then(&world, .failure(PeerFailure(Self.error(refusal))))
                case .success(.group), .success(.bytes):
                    try world.violate("the state machine returned an unexpected result type")
                case .failure(let error): try then(&world, .failure(PeerFailure(error)))
                }
            }
        case .whoLeads:
            let core = nodes[node].shell?.driver.core
            let leader = core.flatMap { core in core.leader.flatMap { core.membership[$0]?.address } }
            try then(&self, .success(.leader(leader)))
        case .prepareVersion(let version):
            guard prepare(version, on: node) else { return try then(&self, .failure(PeerFailure("cannot prepare"))) }
            try then(&self, .success(.versionPrepared(nodes[node].incarnation)))
        case .source(let question, let party, let version):
            if let error = try misdirected(party, node) ?? versionRefusal(of: question, from: version, on: node) {
                return try then(&self, .failure(PeerFailure(error)))
            }
            guard case .freeze = question else { return try answer(question, on: node, then: then) }
            holdProposals(on: node)
            try answer(question, on: node) { world, result in
                world.releaseProposals(on: node)
                try then(&world, result)
            }
        case .handOver(let shard, let party, let gid, let leader):
            if let error = misdirected(party, node) { return try then(&self, .failure(PeerFailure(error))) }
            handedOver(shard, .moved(ShardOwner(gid: gid, epoch: shard.epoch, leader: leader)), node)
            try then(&self, .success(.done))
        case .stage(let order, let life):
            guard life == nodes[node].incarnation else {
                return try then(
                    &self, .failure(PeerFailure(KvError(.failedPrecondition, "the node has a different incarnation"))))
            }
            stage(order, on: node, then: then)
        case .openExport(let shard, let party, let isWhole):
            if let error = misdirected(party, node) { return try then(&self, .failure(PeerFailure(error))) }
            try openExport(shard, isWhole: isWhole, on: node) { world, result in
                guard case .success(.export(let offer)) = result else { return try then(&world, result) }
                try world.confirmExport(offer, of: shard, on: node, then: then)
            }
        case .changes(let shard, let party, let index, let row):
            if let error = misdirected(party, node) { return try then(&self, .failure(PeerFailure(error))) }
            view(on: node, otherwise: then) { world, reader in
                // Some nodes send only whole entries, as release 0.2.0 does.
                let row = node % 4 == 0 ? nil : row
                guard
                    let page = try reader.changes(
                        of: shard, after: index, row: row, bytesMax: world.knobs.changesBytesMax)
                else {
                    let error = KvError(.failedPrecondition, "\(shard) is not migrating")
                    return try then(&world, .failure(PeerFailure(error)))
                }
                if page.endsInsideEntry { world.report.splitEntries += 1 }
                if let changed = try reader.record(shard.shard)?.tracking?.bytes {
                    world.nodes[node].desks.source.brake.charge(shard.shard, changed: changed, now: world.now)
                }
                world.nodes[node].desks.source.brake.renew(shard.shard, now: world.now)
                try then(&world, .success(.changes(page, checksum: page.checksum(of: shard, after: index))))
            }
        case .readExport(let id, let row): try readExport(id, from: row, on: node, then: then)
        case .closeExport(let id):
            if nodes[node].desks.exports.close(id) { nodes[node].desks.files[id] = nil }
            try then(&self, .success(.done))
        case .consistency(let request, let life): try serve(request, for: life, on: node, then: then)
        case .snapshot(let life): try openSnapshot(for: life, on: node, then: then)
        case .map, .command:
            try then(&self, .failure(PeerFailure(KvError(.failedPrecondition, "this is no controller"))))
        }
    }

    /// Addresses are used again, and maps are old.
    private func misdirected(_ party: Party, _ node: Int) -> KvError? {
        let group = groups[nodes[node].group]
        guard party.clusterID == groups[.controller].identity, party.gid == group.gid else {
            return KvError(.failedPrecondition, "this node is of another cluster or group than was meant")
        }
        guard party.identity.isEmpty || party.identity == group.identity else {
            return KvError(.failedPrecondition, "the group was re-bootstrapped after the caller's map was made")
        }
        return nil
    }

    static func error(_ refusal: ControllerRefusal) -> KvError {
        let code: KvError.Code =
            switch refusal.kind {
            case .invalid: .invalidArgument
            case .notFound: .notFound
            case .precondition: .failedPrecondition
            case .busy: .busy
            }
        return KvError(code, refusal.description)
    }

    // MARK: - The map

    /// A question about the map: answered at once if there is news, or when `ControllerCore` says so.
    private mutating func lookForMap(newerThan: UInt64?, on node: Int, then: @escaping PeerContinuation) {
        readMap(on: node) { world, result in
            guard case .success(let map) = result, let newerThan, map.map({ $0.number <= newerThan }) ?? true else {
                return try Self.tell(result, &world, then)
            }
            let number = world.takeNumber()
            world.nodes[node].polls[number] = then
            let now = world.now
            try world.act(on: node) {
                $0.wait(number, newerThan: map == nil ? nil : newerThan, until: now + Self.mapWaitMax, now: now)
            }
        }
    }

    mutating func release(_ number: UInt64, on node: Int) {
        guard let then = nodes[node].polls.removeValue(forKey: number) else { return }
        readMap(on: node) { world, result in try Self.tell(result, &world, then) }
    }

    private mutating func readMap(
        on node: Int, then: @escaping (inout World, Result<ShardMap?, KvError>) throws -> Void
    ) {
        read(on: node) { world, result in
            switch result {
            case .failure(let error): try then(&world, .failure(error))
            case .success(let view):
                let map = try world.nodes[node].layout.flatMap {
                    try ControllerMachine.map(number: nil, layout: $0, in: view)
                }
                try then(&world, .success(map))
            }
        }
    }

    private static func tell(
        _ result: Result<ShardMap?, KvError>, _ world: inout World, _ then: PeerContinuation
    ) throws {
        switch result {
        case .failure(let error): try then(&world, .failure(PeerFailure(error)))
        case .success(let map?): try then(&world, .success(.map(map)))
        case .success(nil):
            try then(&world, .failure(PeerFailure(KvError(.unavailable, "the controller is not initialised yet"))))
        }
    }

    // MARK: - The source of a move

    private mutating func answer(
        _ question: SourceQuestion, on node: Int, then: @escaping PeerContinuation
    ) throws {
        var call = SourceCall(question, needsQuorum: try comparesReplicas(node))
        call.plant = options.plant?.inMoves
        let step = call.begin(&nodes[node].desks.source, now: now)
        giveTurns(node)
        try take(step, call, on: node, then)
    }

    private mutating func take(
        _ step: SourceCall.Step, _ call: SourceCall, on node: Int, _ then: @escaping PeerContinuation
    ) throws {
        func heard(_ finding: SourceCall.Finding, _ world: inout World) throws {
            var call = call
            let next = call.heard(finding, &world.nodes[node].desks.source, now: world.now)
            world.giveTurns(node)
            try world.take(next, call, on: node, then)
        }
        switch step {
        case .prepared(let prepared): try then(&self, .success(.prepared(prepared)))
        case .frozen(let frozen): try then(&self, .success(.frozen(frozen)))
        case .done:
            if let shard = call.thawed { handedOver(shard, .stays, node) }
            try then(&self, .success(.done))
        case .refused(let error, let alarm):
            if let alarm, !silentDamage.affects(node) { try violate("\(nodes[node].name): \(alarm)") }
            try then(&self, .failure(PeerFailure(error)))
        case .propose(let command):
            propose(command.encoded, on: node) { world, result in
                switch result {
                case .success(.group(.stepped)): try heard(.stepped, &world)
                case .success(.group(.outOfStep(let why))): try heard(.outOfStep(why), &world)
                case .success: try world.violate("the state machine returned an unexpected result type")
                case .failure(let error): try then(&world, .failure(PeerFailure(error)))
                }
            }
        case .confirm(let shard, let isFrozen, let index):
            try confirm(shard, isFrozen: isFrozen, at: index, on: node) { world, result in
                switch result {
                case .success(let hashes): try heard(.confirmed(hashes), &world)
                case .failure(let error): try then(&world, .failure(PeerFailure(error)))
                }
            }
        case .look(let shard):
            view(on: node, otherwise: then) { world, reader in
                try heard(.looked(try SourceCall.Sight(shard, in: reader)), &world)
            }
        case .lookBack(let shard, let index):
            let bytesMax = knobs.changesBytesMax
            view(on: node, otherwise: then) { world, reader in
                try heard(
                    .looked(try SourceCall.Sight(shard, after: index, bytesMax: bytesMax, in: reader)), &world)
            }
        case .scan(let shard):
            view(on: node, otherwise: then) { world, reader in
                let sight = try SourceCall.Sight(shard.shard, scannedUnder: shard.epoch, in: reader)
                try heard(.looked(sight), &world)
            }
        }
    }

    /// What is on the disk a little later.
    ///
    /// - Parameter otherwise: something on the disk can't be read.
    mutating func view(
        on node: Int, otherwise: @escaping PeerContinuation,
        _ body: @escaping (inout World, GroupReader) throws -> Void
    ) {
        after(delay(network.diskDelayMax), on: node) { world in
            guard let shell = world.nodes[node].shell else { return }
            let view = try shell.engine.snapshot()
            defer { view.close() }
            do { try body(&world, GroupReader(shell.layout, in: view)) } catch let error as EngineError {
                try world.noticeDamage(node, error)
                try otherwise(&world, .failure(PeerFailure(KvError(.internal, error.description))))
            }
        }
    }

    // MARK: - Exports

    private mutating func openExport(
        _ shard: ShardEpoch, isWhole: Bool, on node: Int, then: @escaping PeerContinuation
    ) throws {
        if let refusal = try marks(node).refusal(of: .shard(shard.shard)) {
            return try then(&self, .failure(PeerFailure(refusal)))
        }
        for id in nodes[node].desks.exports.removeIdle(now: now) { nodes[node].desks.files[id] = nil }
        var subject = ExportTable.Subject(shard: shard, formats: [ChunkFormat.portable], isWhole: isWhole)
        let record = (nodes[node].shell as? SimulatedReplica<GroupMachine>)?.machine.shards[shard.shard]
        if case .frozen(_, shard.epoch)? = record?.state { subject.isFrozen = true }
        for id in nodes[node].desks.exports.makeWay(for: subject) { nodes[node].desks.files[id] = nil }
        let id = takeNumber()
        switch nodes[node].desks.exports.open(subject, as: id, now: now) {
        case .full: try then(&self, .failure(PeerFailure(KvError(.busy, "too many exports are open"))))
        case .ready(let shared):
            guard let file = nodes[node].desks.files[shared] else {
                try violate("\(nodes[node].name) knows export \(shared), and hasn't got it")
            }
            try then(&self, .success(.export(file.offer)))
        case .wait(let shared): nodes[node].desks.waiting[shared, default: []].append(then)
        case .make:
            nodes[node].desks.waiting[id] = [then]
            view(
                on: node,
                otherwise: { world, failure in
                    world.nodes[node].desks.exports.failed(id)
                    for then in world.nodes[node].desks.waiting.removeValue(forKey: id) ?? [] {
                        try then(&world, failure)
                    }
                },
                { world, reader in try world.makeExport(id, of: shard, reader, on: node) })
        }
    }

    /// A quorum confirms the export of a shard that is still served.
    private mutating func confirmExport(
        _ offer: ExportOffer, of shard: ShardEpoch, on node: Int, then: @escaping PeerContinuation
    ) throws {
        let record = (nodes[node].shell as? SimulatedReplica<GroupMachine>)?.machine.shards[shard.shard]
        guard record?.state == .serving, record?.tracking?.epoch == shard.epoch, try comparesReplicas(node) else {
            return try then(&self, .success(.export(offer)))
        }
        try confirm(shard, isFrozen: false, at: offer.through, on: node) { world, result in
            guard case .failure(let error) = result else { return try then(&world, .success(.export(offer))) }
            if world.nodes[node].desks.exports.close(offer.id) { world.nodes[node].desks.files[offer.id] = nil }
            try then(&world, .failure(PeerFailure(error)))
        }
    }

    private mutating func makeExport(
        _ id: UInt64, of shard: ShardEpoch, _ reader: GroupReader, on node: Int
    ) throws {
        guard let shell = nodes[node].shell else { return }
        guard let moving = try reader.copy(of: shard, missing: shell.driver.waitsFor) else {
            let waiting = nodes[node].desks.waiting.removeValue(forKey: id) ?? []
            nodes[node].desks.exports.failed(id)
            let error = KvError(.failedPrecondition, "\(shard) is not migrating")
            for then in waiting { try then(&self, .failure(PeerFailure(error))) }
            return
        }
        var file = WorldNode.ExportFile(offer: ExportOffer(id: id, through: moving.through))
        if case .family(let family) = moving.rows {
            let view = try shell.engine.snapshot()
            defer { view.close() }
            var hash = ContentHash()
            try view.scan(family) { key, value in
                file.rows.append((Array(key), Array(value)))
                hash.add(key: key, value: value)
                return true
            }
            file.offer.contentHash = hash.description
            file.offer.count = file.rows.count
            if try !comparesReplicas(node) {
                nodes[node].desks.source.learn(
                    try SourceCall.Sight(shard, exportedAs: hash.description, in: reader), of: shard)
            } else if let base = try MigrationBase(shard, exportedAs: hash.description, in: reader) {
                nodes[node].desks.consistency.bases[shard.shard] = base
            }
            // Where there is one shard, nobody else uses the node.
            if knobs.shardCount == 1, try reader.frozen(shard) == nil {
                let size = UInt64(file.rows.reduce(0) { $0 + $1.key.count + $1.value.count })
                nodes[node].desks.source.brake.curbLimits = knobs.curbing
                nodes[node].desks.source.brake.curb(shard.shard, of: size, exportedSince: now, now: now)
            }
        }
        nodes[node].desks.files[id] = file
        nodes[node].desks.exports.made(id, now: now)
        if !file.rows.isEmpty { streamIfShortOfSpace(id, on: node) }
        for then in nodes[node].desks.waiting.removeValue(forKey: id) ?? [] {
            try then(&self, .success(.export(file.offer)))
        }
    }

    private mutating func readExport(
        _ id: UInt64, from row: Int, on node: Int, then: @escaping PeerContinuation
    ) throws {
        guard nodes[node].desks.exports.beginRead(id), let file = nodes[node].desks.files[id] else {
            return try then(&self, .failure(PeerFailure(KvError(.notFound, "no such export"))))
        }
        let piece = Array(file.rows.dropFirst(row).prefix(knobs.rowsInPiece))
        after(delay(network.diskDelayMax), on: node) { world in
            world.nodes[node].desks.exports.endRead(id, now: world.now)
            try then(&world, .success(.rows(piece)))
        }
    }

    /// Of the whole group, for a member that lacks what its log has mapped.
    private mutating func openSnapshot(
        for life: Incarnation, on node: Int, then: @escaping PeerContinuation
    ) throws {
        guard let shell = nodes[node].shell else { return }
        guard let member = shell.driver.core.membership.members.first(where: { $0.incarnation == life }) else {
            let error = KvError(.failedPrecondition, "the receiver is not a member of the group")
            return try then(&self, .failure(PeerFailure(error)))
        }
        guard shell.driver.waitsFor == nil else {
            let error = KvError(.unavailable, "this node waits for a snapshot itself")
            return try then(&self, .failure(PeerFailure(error)))
        }
        try verifiedSnapshot(for: member.id, on: node) { world, result in
            world.after(UInt64.random(in: 5...(world.isCalm ? 200 : 1_500), using: &world.random), on: node) {
                try then(&$0, result)
            }
        }
    }
}
