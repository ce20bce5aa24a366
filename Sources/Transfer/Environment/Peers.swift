package import Engines
package import FlotillaSharding
package import Keyspace
package import RaftLog

/// Requests to other nodes for migrations and snapshots. Each fails within seconds if its node stops responding.
package protocol TransferPeers: Sendable {
    func isAlive(_ address: String) async -> Bool
    func leader(of gid: GroupID, at addresses: [String]) async -> String?
    func exportConnection(to address: String, of party: Party) throws -> any ExportConnection
    /// Makes the member fetch a snapshot from `address`. Returns the reason of a refusal.
    func offerSnapshot(to member: Member, of gid: GroupID, clusterID: [UInt8], term: Term, from address: String)
        async throws -> String?

    // Requests to the source's leader update `source.leader`.
    func prepare(
        _ shard: ShardEpoch, for target: GroupID, at version: ClusterVersion, _ pace: CopyPace,
        _ source: inout SourceGroup
    ) async throws -> PreparedShard
    /// Returns true if the member has activated the shard already.
    func stage(_ order: StageOrder, at member: Member, of gid: GroupID, clusterID: [UInt8]) async throws -> Bool
    func changes(of shard: ShardEpoch, after index: LogIndex, row: [UInt8], from party: Party, at address: String)
        async throws -> (page: ShardChanges, checksum: ContentHash)
    func freeze(
        _ shard: ShardEpoch, for target: GroupID, at version: ClusterVersion, after index: LogIndex?,
        _ source: inout SourceGroup
    ) async throws -> FrozenShard
    func handOver(_ shard: ShardEpoch, to target: GroupID, leader: String, _ source: SourceGroup) async throws
    func collect(_ shard: ShardEpoch, _ decision: ShardDecision, _ source: inout SourceGroup) async throws
}

/// One transfer's own connection, so that heartbeats never wait behind its data.
package protocol ExportConnection: Sendable {
    func open(_ subject: ExportSubject, _ terms: ExportTerms) async throws -> ExportOffer
    /// Passes the batch's pieces in order. `receive` must not block, and is not called after the return.
    func read(
        _ export: UInt64, _ batch: BatchID, offset: UInt64,
        _ receive: @escaping @Sendable (UnsafeRawBufferPointer) throws -> Void
    ) async throws
    func finish(_ export: UInt64) async throws -> ExportOffer
    /// If the request is lost, the export expires.
    func close(_ export: UInt64) async
}

/// Requests to the `ReplicaWitness` of another member.
package protocol ConsistencyPeers: Sendable {
    func checkpoint(_ id: UInt64, repairing: ReplicaID?, of party: Party, at leader: String) async throws -> LogIndex
    func digest(_ wanted: DigestRequest, of party: Party, at member: Member) async throws -> ReplicaDigest
    func quarantine(_ scope: CheckScope, _ mark: ReplicaMarks.Quarantine, of party: Party, at member: Member)
        async throws
    func holdLog(of party: Party, at address: String) async
}

/// A shard group's requests to the controller.
package protocol ControllerPeer: Sendable {
    /// A verified shard map. It waits a few seconds for one above `number`.
    func map(newerThan number: UInt64?) async throws -> ShardMap
    func report(_ shard: ShardEpoch, _ event: ControllerCommand.MoveEvent) async throws
    func report(gid: GroupID, _ addresses: [String], membershipIndex: UInt64, identity: [UInt8]) async throws
    /// Copies the controller state that the group needs before it logs the command.
    func synchronize(before command: GroupCommand) async throws
}

/// A member's report on itself.
package protocol MemberCondition: Sendable {
    var id: ReplicaID { get }
    var locality: Locality { get }
    var formats: [String] { get }
    var newestVersion: ClusterVersion { get }
    /// The entry at which apply is paused, or 0.
    var blockedAt: LogIndex { get }
    var isShortOfSpace: Bool { get }
    var declinesLeadership: Bool { get }
}
