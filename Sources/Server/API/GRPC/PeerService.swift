internal import Bytes
internal import Engines
internal import FlotillaAuth
internal import FlotillaListeners
internal import FlotillaPipeline
internal import FlotillaSharding
internal import FlotillaTransfer
internal import FoundationEssentials
internal import GRPCCore
internal import Keyspace
internal import RaftHost
internal import RaftLog
internal import SwiftProtobuf
internal import Wire

/// What nodes ask each other.
struct PeerService<Machine: StateMachine>: Flotilla_V1_Peer.SimpleServiceProtocol {
    /// The part that only nodes of shard groups serve: both sides of a move.
    struct Moves: Sendable {
        let source: SourceHandler
        let target: TargetHandler
    }

    let node: Node<Machine>
    /// `nil` in a controller's node, which has no shards.
    let moves: Moves?
    let verifier: any ExportVerifier

    private func needMoves() throws -> Moves {
        guard let moves else { throw RPCError(code: .unimplemented, message: "a controller node has no shards") }
        return moves
    }

    func raft(
        request: RPCAsyncSequence<Flotilla_V1_RaftFrame, any Error>,
        response: RPCWriter<Flotilla_V1_RaftAcknowledgement>, context: ServerContext
    ) async throws {
        throw RPCError(
            code: .internalError, message: "a Raft message reached the wrong handler")
    }

    func identify(
        request: Flotilla_V1_IdentifyRequest, context: ServerContext
    ) async throws -> Flotilla_V1_IdentifyResponse {
        let options = node.options
        guard GroupID(request.gid) == options.gid else {
            throw KvError(
                .failedPrecondition,
                "\(options.address) is a node of \(options.role) \(options.gid), not of group \(request.gid)")
        }
        node.wasAsked(by: ReplicaID(request.from))
        var response = Flotilla_V1_IdentifyResponse()
        response.id = options.id
        response.incarnation = Data(node.incarnation.bytes)
        let identity = node.identity
        response.cluster = identity.cluster
        if let record = identity.record { response.bootstrap = Data(record.encoded) }
        response.clusterID = Data(node.clusterID)
        response.identity = Data(node.groupIdentity)
        response.shortOfSpace = node.space.isShort
        if let report = node.space.report { response.space = Flotilla_V1_SpaceReport(report) }
        response.declinesLeadership = node.declinesLeadership
        response.blockedAt = node.blockedAt
        response.wasMember = node.directory.identity.hasJoined == true
        response.formats = node.engine.batchFormats
        (response.host, response.zone) = (options.hostID, options.zone)
        response.newestVersion = ClusterVersion.newest.rawValue
        return response
    }

    /// The number of an export is of a node of this group.
    private func checkGroup(_ gid: GroupID) throws(KvError) {
        guard gid == node.options.gid else {
            throw KvError(
                .failedPrecondition, "\(node.options.address) is a node of \(node.options.role) \(node.options.gid)")
        }
    }

    // MARK: - Snapshots and exports

    func takeSnapshot(
        request: Flotilla_V1_TakeSnapshotRequest, context: ServerContext
    ) async throws -> Flotilla_V1_TakeSnapshotResponse {
        var response = Flotilla_V1_TakeSnapshotResponse()
        if GroupID(request.gid) != node.options.gid
            || !(node.clusterID.isEmpty || request.clusterID.array == node.clusterID)
        {
            response.reason = "the snapshot belongs to another group or cluster"
        } else if request.toIncarnation.array != node.incarnation.bytes {
            response.reason = "the snapshot is for an earlier incarnation of this node; its disk was lost"
        } else {
            do {
                let reason = try await node.fetchSnapshot(
                    from: request.fromAddress, cluster: request.clusterID.array, term: request.term)
                (response.accepted, response.reason) = (reason == nil, reason ?? "")
            } catch let error as TransferError { throw KvError(.unavailable, error.description) }
        }
        return response
    }

    func openExport(
        request: Flotilla_V1_OpenExportRequest, context: ServerContext
    ) async throws -> Flotilla_V1_Export {
        let permission: Permission = if case .copy? = request.what { .admin } else { .node }
        try node.access.authorizer.require(permission, of: RoutedCall.principal)
        guard node.host != nil else { throw node.unavailable() }
        try node.check(
            Party(clusterID: request.clusterID.array, gid: GroupID(request.gid), identity: request.identity.array))
        var terms = ExportTerms(formats: request.formats, receivers: Int(request.receivers))
        (terms.indexMin, terms.takesFiles) = (request.indexMin, request.takesFiles)
        terms.otherSenders = Set(request.otherSenders.map { ReplicaID($0) })
        var source = Flotilla_V1_ExportSource()
        if case .copy(let copy)? = request.what {
            // The node led when it confirmed the cut.
            source.leads = copy.checkpoint > 0 ? true : try await node.confirmBackupSource(mustLead: copy.fromLeader)
            (source.id, source.engine) = (node.options.id, node.engine.name.rawValue)
            terms.formats = [ChunkFormat.portable]
        }
        var response = try await node.exports.open(terms) { try await export(request, $0) }.wire()
        response.source = source
        return response
    }

