internal import FlotillaSharding
package import Keyspace
package import RaftLog

/// The requests of a `BackupCut` to the leaders of shard groups. Each has a timeout.
package protocol CutPeers: Sendable {
    /// Returns the leader's address. It also opens the connection, so that writes do not wait for a handshake.
    func leader(of gid: GroupID) async throws -> String
    /// Calls `ReplicaWitness.pinCut`.
    func pin(_ gid: GroupID, at address: String) async throws -> LogIndex
    /// Calls `ReplicaWitness.confirmCut`.
    func confirm(_ index: LogIndex, of gid: GroupID, at address: String) async throws
    func sleep(_ milliseconds: Milliseconds) async throws
}

/// One checkpoint of each group, such that all groups had the keys of their checkpoints at one instant.
///
///     all leaders:  hold writes, commit a checkpoint ─┐
///                                                     ├─ the instant
///     all leaders:  confirm that no write followed  <─┘
///
/// The second round is the proof, so the hold may fail or expire. No clock is involved.
package struct BackupCut: Sendable {
    package struct Point: Sendable {
        package let address: String
        package let index: LogIndex
    }

    /// The cause of the last failed attempt.
    package struct Failure: Error {
        package let gid: GroupID
        package let cause: any Error
    }

    private static let attemptsMax: Int = 5

    /// The checkpoints expire within seconds, so their exports must be opened at once.
    package let points: [GroupID: Point]

    /// Throws `Failure` if no attempt succeeds.
    package static func take(of groups: [GroupID], _ peers: some CutPeers) async throws -> BackupCut {
        for _ in 1..<attemptsMax {
            let leaders = try await findLeaders(of: groups, peers)
            if let cut = try? await attempt(leaders, peers) { return cut }
            try await peers.sleep(ProposalHold.periodMax)
        }
        return try await attempt(findLeaders(of: groups, peers), peers)
    }

    private static func findLeaders(of groups: [GroupID], _ peers: some CutPeers) async throws(Failure) -> [GroupID:
        String]
    {
        let (leaders, failure) = await round(groups) { try await peers.leader(of: $0) }
        if let failure { throw failure }
        return leaders
    }

    private static func attempt(_ leaders: [GroupID: String], _ peers: some CutPeers) async throws(Failure) -> BackupCut
    {
        let (points, pinFailure) = await round(leaders.keys.sorted()) { gid in
            let address = leaders[gid] ?? ""
            return Point(address: address, index: try await peers.pin(gid, at: address))
        }
        // It also runs after a failure, to end the holds.
        let (_, failure) = await round(points.keys.sorted()) { gid in
            if let point = points[gid] { try await peers.confirm(point.index, of: gid, at: point.address) }
        }
        if let failure = pinFailure ?? failure { throw failure }
        return BackupCut(points: points)
    }

    /// Sends one request to each group at once, and waits for all responses.
    private static func round<Value: Sendable>(
        _ groups: [GroupID], _ request: @escaping @Sendable (GroupID) async throws -> Value
    ) async -> (values: [GroupID: Value], failure: Failure?) {
        let results = await groups.concurrentMap { gid -> Result<(GroupID, Value), Failure> in
            do { return .success((gid, try await request(gid))) } catch {
                return .failure(Failure(gid: gid, cause: error))
            }
        }
        var (values, failure) = ([GroupID: Value](), Failure?.none)
        for result in results {
            switch result {
            case .success(let (gid, value)): values[gid] = value
            case .failure(let error): failure = failure ?? error
            }
        }
        return (values, failure)
    }
}

/// A leader's part of a `BackupCut`.
extension ReplicaWitness {
    /// Holds client writes, and returns the index of a new checkpoint.
    package func pinCut() async throws -> LogIndex {
        try VersionGate.checkFeature(.quorumConfirmation, active: node.activeVersion())
        node.replica?.holdProposals(for: ProposalHold.durationMax)
        return try await proposeCheckpoint(0, repairing: nil)
    }

    /// Throws unless this replica still leads, and no write has committed after the checkpoint. It ends the hold.
    package func confirmCut(at index: LogIndex) async throws {
        defer { node.replica?.releaseProposals() }
        let isUnchanged = try await node.read(isUrgent: true) { [layout = node.layout] in
            try GroupReader(layout, in: $0).isUnchanged(since: index)
        }
        guard isUnchanged else {
            throw KvError(.unavailable, "writes resumed before every group had committed its checkpoint")
        }
    }
}
