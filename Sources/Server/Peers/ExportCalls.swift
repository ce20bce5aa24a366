internal import Bytes
internal import Engines
internal import FlotillaSharding
internal import FlotillaTransfer
internal import FoundationEssentials
internal import GRPCCore
internal import Keyspace
internal import RaftLog
internal import Wire

/// Requests for one node's exports.
struct ExportCalls: ExportConnection {
    private static let openTimeout: Duration = .seconds(600)
    private static let closeTimeout: Duration = .seconds(2)

    let connection: Connection
    let party: Party

    private var peer: Flotilla_V1_Peer.Client<Connection.Transport> { .init(wrapping: connection.client) }

    func open(_ subject: ExportQuestion, formats: [String]) async throws -> ExportOffer {
        var request = Flotilla_V1_OpenExportRequest()
        (request.clusterID, request.identity) = (Data(party.clusterID), Data(party.identity))
        (request.gid, request.formats) = (party.gid.rawValue, formats)
        request.newestVersion = ClusterVersion.newest.rawValue
        switch subject {
        case .snapshot(let incarnation): request.snapshotFor = Data(incarnation.bytes)
        case .shard(let shard, let isWhole): (request.shard, request.whole) = (Flotilla_V1_ShardEpoch(shard), isWhole)
        case .copy(let fromLeader): request.copy.fromLeader = fromLeader
        case .repair(let repair):
            (request.repair.scope, request.repair.index) = (repair.scope.name, repair.index)
            (request.repair.receiver, request.repair.trusted) = (repair.receiver.rawValue, repair.isTrusted)
        }
        let export = try await peer.openExport(request, options: .flotilla(timeout: Self.openTimeout))
        let manifests = try export.manifests.map { try JSONDecoder().decode(FamilyManifest.self, from: $0) }
        var offer = ExportOffer(id: export.id, header: export.header.array, manifests: manifests)
        (offer.isUnverified, offer.needsSetAside) = (export.unverified, export.needsSetAside)
        return offer
    }

    func read(_ part: TransferPlan.Part, _ receive: @escaping @Sendable (ArraySlice<UInt8>) async throws -> Bool)
        async throws
    {
        var request = Flotilla_V1_ReadExportRequest()
        (request.gid, request.id, request.offset) = (party.gid.rawValue, part.export, part.offset)
        (request.family, request.file) = (UInt32(part.place.family), UInt32(part.file))
        try await ExportPieceFrame.read(request, over: connection) { response in
            for try await piece in response.messages { guard try await receive(piece.data) else { return } }
        }
    }

    func close(_ export: UInt64) async {
        var request = Flotilla_V1_CloseExportRequest()
        (request.gid, request.id) = (party.gid.rawValue, export)
        _ = try? await peer.closeExport(request, options: .flotilla(timeout: Self.closeTimeout))
        withExtendedLifetime(connection) {}
    }
}
