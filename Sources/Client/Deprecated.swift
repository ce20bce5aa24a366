// Source compatibility with release cada8d8. Tests/Compatibility has programs that use these declarations.

internal import FlotillaClientCore
public import Keyspace
public import Wire

#if canImport(FoundationEssentials)
    public import FoundationEssentials
#else
    public import Foundation
#endif

// MARK: - Calls that took integers and returned protobuf messages

@available(*, deprecated, message: "Use the overload that returns HeldMap.")
extension ControllerClient {
    @_disfavoredOverload
    public func join(_ groups: [UInt64: [String]]) async throws(ClientError) -> Flotilla_V1_Config {
        try await join(Dictionary(uniqueKeysWithValues: groups.map { (GroupID($0.key), $0.value) }), force: false).wire
    }

    @_disfavoredOverload
    public func leave(_ gids: [UInt64]) async throws(ClientError) -> Flotilla_V1_Config {
        try await leave(gids.map { GroupID($0) }).wire
    }

    @_disfavoredOverload
    public func move(shard: UInt32, to gid: UInt64) async throws(ClientError) -> Flotilla_V1_Config {
        try await move(shard: ShardID(shard), to: GroupID(gid)).wire
    }

    @_disfavoredOverload
    public func hold(_ id: [UInt8], holder: String, lasts: Duration) async throws(ClientError) -> Flotilla_V1_Config {
        try await hold(id, holder: holder, lasts: lasts).wire
    }

    @_disfavoredOverload
    public func prolong(_ id: [UInt8], lasts: Duration, patience: Duration? = nil) async throws(ClientError)
        -> Flotilla_V1_Config
    {
        try await prolong(id, lasts: lasts, patience: patience).wire
    }

    @_disfavoredOverload
    public func release(_ id: [UInt8]) async throws(ClientError) -> Flotilla_V1_Config {
        try await release(id).wire
    }

    @_disfavoredOverload
    public func query(_ number: UInt64? = nil, patience: Duration? = nil) async throws(ClientError)
        -> Flotilla_V1_Config
    {
        try await query(number, patience: patience).wire
    }
}

@available(*, deprecated, message: "Use the overload that returns NodeStatus or GroupMembers.")
extension StatusClient {
    @_disfavoredOverload
    public func node(_ address: String, exact: Bool = false, exactShards: [UInt32] = []) async throws(ClientError)
        -> Flotilla_V1_NodeStatus
    {
        try await node(address, exact: exact, exactShards: exactShards.map { ShardID($0) }).wire
    }

    @_disfavoredOverload
    public func members(_ address: String) async throws(ClientError) -> Flotilla_V1_MembersResponse {
        try await members(address).wire
    }

    @_disfavoredOverload
    public func change(_ request: Flotilla_V1_ChangeMembersRequest, at address: String) async throws(ClientError)
        -> Flotilla_V1_MembersResponse
    {
        guard let requested = MemberChange(request) else {
            throw ClientError(.invalidArgument, "the request contains no membership change")
        }
        return try await change(requested, of: request.gid == 0 ? nil : GroupID(request.gid), at: address).wire
    }
}

@available(*, deprecated, message: "Pass a GroupID.")
extension ExportClient {
    @_disfavoredOverload
    public func open(at address: String, gid: UInt64, clusterID: [UInt8]) async throws(ClientError) -> GroupCopy {
        try await open(at: address, gid: GroupID(gid), clusterID: clusterID)
    }

    @_disfavoredOverload
    public func openFromLeader(
        _ addresses: [String], gid: UInt64, clusterID: [UInt8], patience: Duration = .seconds(30)
    ) async throws(ClientError) -> GroupCopy {
        try await openFromLeader(addresses, gid: GroupID(gid), clusterID: clusterID, patience: patience)
    }
}

// MARK: - Protobuf field names

// Without a type annotation, `let config = try await client.query()` resolves to the current result type.

extension HeldMap {
    @available(*, deprecated, message: "Use map.number.")
    public var number: UInt64 { map.number }

