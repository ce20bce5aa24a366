internal import Engines
internal import FlotillaSharding
internal import Keyspace
internal import RaftHost
internal import RaftLog
internal import Synchronization

extension KvError {
    static let anotherCluster: KvError = KvError(
        .unavailable, "this node belongs to another cluster; check the endpoints")
    static let controllerHasNoKeys: KvError = KvError(
        .unavailable, "a controller node stores no keys; use a group node, or set `forward` in the request")
    static let diskFull: KvError = KvError(
        .noSpace, "the leader's disk is nearly full and accepts only deletes; free disk space")
    static let needsVersion3: KvError = KvError(
        .failedPrecondition,
        "collections, bit commands and scripts need cluster version 3; run `flotilla upgrade finalize`")
    static let overloaded: KvError = KvError(
        .busy, "too many pending requests; retry later", retryAfterMilliseconds: 10)
    static let unreadResponses: KvError = KvError(
        .busy, "too many unread responses for this client", retryAfterMilliseconds: 20)
    static let dropped: KvError = KvError(
        .unavailable, "the request was cancelled or its deadline passed; it was not executed")
    static let unexpectedResult: KvError = KvError(.internal, "the request produced an unexpected result type")

    static func throttled(_ shard: ShardID) -> KvError {
        KvError(
            .busy, "shard \(shard) is migrating and is written faster than it is copied; retry later",
            retryAfterMilliseconds: 10)
    }
}

/// Translates the replica's refusals for clients.
extension LocalGroup {
    func error(_ fate: MoveFate, of shard: ShardID) -> KvError {
        let config = newestConfig.withLock { $0 }
        return switch fate {
        case .moved(let owner):
            KvError(.wrongGroup, "group \(owner.gid) serves shard \(shard)", config: config, owner: owner)
        case .stays: KvError(.busy, "shard \(shard) stays here", config: config, retryAfterMilliseconds: 1)
        case .open: KvError(.busy, "shard \(shard) is being moved", config: config, retryAfterMilliseconds: 10)
        }
    }

    func error(_ refusal: KeyRefusal) -> KvError {
        switch refusal {
        case .wrongGroup(let shard):
            KvError(
                .wrongGroup, node.obstacle?.sentence ?? "group \(node.options.gid) doesn't serve shard \(shard)",
                config: newestConfig.withLock { $0 }, retryAfterMilliseconds: 20, owner: source.owner(of: shard))
        case .frozen(let shard): error(.open, of: shard.shard)
        case .sessionExpired(let logTime):
            KvError(.sessionExpired, "the session has expired by the group's clock; open a new one", logTime: logTime)
        case .sessionTooLong(let logTime):
            KvError(
                .sessionExpired,
                """
                a session must expire within \(SessionLimits.lifetimeMax / 3_600_000) hours by the group's clock; \
                open a shorter one
                """, logTime: logTime)
        case .busy(let why): KvError(.busy, why, retryAfterMilliseconds: 50)
        case .invalid(let why): KvError(.invalidArgument, why)
        }
    }

    /// What is damaged here may be whole at another replica, which is to lead then.
    func unreadable(_ error: EngineError) -> KvError {
        node.host?.noteDamage(error)
        guard case .corruption = error, let voters = node.host?.status.membership.voters.count, voters > 1 else {
            return KvError(.internal, error.description)
        }
        return KvError(.unavailable, "\(error); retry on another replica", retryAfterMilliseconds: 50)
    }

}
