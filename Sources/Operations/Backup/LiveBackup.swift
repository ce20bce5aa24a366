package import Client
import Engines
package import FlotillaBackup
package import FlotillaInspect
import FlotillaPlacement
import FlotillaSharding
internal import FlotillaSystem
import FlotillaTransfer
internal import Keyspace

/// Backs up a running cluster.
///
/// No shard may be in the backup twice or not at all, so migrations are held until every group is copied. The controller
/// releases only a hold that never expired, and the archive is sealed after that.
package struct LiveBackup: Sendable {
    /// Nodes that may be lost while they are read, one after another.
    private static let attemptsMax = 3
    private static let pollPause: Duration = .milliseconds(200)

    /// An earlier backup, whose unchanged families are reused.
    package var since: String?
    /// How long moves that are under way may take to end.
    package var moveWait: Duration = .zero
    /// The hold on migrations expires this long after its last renewal.
    package var holdTime: Duration = .seconds(60)
    private let controllers: [String]
    private let security: ClientSecurity
    private let rate: TransferRate

    package init(controllers: [String], security: ClientSecurity, rate: TransferRate) {
        (self.controllers, self.security, self.rate) = (controllers, security, rate)
    }

    /// - Parameters:
    ///   - out: a path or an S3 URL.
    ///   - madeBy: the program and its version.
    package func write(to out: String, madeBy: String) async throws -> SaveLive.Outcome {
        let upload = LocalArchive.isRemote(out) ? try S3Upload(to: BackupLocation(out)) : nil
        defer { upload?.removeLocalFiles() }
        try UnfinishedOutput.checkIsFree(upload?.directory ?? out)
        let client = ControllerClient(endpoints: controllers, security: security)
        let clusterID = try await client.query().map.clusterID
        let clusterId = BytesText.hex(clusterID)
        let earlier = try since.map { (path) throws(EngineError) in try EarlierArchive(path, clusterId: clusterId) }
        let hold = try await HeldMoves(client, lasts: holdTime)
        var save: SaveLive?
        do {
            try await settle(client, hold)
            let started = try SaveLive(
                .backup, out: upload?.directory ?? out, clusterId: clusterId, rate: rate, since: earlier,
                upload: upload, usesTLS: security.usesTLS, madeBy: madeBy)
            save = started
            try await started.completeBackup(inconsistency: copy(to: started, clusterID, hold))
            try await hold.release()
            try await started.finish()
            return started.outcome
        } catch {
            // Migrations continue at once, and not only when the hold expires.
            await uncancelled { try? await hold.release() }
            await upload?.abandon()
            save?.discard()
            throw error
        }
    }

    /// Waits until what is under way has ended. Nothing new starts under the hold.
    private func settle(_ client: ControllerClient, _ hold: HeldMoves) async throws {
        let end = ContinuousClock.now + moveWait
        var announced = 0
        while true {
            try hold.check()
            let config = try await client.query()
            let left = config.map.moves.count
            if left == 0 { return }
            guard ContinuousClock.now < end else {
                throw ClientError(
                    .unavailable,
                    """
                    \(left) shards are still migrating after \(moveWait.components.seconds) s, and no backup was \
                    made; check `flotilla controller query`, or raise --move-timeout
                    """)
            }
            if left != announced {
                announced = left
                note("waiting for migrations to finish; in progress: \(left)")
            }
            try await Task.sleep(for: Self.pollPause)
        }
    }

    /// Returns the reason if the groups do not show one instant.
    private func copy(to save: SaveLive, _ clusterID: [UInt8], _ hold: HeldMoves) async throws -> String? {
        try await copyFromLeader(.controller, controllers, to: save, clusterID, hold)
        guard let map = save.map else {
            throw EngineError.mismatch("the controller has no shard map yet; retry after the cluster has started")
        }
        let groups = map.groups.mapValues(\.addresses)
        var inconsistency: String?
        if groups.count > 1 {
            inconsistency = try await copyCut(of: groups, to: save, clusterID, hold)
            if inconsistency == nil { return nil }
        }
        try await forEach(of: groups.keys) { try await copyFromLeader($0, groups[$0] ?? [], to: save, clusterID, hold) }
        return inconsistency
    }

    /// Returns the reason if it has given up. Then the archive has no shard group.
    private func copyCut(of groups: [GroupID: [String]], to save: SaveLive, _ clusterID: [UInt8], _ hold: HeldMoves)
        async throws -> String?
    {
        var reason: String?
        for attempt in 1...Self.attemptsMax {
            try hold.check()
            let calls = CutCalls(
                groups: groups.mapValues { ($0, makeClient(attempt: attempt)) }, clusterID: clusterID)
            do {
                let cut = try await BackupCut.take(of: groups.keys.sorted(), calls)
                try await forEach(of: cut.points.keys) { gid in
                    guard let point = cut.points[gid], let client = calls.groups[gid]?.client else { return }
                    try await LostCopy.catching {
                        let copy = try await client.open(
                            checkpoint: point.index, of: gid, clusterID: clusterID, at: point.address)
                        try await save.add(copy, from: client)
                    }
                }
                return nil
            } catch let failure as BackupCut.Failure {
                try Task.checkCancellation()
                return "group \(failure.gid): \((failure.cause as? ClientError)?.message ?? "\(failure.cause)")"
            } catch let lost as LostCopy {
                try Task.checkCancellation()
                reason = "\(lost.cause)"
                note("\(lost.cause); restarting the export of all groups")
                for gid in groups.keys { try await save.discard(gid) }
            }
        }
        return reason
    }

    /// Copies one group. After the loss of its leader, it starts again with the next one.
    private func copyFromLeader(
        _ gid: GroupID, _ addresses: [String], to save: SaveLive, _ clusterID: [UInt8], _ hold: HeldMoves
    ) async throws {
        for attempt in 1... {
            try hold.check()
            let client = makeClient(attempt: attempt)
            let copy = try await client.openFromLeader(addresses, gid: gid, clusterID: clusterID)
            do { return try await LostCopy.catching { try await save.add(copy, from: client) } } catch let lost
                as LostCopy
            {
                guard attempt < Self.attemptsMax, !Task.isCancelled else { throw lost.cause }
                note(
                    "\(lost.cause); restarting the export of \(gid == .controller ? "the controller" : "group \(gid)")")
                try await save.discard(gid)
            }
        }
    }

    /// A retry waits for the confirmation first, so that a refusal leads to the next leader.
    private func makeClient(attempt: Int) -> ExportClient {
        ExportClient(security: security, streams: attempt == 1 && since == nil && rate.bytesPerSecond == nil)
    }

    /// Runs concurrently, because an open snapshot makes the files of LMDB and SQLite grow.
    private func forEach(of groups: some Sequence<GroupID>, _ body: @escaping @Sendable (GroupID) async throws -> Void)
        async throws
    {
        try await withThrowingTaskGroup { tasks in
            for gid in groups { tasks.addTask { try await body(gid) } }
            for try await _ in tasks {}
        }
    }
}

