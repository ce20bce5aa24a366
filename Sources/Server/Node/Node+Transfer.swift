internal import Engines
internal import FlotillaSharding
internal import FlotillaTransfer
internal import Keyspace
internal import RaftHost
internal import RaftLog

extension Node: ReplicaTransport {
    func send(_ messages: [Message], membership: Membership) {
        for message in messages {
            guard let address = address(of: message.to, in: membership) else { continue }
            links.send(message, to: address)
        }
    }

    func sendSnapshot(from sender: ReplicaID, to member: Member, done: @escaping @Sendable (Bool) -> Void) {
        Task { done(await offerSnapshot(to: member)) }
    }
}

extension Node: TransferNode {
    var address: String { options.address }
    var locality: Locality { Locality(host: options.hostID, zone: options.zone) }
    var replica: (any RaftReplica)? { host }
    var peers: any TransferPeers { calls }
    /// The hash of the bootstrap record; empty until this replica has it.
    var groupIdentity: [UInt8] { identity.record?.hash ?? [] }

    var settings: TransferSettings {
        var settings = TransferSettings()
        settings.moveTimeout = options.movePatience
        settings.checkInterval = Milliseconds(UInt32(clamping: options.checkIntervalSeconds)) * 1_000
        settings.checkBytesPerSecond = options.checkRateMebibytes << 20
        return settings
    }

    /// It uses the connections of the peer probe, since an expired certificate opens no new ones.
    func condition(of member: Member) async -> (any MemberCondition)? { await identify(address(of: member)) }

    func hasStorageProblem(_ member: Member) async -> Bool {
        await statusCalls.status(of: address(of: member), isBrief: true)?.obstacle?.reason == .storage
    }

    func setAside(_ scope: CheckScope, foundAt index: LogIndex) throws -> String {
        try SetAsideFile.write(scope, foundAt: index, of: self)
    }

    /// Refuses a backup that could be stale. Returns true on the leader, once it has applied all acknowledged writes.
    func confirmBackupSource(mustLead: Bool) async throws -> Bool {
        guard let status = host?.status, obstacle == nil else { throw unavailable() }
        try requireApplying()
        if status.role == .leader { return try await read { _ in true } }
        if mustLead { throw notLeader() }
        guard status.leader == nil else { return false }
        throw KvError(
            .noLeader, "\(options.role) \(options.gid) has no quorum that this node knows of; start its other nodes")
    }
}

extension Node: ShardNode where Machine == GroupMachine {
    func propose(_ command: GroupCommand) async throws -> GroupReply { try await propose(command.encoded) }
    func fencing(of shard: ShardID) -> KvError? { fence.refusal(of: shard) }
    func noteIsKnown(_ isKnown: Bool) { if fence.current?.replacement == nil { self.isKnown(isKnown) } }
    func onChange(_ body: @escaping @Sendable () -> Void) { follow(body) }

    func condition(at address: String, of gid: GroupID) async -> (any MemberCondition)? {
        await calls.identify(address, gid: gid, from: id, incarnation)
    }
}
