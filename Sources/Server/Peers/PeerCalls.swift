internal import Bytes
internal import Engines
internal import FlotillaSharding
internal import FlotillaTLS
internal import FlotillaTransfer
internal import FoundationEssentials
package import GRPCCore
package import Keyspace
internal import RaftLog
internal import Wire

/// Who answers at an address.
struct Identified: MemberCondition {
    var id: ReplicaID
    /// Its cluster; empty while it knows none.
    var clusterID: [UInt8]
    /// Its disk is nearly full.
    var isShortOfSpace: Bool
    var space: SpaceReport
    var declinesLeadership: Bool
    /// Which committed entry it can't apply for want of a shard; 0: none.
    var blockedAt: LogIndex
    /// Its directory has, or has had, the rows of a member.
    var wasMember: Bool
    /// In which its engine takes families; none from a program that doesn't say.
    var formats: [String]
    var locality: Locality
    /// The newest cluster version that its build supports.
    var newestVersion: ClusterVersion
    /// The addresses with which it was started.
    var cluster: [String]
    var answer: BootstrapCore.Answer
}

/// The calls that nodes make to each other, beside the Raft stream and the files of exports: questions and answers are
/// values, and what fails carries a `KvError` if somebody who knows Flotilla has answered.
struct PeerCalls: TransferPeers {
    private static let changesTimeout: Duration = .seconds(5)
    /// A source may have to read the whole shard. One that falls silent is given up in seconds.
    private static let sourceTimeout: Duration = .seconds(600)
    private static let handOverTimeout: Duration = .seconds(1)

    private let connections: ConnectionPool
    var liveness: Liveness { Liveness(connections: connections) }

    init(security: OutgoingSecurity) { connections = ConnectionPool(security: security) }

    private func peer(at address: String) throws -> Flotilla_V1_Peer.Client<Connection.Transport> {
        guard let endpoint = Address(toCall: address) else {
            throw KvError(.invalidArgument, "\"\(address)\" is not an address; give HOST:PORT")
        }
        return Flotilla_V1_Peer.Client(wrapping: connections.connection(to: endpoint).client)
    }

    func isAlive(_ address: String) async -> Bool {
        if let endpoint = Address(toCall: address) { await liveness.isAlive(endpoint) } else { false }
    }

    func exportConnection(to address: String, of party: Party) throws -> any ExportConnection {
        guard let endpoint = Address(toCall: address) else { throw TransferError("\(address) is not an address") }
        return ExportCalls(connection: Connection(endpoint, security: connections.security), party: party)
    }

    /// Asks the node at an address who it is; `nil` if it doesn't answer, or is of another group.
    func identify(_ address: String, gid: GroupID, from id: ReplicaID, _ incarnation: Incarnation) async -> Identified?
    {
        try? await whoIs(address, gid: gid, from: id, incarnation)
    }

    /// The same, with the reason of a failure: a `TLSError`, or a `KvError` if somebody has answered.
    func whoIs(
        _ address: String, gid: GroupID, from id: ReplicaID, _ incarnation: Incarnation
    ) async throws -> Identified {
        let peer = try peer(at: address)
        var request = Flotilla_V1_IdentifyRequest()
        request.gid = gid.rawValue
        request.from = id.rawValue
        request.incarnation = Data(incarnation.bytes)
        let response: Flotilla_V1_IdentifyResponse
        do {
            response = try await peer.identify(request, options: .flotilla(timeout: .seconds(1)))
        } catch let error as RPCError where error.isHandshakeFailure || error.isDenial {
            throw TLSError(error.isDenial ? "\(address) refused this node: \(error.message)" : error.message)
        }
        guard let found = Incarnation(bytes: response.incarnation.array) else {
            throw KvError(.internal, "the node at \(address) did not report its incarnation")
        }
        let record = response.bootstrap.isEmpty ? nil : try? BootstrapRecord(encoded: response.bootstrap.array)
        return Identified(
            id: ReplicaID(response.id), clusterID: response.clusterID.array,
            isShortOfSpace: response.shortOfSpace, space: SpaceReport(of: response),
            declinesLeadership: response.declinesLeadership,
            blockedAt: response.blockedAt, wasMember: response.wasMember,
            formats: response.formats, locality: Locality(host: response.host, zone: response.zone),
            newestVersion: ClusterVersion(newestOf: response), cluster: response.cluster,
            answer: BootstrapCore.Answer(incarnation: found, record: record))
    }

