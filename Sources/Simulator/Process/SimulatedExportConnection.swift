internal import Engines
internal import FlotillaSharding
internal import FlotillaTransfer
internal import Keyspace
internal import RaftLog

/// Reads an export with one request for each piece, so that a fault can interrupt a file.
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
    /// Set for a migrating shard. Other files have two pieces.
    private var pieceBytes: UInt64?

    init(_ peers: SimulatedPeers, _ address: String, _ party: Party) {
        (self.peers, self.address, self.party) = (peers, address, party)
    }

    func open(_ subject: ExportQuestion, formats: [String]) async throws -> ExportOffer {
        let (party, build) = (party, peers.process.node.build)
        let offer: ExportOffer = try await peers.call("for an export", at: address, isWatched: false) { peer in
            switch subject {
            case .shard(let shard, let isWhole):
                return try await peer.moves(of: party).source.openExport(of: shard, isWhole: isWhole, formats: formats)
            case .repair(let request):
                return try await peer.moves(of: party).source.comparer.repairExport(request, formats: formats)
            case .snapshot(let receiver):
                try peer.check(party)
                let offer = try await peer.openSnapshot(
                    for: receiver, formats: formats, receiverSupports: build,
                    verifier: peer.moves?.source.comparer ?? ControllerVerifier())
                // A large snapshot is outdated when it arrives.
                _ = await peer.scheduler.tick(peer.scheduler.random() % (peer.scheduler.outbox.isCalm ? 200 : 1_500))
                return offer
            case .copy: throw KvError(.invalidArgument, "nodes request no backups")
            }
        }
        guard case .shard = subject, let manifest = offer.manifests.first else { return offer }
        pieceBytes = 1 + manifest.fileBytes * UInt64(peers.process.knobs.rowsInPiece) / max(1, manifest.keys)
        if party.gid == peers.process.party.gid { peers.scheduler.count(\.fromFellows) }
        return offer
    }

    func read(_ part: TransferPlan.Part, _ receive: @escaping @Sendable (ArraySlice<UInt8>) async throws -> Bool)
        async throws
    {
        if part.offset > 0 { peers.scheduler.count(\.resumed) }
        let pieceBytes = pieceBytes ?? part.bytes / 2 + 1
        for offset in stride(from: part.offset, to: part.bytes, by: Int(pieceBytes)) {
            let length = min(pieceBytes, part.bytes - offset)
            var piece = try await peers.call("for bytes from \(offset)", at: address, isWatched: false) { peer in
                var bytes: [UInt8] = []
                try await peer.exports.read(
                    part.export, family: part.place.family, file: part.file, offset: offset, length: length
                ) { capacity, fill in
                    var buffer = [UInt8](repeating: 0, count: capacity)
                    let count = try buffer.withUnsafeMutableBytes(fill)
                    bytes += buffer.prefix(count)
                    return count
                }
                return bytes
            }
            if !piece.isEmpty, peers.scheduler.fails(percent: 1) {
                piece[Int(peers.scheduler.random() % UInt64(piece.count))] ^= 1
                peers.scheduler.count(\.damaged)
            }
            guard try await receive(piece[...]) else { return }
        }
    }

    func close(_ export: UInt64) async {
        try? await peers.call("to close an export", at: address, timeout: 2_000) { $0.exports.close(export) }
    }
}
