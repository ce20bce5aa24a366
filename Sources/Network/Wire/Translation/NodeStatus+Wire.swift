internal import FlotillaTelemetry
public import Keyspace

#if canImport(FoundationEssentials)
    import FoundationEssentials
#else
    import Foundation
#endif

extension NodeStatus {
    public init(_ wire: Flotilla_V1_NodeStatus) {
        let role: Role =
            switch wire.role {
            case .leader: .leader
            case .follower: .follower
            case .candidate: .candidate
            case .learner: .learner
            case .unspecified, .UNRECOGNIZED: .unknown
            }
        self.init(
            gid: GroupID(wire.gid), id: wire.id, address: wire.address, role: role, term: wire.term,
            commitIndex: wire.commitIndex, lastApplied: wire.lastApplied, firstIndex: wire.firstIndex,
            lastIndex: wire.lastIndex, leaderID: wire.hasLeaderID ? wire.leaderID : nil)
        clusterID = wire.clusterID.array
        (leaderAddress, config, logTimeMs) = (wire.leaderAddress, wire.config, wire.logTimeMs)
        (engine, version) = (wire.engine, wire.version)
        (isControllerUnreachable, balancesLeaders) = (wire.controllerUnreachable, wire.balancesLeaders)
        transferredBytes = wire.transferredBytes
        (headroomBytes, isCompacting) = (wire.headroomBytes, wire.compacting)
        refusesWrites = wire.refusesWrites
        certificateWarning = wire.certificateWarning.isEmpty ? nil : wire.certificateWarning
        if wire.hasVersions { versions = Versions(wire.versions) }
        alarms = wire.alarms.map { Alarm(Alarm.Kind(rawValue: $0.kind), $0.message) }
        if !wire.condition.isEmpty || wire.conditionReason != .unspecified {
            obstacle = Obstacle(
                Obstacle.Reason.allCases.first { $0.wire == wire.conditionReason } ?? .unknown, wire.condition)
        }
        (startedAt, httpAddress, respAddress) = (wire.startedMs, wire.httpAddress, wire.respAddress)
        if wire.hasRedis {
            redis = Redis(
                connections: wire.redis.connections, commands: wire.redis.commands, redirects: wire.redis.redirects,
                slow: wire.redis.slow,
                latencies: Dictionary(
                    wire.redis.commandsByName.map { ($0.name, DurationHistogram($0.latency)) },
                    uniquingKeysWith: { first, _ in first }))
        }
        (storageBytes, reusableBytes) = (wire.storageBytes, wire.reusableBytes)
        (storageCapacity, storageFree, filesystem) = (wire.storageCapacity, wire.storageFree, wire.fileSystem)
        isShortOfSpace = wire.shortOfSpace
        clockAhead = wire.clockAheadMs
        (snapshotsInstalled, snapshotsSent) = (wire.snapshotsInstalled, wire.snapshotsSent)
        consistency.checks = wire.consistencyChecks
        consistency.mismatches = wire.consistencyMismatches
        consistency.repairs = wire.consistencyRepairs
        members = wire.members.map { Member($0) }
        forkPoints = wire.forkPoints.map { ForkPoint(index: $0.index, term: $0.term) }
        shards = wire.shards.compactMap { ShardStatus($0) }
        hotKeys = wire.hotKeys.map { HotKey(key: $0.key.array, reads: $0.reads, writes: $0.writes) }
        transfers = wire.transfers.map {
            Transfer(
                shard: ShardID($0.shard), epoch: $0.epoch, copiedBytes: $0.copiedBytes, totalBytes: $0.totalBytes)
        }
        if wire.hasRebuild {
            rebuild = Rebuild(
                copiedBytes: wire.rebuild.copiedBytes, totalBytes: wire.rebuild.totalBytes,
                bytesPerSecond: wire.rebuild.bytesPerSecond)
        }
        copySteps = wire.copySteps.compactMap { row in
            CopyStep.Kind(rawValue: row.kind.rawValue).map {
                CopyStep(
                    shard: ShardID(row.shard), epoch: row.epoch, kind: $0, doneBytes: row.doneBytes,
                    totalBytes: row.totalBytes)
            }
        }
        arrivals = wire.arrivals.compactMap { Arrival($0) }
        arrived = wire.arrived.map { Arrived($0) }
        outages = DurationHistogram(wire.metrics.outages)
        operations = wire.metrics.operations.map {
            Operation(name: $0.operation, errors: $0.errors, latency: DurationHistogram($0.latency))
        }
        fsync = DurationHistogram(wire.metrics.diskSync)
        leaderChanges = wire.metrics.leaderChanges
        (proposalsPending, proposalsFailed) = (wire.metrics.proposalsPending, wire.metrics.proposalsFailed)
        peers = wire.metrics.peers.map { peer in
            let hasAnswered = peer.lastNs > 0
            return Peer(
                id: peer.id, address: peer.address, roundTripNanoseconds: hasAnswered ? peer.lastNs : nil,
                heardAgoMs: hasAnswered ? peer.heardAgoMs : nil, roundTrips: DurationHistogram(peer.roundTrips))
        }
    }