    /// Has a member fetch a snapshot from this node; the reason if it doesn't. Takes as long as the snapshot does, unless
    /// the member falls silent.
    func offerSnapshot(
        to member: Member, of gid: GroupID, clusterID: [UInt8], term: Term, from address: String
    ) async throws -> String? {
        guard let endpoint = Address(toCall: member.address) else { return "\(member.address) is not an address" }
        // A connection of its own, so that heartbeats never wait behind it.
        let connection = Connection(endpoint, security: connections.security)
        var request = Flotilla_V1_TakeSnapshotRequest()
        request.clusterID = Data(clusterID)
        request.gid = gid.rawValue
        request.toIncarnation = Data(member.incarnation.bytes)
        request.fromAddress = address
        request.term = term
        let answer = try await liveness.whileAlive(endpoint) { [request] in
            let peer = Flotilla_V1_Peer.Client(wrapping: connection.client)
            return try await peer.takeSnapshot(request, options: .flotilla())
        }
        return answer.accepted ? nil : answer.reason
    }

    /// The address of a group's leader, by the word of the first of its nodes that knows it. Another group's may have come to
    /// listen at one of the addresses.
    func leader(of gid: GroupID, at addresses: [String]) async -> String? {
        await withTaskGroup(of: String?.self) { group in
            for address in addresses {
                group.addTask {
                    guard let endpoint = Address(toCall: address) else { return nil }
                    let status = Flotilla_V1_Status.Client(wrapping: connections.connection(to: endpoint).client)
                    let answer = try? await status.members(
                        Flotilla_V1_MembersRequest(), options: .flotilla(timeout: .seconds(1)))
                    guard let answer, answer.hasLeaderID, !answer.hasGid || answer.gid == gid.rawValue else {
                        return nil
                    }
                    return answer.members.first { $0.id == answer.leaderID }?.address
                }
            }
            for await found in group {
                guard let found else { continue }
                group.cancelAll()
                return found as String?
            }
            return nil
        }
    }

    // MARK: - Moves

    /// Has a source note what changes in a shard that the group `target` copies, or go on with that.
    func prepare(
        _ shard: ShardEpoch, for target: GroupID, at version: ClusterVersion, _ pace: CopyPace,
        _ source: inout SourceGroup
    ) async throws -> PreparedShard {
        var request = Flotilla_V1_PrepareShardRequest()
        request.party = source.party.wire
        request.shard = shard.shard.rawValue
        request.epoch = shard.epoch
        request.to = target.rawValue
        request.activeVersion = version.rawValue
        request.needsHashes = pace.needsHashes
        if let bytes = pace.bytesAllowed { request.bytesAllowed = bytes }
        let prepared = try await ask(&source) { [request] in try await $0.prepareShard(request, options: $1) }
        return PreparedShard(through: prepared.through, bytes: prepared.bytes, isFrozen: prepared.isFrozen)
    }

    /// What has changed in a shard that is on the move, as a node of its source has it.
    func changes(
        of shard: ShardEpoch, after index: LogIndex, row: [UInt8], from party: Party, at address: String
    ) async throws -> (page: ShardChanges, checksum: ContentHash) {
        var request = Flotilla_V1_ShardChangesRequest()
        request.party = party.wire
        request.shard = shard.shard.rawValue
        request.epoch = shard.epoch
        request.after = index
        request.afterRow = Data(row)
        let answer = try await peer(at: address).shardChanges(
            request, options: .flotilla(timeout: Self.changesTimeout))
        guard let checksum = ContentHash(answer.checksum) else {
            throw TransferError("the node at \(address) sent a malformed hash")
        }
        return (ShardChanges(answer), checksum)
    }

    /// Has a source freeze a shard for the group `target`; again, if it was frozen for that already.
    /// Whoever answers leads, and is asked first from then on.
    /// - Parameter index: the copies have what the source had applied there.
    func freeze(
        _ shard: ShardEpoch, for target: GroupID, at version: ClusterVersion, after index: LogIndex?,
        _ source: inout SourceGroup
    ) async throws -> FrozenShard {
        var request = Flotilla_V1_ShardEpoch(shard)
        if let index { request.after = index }
        request.activeVersion = version.rawValue
        request.party = source.party.wire
        request.to = target.rawValue
        let frozen = try await ask(&source) { [request] in try await $0.freezeShard(request, options: $1) }
        guard let user = ContentHash(frozen.userHash), let session = ContentHash(frozen.sessionHash) else {
            throw TransferError("group \(source.party.gid) sent a malformed hash")
        }
        return FrozenShard(
            hashes: ShardHashes(user: user, session: session), logTime: frozen.logTimeMs,
            version: frozen.version,
            last: index.flatMap { LastChanges(frozen.changes, after: $0) })
    }

