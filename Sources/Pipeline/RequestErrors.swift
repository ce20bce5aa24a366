internal import Engines
internal import FlotillaSharding
package import Keyspace
internal import RaftLog

extension KvError {
    package static let anotherCluster: KvError = KvError(
        .unavailable, "this node belongs to another cluster; check the endpoints")
    static let gatewayHasNoKeys: KvError = KvError(.wrongGroup, "a gateway stores no keys; use the shard's group")
    static let controllerHasNoKeys: KvError = KvError(
        .unavailable, "a controller node stores no keys; use a group node, or set `forward` in the request")
    static let diskFull: KvError = KvError(
        .noSpace, "a replica's disk is nearly full, and this write does not fit; delete keys or free disk space")
    static let deleteTooLarge: KvError = KvError(
        .noSpace, "a replica's disk is nearly full, and this delete does not fit; delete at most 60 keys per request")
    static let diskBusy: KvError = KvError(
        .busy, "disk space is low, and other writes are in flight; retry later", retryAfterMilliseconds: 20)
    static let notForwardable: KvError = KvError(
        .failedPrecondition, "this request cannot be forwarded; send it to the leader")
    package static let overloaded: KvError = KvError(
        .busy, "too many pending requests; retry later", retryAfterMilliseconds: 10)
    package static let unreadResponses: KvError = KvError(
        .busy, "too many unread responses for this client", retryAfterMilliseconds: 20)
    package static let dropped: KvError = KvError(
        .unavailable, "the request was cancelled or its deadline passed; it was not executed")
    package static let paused: KvError = KvError(
        .unavailable, "the server was paused, and has not executed this request because it may be outdated; retry it")
    package static let stopping: KvError = KvError(.unavailable, "the node is stopping; retry on another node")
    static let unconfirmedScript: KvError = KvError(
        .outcomeUnknown, "no quorum confirmed the script's result; see `flotilla group check`")
    package static let unknownOperation: KvError = KvError(.invalidArgument, "the request names no operation")
    package static let unexpectedResult: KvError = KvError(.internal, "the request produced an unexpected result type")

    static func throttled(_ shard: ShardID) -> KvError {
        KvError(
            .busy, "shard \(shard) is migrating and is written faster than it is copied; retry later",
            retryAfterMilliseconds: 10)
    }
}

/// Translates the replica's refusals for clients.
extension RequestPipeline {
    func error(_ fate: MoveFate, of shard: ShardID) -> KvError {
        let config = routes.number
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
                .wrongGroup,
                group?.departure(of: shard).reason
                    ?? "group \(group?.layout.gid ?? .none) doesn't serve shard \(shard)",
                config: routes.number, retryAfterMilliseconds: 20, owner: group?.departure(of: shard).owner)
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
        case .noSpace(let size): error(lacking: size)
        case .invalid(let why): KvError(.invalidArgument, why)
        case .unreadable(let damage): error(reading: damage)
        }
    }

    private func error(reading damage: EngineError) -> KvError {
        // The replica logs the damage, and starts a consistency check.
        _ = group?.unreadable(damage)
        // With this code, clients do not retry, and gateways resend the other commands of a merged batch.
        return KvError(
            .invalidArgument,
            "\(damage); the group has no other replica, so overwrite the key with a plain put, or restore a backup")
    }
}