/// An export that has ended early. Another one may succeed.
private struct LostCopy: Error {
    let cause: any Error

    static func catching(_ body: () async throws -> Void) async throws {
        do { try await body() } catch  where error is ClientError || error is ExportLost {
            throw LostCopy(cause: error)
        }
    }
}

/// Each group has its own connection, which its export then uses.
private struct CutCalls: CutPeers {
    let groups: [GroupID: (addresses: [String], client: ExportClient)]
    let clusterID: [UInt8]

    private func group(_ gid: GroupID) throws -> (addresses: [String], client: ExportClient) {
        guard let group = groups[gid] else { throw ClientError(.internal, "the shard map has no group \(gid)") }
        return group
    }

    func leader(of gid: GroupID) async throws -> String {
        try await group(gid).client.findCutLeader(among: group(gid).addresses, gid: gid, clusterID: clusterID)
    }

    func pin(_ gid: GroupID, at address: String) async throws -> UInt64 {
        try await group(gid).client.pinCut(of: gid, clusterID: clusterID, at: address)
    }

    func confirm(_ index: UInt64, of gid: GroupID, at address: String) async throws {
        try await group(gid).client.confirmCut(index, of: gid, clusterID: clusterID, at: address)
    }

    func sleep(_ milliseconds: UInt64) async throws { try await Task.sleep(for: .milliseconds(milliseconds)) }
}