    /// Tells the source's leader who serves a shard now.
    func handOver(_ shard: ShardEpoch, to target: GroupID, leader: String, _ source: SourceGroup) async throws {
        guard let address = source.leader else { return }
        var request = Flotilla_V1_HandOverRequest()
        request.party = source.party.wire
        request.shard = shard.shard.rawValue
        request.epoch = shard.epoch
        request.to = target.rawValue
        request.leaderAddress = leader
        _ = try await peer(at: address).handOver(request, options: .flotilla(timeout: Self.handOverTimeout))
    }

    /// Has a source remove its copy after an activation, or serve again after a rejection.
    func collect(_ shard: ShardEpoch, _ decision: ShardDecision, _ source: inout SourceGroup) async throws {
        var request = Flotilla_V1_CollectShardRequest()
        request.party = source.party.wire
        request.shard = shard.shard.rawValue
        request.epoch = shard.epoch
        let hashes: ShardHashes
        switch decision {
        case .activated(let activated): (request.decision, hashes) = (.activated, activated)
        case .rejected: (request.decision, hashes) = (.rejected, ShardHashes())
        }
        request.userHash = hashes.user.description
        request.sessionHash = hashes.session.description
        _ = try await ask(&source) { [request] in try await $0.collectShard(request, options: $1) }
    }

    /// Has a member of this group stage a shard; true if it serves it already.
    func stage(_ order: StageOrder, at member: Member, of gid: GroupID, clusterID: [UInt8]) async throws -> Bool {
        var request = Flotilla_V1_StageShardRequest()
        request.clusterID = Data(clusterID)
        request.gid = gid.rawValue
        request.toIncarnation = Data(member.incarnation.bytes)
        request.shard = order.shard.shard.rawValue
        request.epoch = order.shard.epoch
        request.from = order.source.gid.rawValue
        request.fromIdentity = Data(order.source.identity)
        request.addresses = order.addresses
        switch order.goal {
        case .kept: throw KvError(.internal, "a member requested its own retained export")
        case .through(let index): request.through = index
        case .all(let hashes):
            request.userHash = hashes.user.description
            request.sessionHash = hashes.session.description
        }
        if let freeze = order.freeze {
            (request.freeze.logTime, request.freeze.version) = (freeze.logTime, freeze.version)
        }
        if let last = order.last {
            (request.changes, request.changesAfter) = (last.page.wire(checksum: last.checksum), last.after)
        }
        guard let endpoint = Address(toCall: member.address) else {
            throw KvError(.invalidArgument, "\"\(member.address)\" is not an address; give HOST:PORT")
        }
        // As long as it takes, unless the member falls silent: what comes of a copy must be heard.
        let answer = try await liveness.whileAlive(endpoint) { [request] in
            try await peer(at: member.address).stageShard(request, options: .flotilla())
        }
        guard answer.incarnation.array == member.incarnation.bytes else {
            throw TransferError("another incarnation")
        }
        return answer.activated
    }

    private func ask<Result: Sendable>(
        _ source: inout SourceGroup,
        _ body: @escaping @Sendable (Flotilla_V1_Peer.Client<Connection.Transport>, CallOptions) async throws -> Result
    ) async throws -> Result {
        let caller = LeaderCaller(connections: connections)
        let (addresses, leader) = (source.addresses, source.leader)
        let answer = try await caller.call(addresses, first: leader, timeout: Self.sourceTimeout) { client, options in
            try await body(Flotilla_V1_Peer.Client(wrapping: client), options)
        }
        source.leader = answer.address
        return answer.result
    }
}

extension Flotilla_V1_ShardEpoch {
    init(_ shard: ShardEpoch) {
        self.init()
        self.shard = shard.shard.rawValue
        epoch = shard.epoch
    }
}

extension RPCError: PeerError {
    package var refusal: KvError? { KvError(carriedBy: self) }
    package var reason: String { message.isEmpty ? "\(code)" : message }
}