    private func export(_ request: Flotilla_V1_OpenExportRequest, _ ticket: ExportTicket) async throws -> ExportOffer {
        let newest = ClusterVersion(reported: request.newestVersion)
        switch request.what {
        case .snapshotFor(let bytes):
            guard let receiver = Incarnation(bytes: bytes.array) else {
                throw KvError(.failedPrecondition, "the receiver is not a member of the group")
            }
            return try await node.openSnapshot(for: receiver, ticket, receiverSupports: newest, verifier: verifier)
        case .shard(let shard):
            return try await needMoves().source.openExport(of: ShardEpoch(shard), isWhole: request.whole, ticket)
        case .copy(let copy):
            let verifier = copy.checkpoint > 0 ? try needMoves().source.comparer.pinned(at: copy.checkpoint) : verifier
            return try await node.openSnapshot(for: nil, ticket, receiverSupports: newest, verifier: verifier)
        case .repair(let wire):
            let repair = RepairRequest(
                scope: try CheckScope(wire: wire.scope), index: wire.index, receiver: ReplicaID(wire.receiver),
                isTrusted: wire.trusted)
            return try await needMoves().source.comparer.repairExport(repair, ticket)
        case nil: throw KvError(.invalidArgument, "the request names nothing to export")
        }
    }

    /// The generated protocol requires it. `ExportReadCall` calls the method below instead.
    func readExport(
        request: Flotilla_V1_ReadExportRequest, response: RPCWriter<Flotilla_V1_ExportPiece>, context: ServerContext
    ) async throws {
        throw RPCError(code: .internalError, message: "a read of an export reached the wrong handler")
    }

    func readExport(_ request: Flotilla_V1_ReadExportRequest, for caller: Caller, _ send: (ArraySlice<UInt8>) -> Void)
        async throws
    {
        try checkGroup(GroupID(request.gid))
        let batch = BatchID(family: Int(request.family), number: Int(request.file))
        try await node.exports.read(request.id, batch, offset: request.offset, length: request.length) { piece in
            try node.access.authorizer.require(.admin, of: caller.principal)
            send(piece)
        }
    }

    func finishExport(request: Flotilla_V1_FinishExportRequest, context: ServerContext) async throws
        -> Flotilla_V1_Export
    {
        try checkGroup(GroupID(request.gid))
        return try await node.exports.finish(request.id).wire()
    }

    func closeExport(
        request: Flotilla_V1_CloseExportRequest, context: ServerContext
    ) async throws -> Flotilla_V1_CloseExportResponse {
        try checkGroup(GroupID(request.gid))
        node.exports.close(request.id)
        return Flotilla_V1_CloseExportResponse()
    }

    func cut(request: Flotilla_V1_CutRequest, context: ServerContext) async throws -> Flotilla_V1_CutResponse {
        guard node.host != nil else { throw node.unavailable() }
        try node.check(Party(request.party))
        let witness = try needMoves().source.comparer.witness
        var response = Flotilla_V1_CutResponse()
        switch request.step {
        case .pin: response.index = try await witness.pinCut()
        case .confirm: try await witness.confirmCut(at: request.index)
        case .unspecified, .UNRECOGNIZED: _ = try await node.confirmBackupSource(mustLead: true)
        }
        return response
    }

    // MARK: - Moves

    func freezeShard(request: Flotilla_V1_ShardEpoch, context: ServerContext) async throws -> Flotilla_V1_FrozenShard {
        try node.check(Party(request.party))
        let frozen = try await needMoves().source.freeze(
            ShardEpoch(request), for: GroupID(request.to), at: ClusterVersion(reported: request.activeVersion),
            after: request.hasAfter ? request.after : nil)
        var response = Flotilla_V1_FrozenShard()
        response.userHash = frozen.hashes.user.description
        response.sessionHash = frozen.hashes.session.description
        response.logTimeMs = frozen.logTime
        response.version = frozen.version
        if let last = frozen.last { response.changes = last.page.wire(checksum: last.checksum) }
        return response
    }