    public var wire: Flotilla_V1_NodeStatus {
        var wire = Flotilla_V1_NodeStatus()
        wire.gid = gid.rawValue
        wire.id = id
        wire.address = address
        wire.clusterID = Data(clusterID)
        wire.role =
            switch role {
            case .leader: .leader
            case .follower: .follower
            case .candidate: .candidate
            case .learner: .learner
            case .unknown: .unspecified
            }
        (wire.term, wire.commitIndex, wire.lastApplied) = (term, commitIndex, lastApplied)
        (wire.firstIndex, wire.lastIndex) = (firstIndex, lastIndex)
        if let leaderID { wire.leaderID = leaderID }
        (wire.leaderAddress, wire.config, wire.logTimeMs) = (leaderAddress, config, logTimeMs)
        (wire.engine, wire.version) = (engine, version)
        (wire.controllerUnreachable, wire.balancesLeaders) = (isControllerUnreachable, balancesLeaders)
        wire.transferredBytes = transferredBytes
        wire.forkPoints = forkPoints.map { point in .with { ($0.index, $0.term) = (point.index, point.term) } }
        (wire.headroomBytes, wire.compacting) = (headroomBytes, isCompacting)
        if let rebuild {
            (wire.rebuild.copiedBytes, wire.rebuild.totalBytes) = (rebuild.copiedBytes, rebuild.totalBytes)
            wire.rebuild.bytesPerSecond = rebuild.bytesPerSecond
        }
        wire.refusesWrites = refusesWrites
        wire.certificateWarning = certificateWarning ?? ""
        if let versions { wire.versions = versions.wire }
        wire.alarms = alarms.map { alarm in
            var row = Flotilla_V1_NodeAlarm()
            (row.kind, row.message) = (alarm.kind.rawValue, alarm.message)
            return row
        }
        if let obstacle { (wire.conditionReason, wire.condition) = (obstacle.reason.wire, obstacle.sentence) }
        (wire.startedMs, wire.httpAddress, wire.respAddress) = (startedAt, httpAddress, respAddress)
        if let redis {
            (wire.redis.connections, wire.redis.commands) = (redis.connections, redis.commands)
            wire.redis.redirects = redis.redirects
            wire.redis.slow = redis.slow
            wire.redis.commandsByName = redis.latencies.sorted { $0.key < $1.key }.map { name, latency in
                var row = Flotilla_V1_RedisCommandMetrics()
                (row.name, row.latency) = (name, latency.wire)
                return row
            }
        }
        (wire.storageBytes, wire.reusableBytes) = (storageBytes, reusableBytes)
        (wire.storageCapacity, wire.storageFree, wire.fileSystem) = (storageCapacity, storageFree, filesystem)
        wire.shortOfSpace = isShortOfSpace
        wire.clockAheadMs = clockAhead
        (wire.snapshotsInstalled, wire.snapshotsSent) = (snapshotsInstalled, snapshotsSent)
        wire.consistencyChecks = consistency.checks
        wire.consistencyMismatches = consistency.mismatches
        wire.consistencyRepairs = consistency.repairs
        wire.members = members.map(\.wire)
        wire.shards = shards.map { $0.wire(of: gid) }
        wire.hotKeys = hotKeys.map { hot in
            var row = Flotilla_V1_HotKey()
            (row.key, row.reads, row.writes) = (Data(hot.key), hot.reads, hot.writes)
            return row
        }
        wire.transfers = transfers.map { transfer in
            var row = Flotilla_V1_Transfer()
            (row.shard, row.epoch) = (transfer.shard.rawValue, transfer.epoch)
            (row.copiedBytes, row.totalBytes) = (transfer.copiedBytes, transfer.totalBytes)
            return row
        }
        wire.copySteps = copySteps.map { step in
            var row = Flotilla_V1_CopyStep()
            (row.shard, row.epoch) = (step.shard.rawValue, step.epoch)
            row.kind = .init(rawValue: step.kind.rawValue) ?? .unspecified
            (row.doneBytes, row.totalBytes) = (step.doneBytes, step.totalBytes)
            return row
        }
        wire.arrivals = arrivals.map(\.wire)
        wire.arrived = arrived.map(\.wire)
        wire.metrics.outages = outages.wire
        wire.metrics.operations = operations.map { operation in
            var row = Flotilla_V1_OperationMetrics()
            row.operation = operation.name
            row.errors = operation.errors
            row.latency = operation.latency.wire
            return row
        }
        wire.metrics.diskSync = fsync.wire
        wire.metrics.leaderChanges = leaderChanges
        (wire.metrics.proposalsPending, wire.metrics.proposalsFailed) = (proposalsPending, proposalsFailed)
        wire.metrics.peers = peers.map { peer in
            var row = Flotilla_V1_PeerRoundTrip()
            (row.id, row.address) = (peer.id, peer.address)
            (row.lastNs, row.heardAgoMs) = (peer.roundTripNanoseconds ?? 0, peer.heardAgoMs ?? 0)
            row.roundTrips = peer.roundTrips.wire
            return row
        }
        return wire
    }
}

