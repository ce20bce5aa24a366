package import Engines
package import FlotillaSharding
package import Keyspace
package import Logging
package import RaftHost
package import RaftLog

/// The process in which this module runs. The server and the simulator implement it.
package protocol TransferNode: AnyObject, Sendable {
    var id: ReplicaID { get }
    var incarnation: Incarnation { get }
    var address: String { get }
    var locality: Locality { get }
    /// This node's cluster and group.
    var party: Party { get }
    var settings: TransferSettings { get }
    var log: Logger { get }

    var runtime: any Runtime { get }
    var files: any TransferFiles { get }
    var peers: any TransferPeers { get }
    var witnesses: any ConsistencyPeers { get }

    var engine: any StorageEngine { get }
    var families: FamilyTable { get }
    var layout: GroupLayout { get }
    /// `nil` while the node starts.
    var replica: (any RaftReplica)? { get }

    var exports: ExportStore { get }
    var throttle: NodeThrottle { get }
    var transferSpace: TransferSpace { get }
    var integrity: ReplicaIntegrity { get }

    func activeVersion() throws(EngineError) -> ClusterVersion
    var preparedVersion: ClusterVersion { get }
    func prepare(for version: ClusterVersion) async throws

    func address(of member: Member) -> String
    /// The origin of a peer's latest message, which may be newer than the membership.
    func lastAddress(of peer: ReplicaID) -> String?
    /// Empty without a leader.
    var leaderAddress: String { get }
    /// Returns `nil` if the member does not respond.
    func condition(of member: Member) async -> (any MemberCondition)?
    func hasStorageProblem(_ member: Member) async -> Bool

    func unavailable() -> KvError
    /// A linearizable read on the leader.
    func read<Value: Sendable>(isUrgent: Bool, _ body: @escaping @Sendable (any ReadSnapshot) throws -> Value)
        async throws -> Value

    /// See `NodeCore.beginReceiving`.
    func beginReceiving(_ term: Term) -> UInt64?
    func isReceiving(_ turn: UInt64) -> Bool
    func endReceiving(_ turn: UInt64)

    /// Saves a scope's readable rows outside the engine, and returns the file's path. It blocks.
    func setAside(_ scope: CheckScope, foundAt index: LogIndex) throws -> String
}

/// A node of a shard group.
package protocol ShardNode: TransferNode {
    func propose(_ command: GroupCommand) async throws -> GroupReply
    /// The redirect of a replaced owner.
    func fencing(of shard: ShardID) -> KvError?
    /// Reports whether the shard map has this group's identity.
    func noteIsKnown(_ isKnown: Bool)
    /// `body` runs after each change of the replica's role, term, leader, membership or pause. It must not block.
    func onChange(_ body: @escaping @Sendable () -> Void)
    /// Returns `nil` if no replica of that group responds within a second.
    func condition(at address: String, of gid: GroupID) async -> (any MemberCondition)?
}

extension TransferNode {
    /// The other members.
    package var fellows: [Member] { replica?.status.membership.members.filter { $0.id != id } ?? [] }

    private var groupName: String { "\(layout.gid == .controller ? "controller" : "group") \(layout.gid)" }

    func runningReplica() throws(KvError) -> any RaftReplica {
        guard let replica else { throw unavailable() }
        return replica
    }

    package func notLeader() -> KvError {
        let leader = leaderAddress
        if leader.isEmpty { return KvError(.noLeader, "\(groupName) has no leader", retryAfterMilliseconds: 50) }
        return KvError(.notLeader, "node \(id) is not the leader", leader: leader)
    }

    /// Refuses a request for another cluster or group. Addresses are reused, and shard maps may be old.
    package func check(_ addressee: Party) throws(KvError) {
        let own = party
        guard addressee.clusterID == own.clusterID, !own.clusterID.isEmpty, addressee.gid == own.gid else {
            throw KvError(
                .failedPrecondition,
                "\(address) is a node of \(groupName), but the request is for another cluster or group")
        }
        guard addressee.identity.isEmpty || own.identity.isEmpty || addressee.identity == own.identity else {
            throw KvError(
                .failedPrecondition,
                "\(groupName) was re-bootstrapped after the caller's shard map was made; its data is lost")
        }
    }

    package func check(_ addressee: Incarnation?) throws(KvError) {
        guard addressee != incarnation else { return }
        throw KvError(.failedPrecondition, "the node has a different incarnation; its disk was lost")
    }

    /// Reports unreadable rows to the replica, which then gives up leadership.
    package func noticingDamage<Value>(_ body: () throws -> Value) rethrows -> Value {
        do { return try body() } catch {
            if let error = error as? EngineError { replica?.noteDamage(error) }
            throw error
        }
    }

    /// Reads the local state, which may be stale.
    func view<Value: Sendable>(
        at priority: MovePriority? = nil, _ body: @escaping @Sendable (GroupReader) throws -> Value
    ) async throws -> Value {
        try await runtime.offload(at: priority) { [self] in
            let snapshot = try engine.snapshot()
            defer { snapshot.close() }
            return try noticingDamage { try body(GroupReader(layout, in: snapshot)) }
        }
    }

    /// Returns false after the timeout, or if the task is cancelled.
    package func waitForReplica(upTo timeout: Milliseconds, until condition: (ReplicaStatus) -> Bool) async -> Bool {
        let start = runtime.now
        while let status = replica?.status {
            if condition(status) { return true }
            let waited = runtime.now - start
            let pause = min(Duration.microseconds(100) + .milliseconds(waited) / 8, .milliseconds(20))
            guard waited < timeout, (try? await runtime.sleep(for: pause)) != nil else { break }
        }
        return false
    }

    func waitUntilApplied(_ index: LogIndex, upTo timeout: Milliseconds) async throws {
        let isApplied = await waitForReplica(upTo: timeout) { status in
            if status.applied < index { replica?.expedite() }
            return status.applied >= index
        }
        guard isApplied else { throw KvError(.unavailable, "node \(id) has not applied log index \(index)") }
    }

    /// A voter that would keep leadership. Returns `nil` if there is none, or if this node does not lead.
    package func fitSuccessor(needsSpace: Bool) async -> ReplicaID? {
        guard let status = replica?.status, status.role == .leader else { return nil }
        let candidates = RoomSuccessor.candidates(
            for: id, in: status.membership, live: status.live, matches: status.matches)
        let successor = await RoomSuccessor.first(among: candidates) { member in
            guard let found = await condition(of: member), found.id == member.id else { return false }
            return !found.declinesLeadership && found.blockedAt == 0 && !(needsSpace && found.isShortOfSpace)
        }
        return successor?.id
    }
}