    func prepareShard(
        request: Flotilla_V1_PrepareShardRequest, context: ServerContext
    ) async throws -> Flotilla_V1_PreparedShard {
        try node.check(Party(request.party))
        let pace = CopyPace(
            needsHashes: request.needsHashes, bytesAllowed: request.hasBytesAllowed ? request.bytesAllowed : nil)
        let prepared = try await needMoves().source.prepare(
            ShardEpoch(shard: ShardID(request.shard), epoch: request.epoch), for: GroupID(request.to),
            at: ClusterVersion(reported: request.activeVersion), pace)
        var response = Flotilla_V1_PreparedShard()
        response.through = prepared.through
        response.bytes = prepared.bytes
        response.isFrozen = prepared.isFrozen
        return response
    }

    func shardChanges(
        request: Flotilla_V1_ShardChangesRequest, context: ServerContext
    ) async throws -> Flotilla_V1_ShardChangesPage {
        try node.check(Party(request.party))
        let shard = ShardEpoch(shard: ShardID(request.shard), epoch: request.epoch)
        let page = try await needMoves().source.changes(
            of: shard, after: request.after, row: request.hasAfterRow ? request.afterRow.array : nil)
        return page.wire(checksum: page.checksum(of: shard, after: request.after))
    }

    func stageShard(
        request: Flotilla_V1_StageShardRequest, context: ServerContext
    ) async throws -> Flotilla_V1_StageShardResponse {
        let target = try needMoves().target
        guard GroupID(request.gid) == node.options.gid, request.clusterID.array == node.clusterID else {
            throw KvError(.failedPrecondition, "this node belongs to another group or cluster")
        }
        try node.check(Incarnation(bytes: request.toIncarnation.array))
        var order = StageOrder(
            shard: ShardEpoch(shard: ShardID(request.shard), epoch: request.epoch),
            goal: request.userHash.isEmpty && request.sessionHash.isEmpty
                ? .through(request.through) : .all(try Self.hashes(request.userHash, request.sessionHash)),
            source: Party(
                clusterID: request.clusterID.array, gid: GroupID(request.from), identity: request.fromIdentity.array),
            addresses: request.addresses, last: LastChanges(request.changes, after: request.changesAfter))
        if request.hasFreeze, case .all = order.goal {
            order.freeze = FreezePoint(logTime: request.freeze.logTime, version: request.freeze.version)
        }
        var response = Flotilla_V1_StageShardResponse()
        response.incarnation = request.toIncarnation
        do { response.activated = try await target.stage(order) } catch let error as TransferError {
            throw KvError(.failedPrecondition, error.description)
        }
        return response
    }

    func handOver(
        request: Flotilla_V1_HandOverRequest, context: ServerContext
    ) async throws -> Flotilla_V1_HandOverResponse {
        try node.check(Party(request.party))
        // What isn't an address is no hint.
        let leader = Address(toCall: request.leaderAddress) == nil ? "" : request.leaderAddress
        try needMoves().source.waiting.decide(
            ShardEpoch(shard: ShardID(request.shard), epoch: request.epoch),
            .moved(ShardOwner(gid: GroupID(request.to), epoch: request.epoch, leader: leader)))
        return Flotilla_V1_HandOverResponse()
    }

    func collectShard(
        request: Flotilla_V1_CollectShardRequest, context: ServerContext
    ) async throws -> Flotilla_V1_CollectShardResponse {
        try node.check(Party(request.party))
        let source = try needMoves().source
        let decision: ShardDecision
        switch request.decision {
        case .activated: decision = .activated(try Self.hashes(request.userHash, request.sessionHash))
        case .rejected: decision = .rejected
        case .unspecified, .undecided, .UNRECOGNIZED:
            throw KvError(.invalidArgument, "the request names no decision")
        }
        try await source.collect(ShardEpoch(shard: ShardID(request.shard), epoch: request.epoch), decision)
        var response = Flotilla_V1_CollectShardResponse()
        response.collected = true
        return response
    }

    private static func hashes(_ user: String, _ session: String) throws(KvError) -> ShardHashes {
        guard let user = ContentHash(user), let session = ContentHash(session) else {
            throw KvError(.invalidArgument, "the request holds a malformed hash")
        }
        return ShardHashes(user: user, session: session)
    }
}

extension ShardEpoch {
    fileprivate init(_ wire: Flotilla_V1_ShardEpoch) {
        self.init(shard: ShardID(wire.shard), epoch: wire.epoch)
    }
}
