internal import Engines
internal import FlotillaDataModel
internal import FlotillaSharding
internal import FlotillaTransfer
internal import Keyspace
internal import RaftLog

/// The scenario `backup`: a random node takes a `BackupCut` and exports it, as `backup create` does.
///
/// It does not hold migrations, so a cut must notice them by itself.
extension World {
    mutating func takeCuts() {
        guard now + 4_000 < options.faultyTime + options.healingTime else { return }
        queue.schedule(.hosts { $0.takeCuts() }, at: now + 300 + delay(1_500))
        guard let map = maps.last, map.groups.count > 1, let node = nodes.indices.randomElement(using: &random),
            let process = nodes[node].process, nodes[node].isUp
        else { return }
        let parties = map.groups.keys.map {
            Party(clusterID: groups[.controller].identity, gid: $0, identity: groups[$0].identity)
        }
        let calls = SimulatedCut(process.calls, parties, addresses: map.groups.mapValues(\.addresses))
        process.scheduler.spawn {
            do {
                let exports = try await calls.export(BackupCut.take(of: map.groups.keys.sorted(), calls))
                process.scheduler.emit { world, node in try world.check(exports, of: map, at: calls.instant, by: node) }
            } catch { process.scheduler.count(\.cutsFailed) }
        }
    }

    /// The backup must have the keys of one instant: a read of all of them at that instant joins the clients' history.
    private mutating func check(
        _ exports: [SimulatedCut.Export], of map: ShardMap, at instant: SimulatedCut.Instant?, by node: Int
    ) throws {
        // The real hold on migrations also keeps a new group from getting shards.
        guard let instant, instant.groups.allSatisfy({ map.groups[$0] != nil }) else { return }
        note(node, "has a consistent backup")
        report.cuts += 1
        let readers = try exports.map { try $0.reader() }
        for subject in subjects {
            for name in names(subject) {
                let shard = Slot.shard(of: name, shardCount: knobs.shardCount)
                // A frozen shard has no owner, and a real backup waits for its migration.
                guard let reader = try readers.first(where: { try $0.record(shard)?.state == .serving }),
                    case .success(let found) = try reader.record(of: name, in: shard)
                else { continue }
                guard try found?.value == instant.model.value(of: name, at: reader.time(of: shard)) else {
                    try violate("a consistent backup has \(String(decoding: name, as: UTF8.self)) from another instant")
                }
                // The model needs the shard's time for a key with a TTL.
                guard !ends(subject) else { continue }
                var read = ClusterHistory.Operation(key: subject, client: 0, call: .get, began: instant.began)
                (read.ended, read.outcome) = (instant.ended, .value(found?.value))
                history.operations.append(read)
            }
        }
    }
}

private final class SimulatedCut: CutPeers, @unchecked Sendable {
    /// The observer's view when the last checkpoint was reported.
    struct Instant {
        let began: UInt64
        let ended: UInt64
        let model: ClusterModel
        let groups: [GroupID]
    }

    struct Export: Sendable {
        let gid: GroupID
        let header: [UInt8]
        var families: [[[UInt8]]] = []

        func reader() throws -> GroupReader {
            let (engine, layout) = (MemoryEngine(), GroupLayout(gid: gid, log: FamilyID(2), meta: FamilyID(3)))
            let ids = families.indices.map { FamilyID(16 + UInt64($0)) }
            for id in [layout.meta] + ids { try engine.createFamily(id) }
            var batch = WriteBatch()
            for (key, value) in try SnapshotHeader(encoded: header).metaRows(families: ids) {
                batch.put(layout.meta, key: key, value: value)
            }
            for (id, chunks) in zip(ids, families) {
                for chunk in chunks {
                    try PortableChunk.decode(chunk) { batch.put(id, key: Array($0), value: Array($1)) }
                }
            }
            try engine.write(batch, durability: .buffered)
            return GroupReader(layout, in: try engine.snapshot())
        }
    }

    private static let timeout: UInt64 = 2_000

    private(set) var instant: Instant?
    private let peers: SimulatedPeers
    private let parties: [GroupID: Party]
    private let addresses: [GroupID: [String]]

    init(_ peers: SimulatedPeers, _ parties: [Party], addresses: [GroupID: [String]]) {
        (self.peers, self.addresses) = (peers, addresses)
        self.parties = Dictionary(uniqueKeysWithValues: parties.map { ($0.gid, $0) })
    }

    func leader(of gid: GroupID) async throws -> String {
        if let address = await peers.leader(of: gid, at: addresses[gid] ?? []) { return address }
        throw PeerFailure("group \(gid) has no leader")
    }

    func pin(_ gid: GroupID, at address: String) async throws -> LogIndex {
        let index = try await call("to pin a cut", gid, at: address) { try await $1.witness.pinCut() }
        peers.scheduler.emit { [self] world, _ in
            instant = Instant(
                began: world.takeNumber(), ended: world.takeNumber(), model: world.model,
                groups: world.maps.last?.groups.keys.sorted() ?? [])
        }
        return index
    }

    func confirm(_ index: LogIndex, of gid: GroupID, at address: String) async throws {
        do {
            try await call("to confirm a cut", gid, at: address) { try await $1.witness.confirmCut(at: index) }
        } catch {
            peers.scheduler.count(\.cutsRefused)
            throw error
        }
    }

    func sleep(_ milliseconds: Milliseconds) async throws {
        try await peers.scheduler.sleep(for: .milliseconds(milliseconds))
    }

    func export(_ cut: BackupCut) async throws -> [Export] {
        let exports = await cut.points.sorted { $0.key < $1.key }.concurrentMap { [self] gid, point in
            try? await call("for a backup", gid, at: point.address, timeout: 10_000) { peer, comparer in
                let offer = try await peer.exports.open(ExportTerms(formats: [ChunkFormat.portable], receivers: 0)) {
                    try await peer.openSnapshot(
                        for: nil, $0, receiverSupports: .newest, verifier: comparer.pinned(at: point.index))
                }
                defer { peer.exports.close(offer.id) }
                var export = Export(gid: gid, header: offer.header)
                for (family, manifest) in offer.manifests.enumerated() {
                    export.families.append(manifest.files.map { _ in [] })
                    for number in manifest.files.indices {
                        let batch = BatchID(family: family, number: number)
                        try await peer.exports.read(offer.id, batch, offset: 0, length: 0) {
                            export.families[family][number] += $0
                        }
                    }
                }
                return export
            }
        }
        guard exports.allSatisfy({ $0 != nil }) else { throw PeerFailure("an export was lost") }
        return exports.compactMap(\.self)
    }

    private func call<Value: Sendable>(
        _ name: String, _ gid: GroupID, at address: String, timeout: UInt64 = timeout,
        _ handler: @escaping @Sendable (SimulatedProcess, ReplicaComparer) async throws -> Value
    ) async throws -> Value {
        guard let party = parties[gid] else { throw PeerFailure("unknown group") }
        return try await peers.call(name, at: address, timeout: timeout) {
            try await handler($0, $0.moves(of: party).source.comparer)
        }
    }
}