extension NodeStatus.Member {
    public init(_ wire: Flotilla_V1_Member) {
        self.init(id: wire.id, address: wire.address, isVoter: wire.voter, matchIndex: wire.matchIndex)
        isInactive = wire.inactive
    }

    public var wire: Flotilla_V1_Member {
        var wire = Flotilla_V1_Member()
        (wire.id, wire.address, wire.voter, wire.matchIndex) = (id, address, isVoter, matchIndex)
        wire.inactive = isInactive
        return wire
    }
}

extension ShardStatus {
    /// `nil` of a state that this program doesn't know.
    public init?(_ wire: Flotilla_V1_ShardStatus) {
        let state: State
        switch wire.state {
        case .serving: state = .serving
        case .pulling: state = .pulling
        case .bePulling: state = .bePulling
        case .gcing: state = .gcing
        case .unspecified, .UNRECOGNIZED: return nil
        }
        self.init(
            shard: ShardID(wire.shard), state: state, epoch: wire.epoch, keys: wire.keys, bytes: wire.bytes,
            reads: wire.reads, writes: wire.writes)
        (keysEstimated, isUnreadable) = (!wire.keysExact, wire.unreadable)
        if !wire.userHash.isEmpty || wire.appliedIndex > 0 {
            exact = Exact(
                appliedIndex: wire.appliedIndex, userHash: wire.userHash, sessionHash: wire.sessionHash)
            exact?.elementHash = wire.elementHash.isEmpty ? nil : wire.elementHash
        }
    }

    func wire(of gid: GroupID) -> Flotilla_V1_ShardStatus {
        var wire = Flotilla_V1_ShardStatus()
        (wire.shard, wire.group, wire.epoch) = (shard.rawValue, gid.rawValue, epoch)
        wire.state =
            switch state {
            case .serving: .serving
            case .pulling: .pulling
            case .bePulling: .bePulling
            case .gcing: .gcing
            }
        (wire.keys, wire.bytes, wire.reads, wire.writes) = (keys, bytes, reads, writes)
        (wire.keysExact, wire.unreadable) = (!keysEstimated, isUnreadable)
        if let exact {
            wire.appliedIndex = exact.appliedIndex
            (wire.userHash, wire.sessionHash) = (exact.userHash, exact.sessionHash)
            wire.elementHash = exact.elementHash ?? ""
        }
        return wire
    }
}

extension GroupMembers {
    public init(_ wire: Flotilla_V1_MembersResponse) {
        self.init(
            members: wire.members.map { NodeStatus.Member($0) }, leaderID: wire.hasLeaderID ? wire.leaderID : nil)
    }

    public var wire: Flotilla_V1_MembersResponse {
        var wire = Flotilla_V1_MembersResponse()
        wire.members = members.map(\.wire)
        if let leaderID { wire.leaderID = leaderID }
        return wire
    }
}

extension MemberChange {
    /// `nil`: it names no change that this program knows.
    public init?(_ wire: Flotilla_V1_ChangeMembersRequest) {
        switch wire.change {
        case .add(let add): self = .add(id: add.id, address: add.address)
        case .replace(let replace): self = .replace(id: replace.id, address: replace.address)
        case .update(let update): self = .update(id: update.id, address: update.address)
        case .remove(let remove): self = .remove(id: remove.id, force: remove.force)
        case nil: return nil
        }
    }

    public var wire: Flotilla_V1_ChangeMembersRequest {
        var wire = Flotilla_V1_ChangeMembersRequest()
        switch self {
        case .add(let id, let address): (wire.add.id, wire.add.address) = (id, address)
        case .replace(let id, let address): (wire.replace.id, wire.replace.address) = (id, address)
        case .update(let id, let address): (wire.update.id, wire.update.address) = (id, address)
        case .remove(let id, let force): (wire.remove.id, wire.remove.force) = (id, force)
        }
        return wire
    }
}

extension NodeStatus.Obstacle.Reason {
    fileprivate var wire: Flotilla_V1_ConditionReason {
        switch self {
        case .starting: .starting
        case .awaitsController: .awaitsController
        case .awaitsFounders: .awaitsFounders
        case .foundersDisagree: .foundersDisagree
        case .awaitsMembership: .awaitsMembership
        case .movedAway: .movedAway
        case .foundedAnew: .foundedAnew
        case .storage: .storage
        case .unknown: .unspecified
        }
    }
}
