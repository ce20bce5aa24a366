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

    func open(_ subject: ExportSubject, _ terms: ExportTerms) async throws -> ExportOffer {
        var request = Flotilla_V1_OpenExportRequest()
        (request.clusterID, request.identity) = (Data(party.clusterID), Data(party.identity))
        (request.gid, request.formats, request.receivers) = (party.gid.rawValue, terms.formats, UInt32(terms.receivers))
        (request.indexMin, request.takesFiles) = (terms.indexMin, terms.takesFiles)
        request.otherSenders = terms.otherSenders.map(\.rawValue)
        request.newestVersion = ClusterVersion.newest.rawValue
        switch subject {
        case .snapshot(let incarnation): request.snapshotFor = Data(incarnation.bytes)
        case .shard(let shard, let isWhole): (request.shard, request.whole) = (Flotilla_V1_ShardEpoch(shard), isWhole)
        case .copy(let fromLeader): request.copy.fromLeader = fromLeader
        case .repair(let repair):
            (request.repair.scope, request.repair.index) = (repair.scope.name, repair.index)
            (request.repair.receiver, request.repair.trusted) = (repair.receiver.rawValue, repair.isTrusted)
        }
        return try await ExportOffer(peer.openExport(request, options: .flotilla(timeout: Self.openTimeout)))
    }

    func read(
        _ export: UInt64, _ batch: BatchID, offset: UInt64,
        _ receive: @escaping @Sendable (UnsafeRawBufferPointer) throws -> Void
    ) async throws {
        var request = Flotilla_V1_ReadExportRequest()
        (request.gid, request.id, request.offset) = (party.gid.rawValue, export, offset)
        (request.family, request.file) = (UInt32(batch.family), UInt32(batch.number))
        try await connection.readExport(request, receive)
    }

    func finish(_ export: UInt64) async throws -> ExportOffer {
        var request = Flotilla_V1_FinishExportRequest()
        (request.gid, request.id) = (party.gid.rawValue, export)
        return try await ExportOffer(peer.finishExport(request, options: .flotilla()))
    }

    func close(_ export: UInt64) async {
        var request = Flotilla_V1_CloseExportRequest()
        (request.gid, request.id) = (party.gid.rawValue, export)
        _ = try? await peer.closeExport(request, options: .flotilla(timeout: Self.closeTimeout))
        withExtendedLifetime(connection) {}
    }
}

extension ExportOffer {
    init(_ wire: Flotilla_V1_Export) throws {
        let manifests = try wire.manifests.map { try JSONDecoder().decode(FamilyManifest.self, from: $0) }
        for manifest in manifests { try manifest.verifySeal("the export") }
        self.init(id: wire.id, header: wire.header.array, manifests: manifests)
        (isUnverified, needsSetAside) = (wire.unverified, wire.needsSetAside)
        guard wire.hasOutline else { return }
        outline = Outline(
            format: wire.outline.format, familyCount: Int(wire.outline.families),
            estimate: FamilyStatistics(keys: wire.outline.estimatedRows, bytes: wire.outline.estimatedBytes))
    }

    func wire() throws -> Flotilla_V1_Export {
        var wire = Flotilla_V1_Export()
        (wire.id, wire.header, wire.unverified, wire.needsSetAside) = (id, Data(header), isUnverified, needsSetAside)
        wire.manifests = try manifests.map { try JSONEncoder().encode($0) }
        if let outline {
            (wire.outline.format, wire.outline.families) = (outline.format, UInt32(outline.familyCount))
            (wire.outline.estimatedRows, wire.outline.estimatedBytes) = (outline.estimate.keys, outline.estimate.bytes)
        }
        return wire
    }
}
