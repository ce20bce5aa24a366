internal import Engines
internal import FlotillaSharding
internal import FlotillaTransfer
internal import Keyspace
internal import RaftHost
internal import RaftLog

/// Reads an export over the simulated network, which damages or interrupts some batches.
final class SimulatedExportConnection: ExportConnection, @unchecked Sendable {
    /// The comparison of controller replicas is not simulated.
    private struct ControllerVerifier: ExportVerifier {
        func verifiedExport(for receiver: ReplicaID?, _ export: @escaping Export) async throws -> ExportOffer {
            try await export(nil)
        }
    }

    private let peers: SimulatedPeers
    private let address: String
    private let party: Party

    init(_ peers: SimulatedPeers, _ address: String, _ party: Party) {
        (self.peers, self.address, self.party) = (peers, address, party)
    }

    func open(_ subject: ExportSubject, _ terms: ExportTerms) async throws -> ExportOffer {
        let (party, build) = (party, peers.process.node.build)
        let offer: ExportOffer = try await peers.call("for an export", at: address, isWatched: false) { peer in
            var terms = terms
            // Tables would need real files.
            if peer.engine.batchFormats.count > 1 { terms.takesFiles = false }
            // Earlier releases neither request nor send an outline.
            if min(build, peer.node.build) < .v6 {
                terms = ExportTerms(formats: terms.formats, receivers: terms.receivers)
            }
            if min(build, peer.node.build) < .v5 { terms.receivers = 0 }
            return try await peer.exports.open(terms) { try await Self.export(subject, $0, from: peer, party, build) }
        }
        peers.process.openFetches += 1
        if case .shard = subject, party.gid == peers.process.party.gid { peers.scheduler.count(\.fromFellows) }
        if case .snapshot = subject {
            // A large snapshot is outdated when it arrives.
            _ = await peers.scheduler.tick(peers.scheduler.random() % (peers.scheduler.outbox.isCalm ? 200 : 1_500))
        }
        return offer
    }

    private static func export(
        _ subject: ExportSubject, _ ticket: ExportTicket, from peer: SimulatedProcess, _ party: Party,
        _ build: ClusterVersion
    ) async throws -> ExportOffer {
        switch subject {
        case .shard(let shard, let isWhole):
            return try await peer.moves(of: party).source.openExport(of: shard, isWhole: isWhole, ticket)
        case .repair(let request): return try await peer.moves(of: party).source.comparer.repairExport(request, ticket)
        case .snapshot(let receiver):
            try peer.check(party)
            if peer.raft.status.role == .follower { peer.scheduler.count(\.followerSnapshots) }
            return try await peer.openSnapshot(
                for: receiver, ticket, receiverSupports: build,
                verifier: peer.moves?.source.comparer ?? ControllerVerifier())
        case .copy: throw KvError(.invalidArgument, "nodes request no backups")
        }
    }

    func read(
        _ export: UInt64, _ batch: BatchID, offset: UInt64,
        _ receive: @escaping @Sendable (UnsafeRawBufferPointer) throws -> Void
    ) async throws {
        if offset > 0 { peers.scheduler.count(\.resumed) }
        var bytes = try await peers.call("for batch \(batch.family)/\(batch.number)", at: address, isWatched: false) {
            peer in
            var bytes: [UInt8] = []
            try await peer.exports.read(export, batch, offset: offset, length: 0) { bytes += $0 }
            return bytes
        }
        guard !bytes.isEmpty else { return }
        let position = Int(peers.scheduler.random() % UInt64(bytes.count))
        if peers.scheduler.fails(percent: 1) {
            bytes[position] ^= 1
            peers.scheduler.count(\.damaged)
        } else if peers.scheduler.fails(percent: 2) {
            try bytes[...position].withUnsafeBytes(receive)
            throw PeerFailure("the connection broke")
        }
        try bytes.withUnsafeBytes(receive)
    }

    func finish(_ export: UInt64) async throws -> ExportOffer {
        try await peers.call("for manifests", at: address, isWatched: false) { try await $0.exports.finish(export) }
    }

    func close(_ export: UInt64) async {
        peers.process.openFetches -= 1
        try? await peers.call("to close an export", at: address, timeout: 2_000) { $0.exports.close(export) }
    }
}
