internal import Engines
internal import FlotillaPipeline
internal import FlotillaSharding
internal import FlotillaTLS
internal import FlotillaTransfer
internal import Keyspace
internal import RaftHost
internal import RaftLog
internal import Synchronization

extension Node {
    /// What this node says of itself, without shards, which take looking at.
    var status: NodeStatus {
        let replica = host?.status
        let role: NodeStatus.Role =
            switch replica?.role {
            case .leader: .leader
            case .candidate, .preCandidate: .candidate
            case .follower:
                replica?.membership[id].map { $0.standing == .voter && $0.incarnation == incarnation } ?? false
                    ? .follower : .learner
            case nil: .unknown
            }
        var status = NodeStatus(
            gid: options.gid, id: options.id, address: options.address, role: role, term: replica?.term ?? 0,
            commitIndex: replica?.commit ?? 0, lastApplied: replica?.applied ?? 0,
            firstIndex: replica?.firstIndex ?? 0, lastIndex: replica?.last.index ?? 0,
            leaderID: replica?.leader?.rawValue)
        status.engine = engine.name.rawValue
        status.version = ServerVersion.current
        status.clusterID = clusterID
        status.obstacle = obstacle
        status.versions = versions
        status.alarms = alarms.all
        status.certificateWarning = options.tls?.certificates.warning
        status.consistency = integrity.counts
        if let statistics = try? engine.statistics() {
            status.storageBytes = statistics.storageBytes
            status.reusableBytes = statistics.reusableBytes
        }
        if let space = directory.fileSystem {
            status.storageCapacity = space.capacityBytes
            status.storageFree = space.freeBytes
            status.filesystem = space.name
        }
        (status.headroomBytes, status.isCompacting) = (engine.capabilities.headroomBytes, compaction.isRunning)
        status.isShortOfSpace =
            space.isShort || transferSpace.lacksSpaceToCatchUp(needsShard: self.host?.status.waitsFor != nil)
        status.refusesWrites = role == .leader && space.account.withLedger { $0.refusesWrites }
        status.httpAddress = httpAddress
        status.respAddress = respAddress
        metrics.complete(&status, pending: host?.pendingProposals ?? 0)
        status.rebuild = throttle.rebuildProgress
        status.transferredBytes = throttle.transferredBytes.load(ordering: .relaxed)
        status.peers = probe.report
        status.isControllerUnreachable = controllerContact.isLost
        status.balancesLeaders = options.balancesLeaders && !compaction.isRunning
        guard let replica else { return status }
        status.leaderAddress = leaderAddress
        // What a clock that is set by the network moves by is no news.
        if replica.clockAhead.magnitude > ReplicaHost<Machine>.clockToleranceMax {
            status.clockAhead = replica.clockAhead
        }
        status.snapshotsInstalled = replica.snapshotsInstalled
        status.snapshotsSent = replica.snapshotsSent
        status.members = Self.members(replica)
        status.forkPoints = replica.forkPoints.map(ForkPoint.init)
        return status
    }

    /// Why this node could not start with its current files. It reads them, so it blocks.
    func restartProblem() -> String? {
        do throws(EngineError) {
            guard try NodeDirectory.identity(at: options.directory) != nil else {
                return "\(options.directory)/FLOTILLA is missing; restore the file, or replace the node"
            }
        } catch { return error.description }
        return options.restartProblem?()
    }
}
