internal import FlotillaRESP
internal import Keyspace

/// Converts a request's error to a Redis reply. In cluster mode, it finds the address for `MOVED`.
struct Redirector: Sendable {
    /// Longer than an election. Clients give up after three `CLUSTERDOWN` replies.
    private static let leaderTimeout: Duration = .seconds(2)

    let service: RedisService
    private var backend: any RedisBackend { service.backend }
    private var directory: RedisDirectory { service.directory }

    /// Returns `nil` if the address has to be looked up.
    func cachedReply(to error: KvError, slot: Int) -> RESPValue? {
        switch error.code {
        case .unavailable where error == GatewayState.starting: .error("LOADING \(error.message)")
        case let code where service.isProxy && code.isMisrouted: .error("TRYAGAIN \(error.message)")
        case .noLeader: nil
        case .notLeader: directory.known(error.leader).map { redirect(error, slot, to: $0) }
        case .wrongGroup:
            // The leader that the error names may have failed since the migration.
            backend.map.flatMap { directory.knownPlace(of: owner(of: slot, error), in: $0, own: backend.status) }
                .map { redirect(error, slot, to: $0) }
        default: .refusal(error, slot: slot, other: nil)
        }
    }

    func reply(to error: KvError, slot: Int) async -> RESPValue {
        if error.code == .noLeader, let group = service.group {
            let leader = await group.node.leader(within: Self.leaderTimeout)
            guard !leader.isEmpty else { return .refusal(error, slot: slot, other: nil) }
            // The new leader may be this node.
            if let other = await directory.find(leader) {
                return .refusal(KvError(.notLeader, ""), slot: slot, other: other)
            }
        }
        var other = error.code == .notLeader ? await directory.find(error.leader) : nil
        if other == nil, let map = backend.map {
            other = await directory.place(of: owner(of: slot, error), in: map, own: backend.status)
        }
        return redirect(error, slot, to: other)
    }

    /// By the map, unless the error reports a later migration.
    private func owner(of slot: Int, _ error: KvError) -> GroupID {
        guard let map = backend.map, map.shardCount > 0 else { return error.owner?.gid ?? .none }
        let row = map[Slot.shard(ofSlot: slot, shardCount: map.shardCount)]
        return if let owner = error.owner, owner.epoch > row.epoch { owner.gid } else { row.gid }
    }

    private func redirect(_ error: KvError, _ slot: Int, to other: Address?) -> RESPValue {
        // The map and this replica disagree for a moment.
        if other == service.advertisedAddress { return .error("TRYAGAIN \(error.message)") }
        return .refusal(error, slot: slot, other: other)
    }
}