    @available(*, deprecated, message: "Use map.shardCount.")
    public var shardCount: UInt32 { UInt32(map.shardCount) }

    @available(*, deprecated, message: "Use map.groups.")
    public var groups: [Flotilla_V1_GroupAddresses] { wire.groups }

    @available(*, deprecated, message: "Use map.shards.")
    public var shards: [UInt64] { wire.shards }

    @available(*, deprecated, message: "Use map.shards.")
    public var epochs: [UInt64] { wire.epochs }

    @available(*, deprecated, message: "Use map.moves.")
    public var moves: [Flotilla_V1_MoveRow] { wire.moves }

    @available(*, deprecated, message: "Use map.clusterID.")
    public var clusterID: Data { Data(map.clusterID) }

    @available(*, deprecated, message: "Use hold.")
    public var hasHold: Bool { hold != nil }

    @available(*, deprecated, message: "Use hold.")
    public mutating func clearHold() { hold = nil }
}

extension NodeStatus {
    @available(*, deprecated, message: "Use leaderID.")
    public var hasLeaderID: Bool { leaderID != nil }

    @available(*, deprecated, message: "Use leaderID.")
    public mutating func clearLeaderID() { leaderID = nil }

    @available(*, deprecated, message: "Use obstacle.")
    public var condition: String { wire.condition }

    @available(*, deprecated, message: "Use operations, peers and fsync.")
    public var metrics: Flotilla_V1_NodeMetrics { wire.metrics }

    @available(*, deprecated, message: "Use operations, peers and fsync.")
    public var hasMetrics: Bool { wire.hasMetrics }

    @available(*, deprecated, message: "Use filesystem.")
    public var fileSystem: String { filesystem }

    @available(*, deprecated, message: "Use isShortOfSpace.")
    public var shortOfSpace: Bool { isShortOfSpace }

    @available(*, deprecated, message: "Use startedAt.")
    public var startedMs: UInt64 { startedAt }
}

extension NodeStatus.Member {
    @available(*, deprecated, message: "Use isVoter.")
    public var voter: Bool { isVoter }
}

extension GroupMembers {
    @available(*, deprecated, message: "Use leaderID.")
    public var hasLeaderID: Bool { leaderID != nil }

    @available(*, deprecated, message: "Use leaderID.")
    public mutating func clearLeaderID() { leaderID = nil }
}

extension ShardStatus {
    @available(*, deprecated, message: "Use exact.")
    public var userHash: String { exact?.userHash ?? "" }

    @available(*, deprecated, message: "Use exact.")
    public var sessionHash: String { exact?.sessionHash ?? "" }

    @available(*, deprecated, message: "Use exact.")
    public var appliedIndex: UInt64 { exact?.appliedIndex ?? 0 }
}

// MARK: - Routing

/// Maps keys to shards, groups and nodes.
@available(*, deprecated, message: "FlotillaClient routes requests itself. Use ShardMap to look up a shard.")
public struct RoutingTable: Sendable {
    private var table: FlotillaClientCore.RoutingTable = FlotillaClientCore.RoutingTable()

    public init() {}

    public var number: UInt64 { table.number }
    public var shardCount: Int { table.map?.shardCount ?? 0 }
    public var isEmpty: Bool { table.isEmpty }

    public mutating func adopt(_ config: HeldMap) { table.adopt(config.map) }

    @_disfavoredOverload
    public mutating func adopt(_ config: Flotilla_V1_Config) { adopt(HeldMap(config)) }

    public func shard(of key: [UInt8]) -> Int { table.shard(of: key)?.index ?? 0 }

    public func group(of shard: Int) -> UInt64? { table.group(of: ShardID(clamping: shard))?.rawValue }

    public mutating func node(of gid: UInt64) -> String? { table.node(of: GroupID(gid)) }

    public mutating func leads(_ address: String, in gid: UInt64) { table.leads(address, in: GroupID(gid)) }

    public mutating func doesNotLead(_ address: String, in gid: UInt64, hint: String) {
        table.doesNotLead(address, in: GroupID(gid), hint: hint)
    }
}
