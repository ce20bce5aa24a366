internal import Engines
internal import FlotillaSharding
internal import FlotillaTransfer
internal import FoundationEssentials
internal import GRPCCore
internal import Keyspace
internal import RaftHost
internal import RaftLog
internal import Wire

/// The Controller service: commands for the log, and questions about the map.
struct ControllerService: Flotilla_V1_Controller.SimpleServiceProtocol {
    let node: Node<ControllerMachine>
    let desk: ControllerDesk
    let monitor: ControllerMonitor

    func policyEditor(_ placement: (any ControllerExtension)?) -> PolicyEditor {
        PolicyEditor(node: node, calls: AuthCalls(security: node.options.outgoing), placement: placement) {
            _ = try await execute($0, Data($1))
        }
    }

    func execute(_ command: ControllerCommand, _ requestID: Data) async throws -> Flotilla_V1_ConfigResponse {
        guard requestID.count <= Limits.requestIDBytesMax else {
            throw KvError(
                .invalidArgument,
                "the request's id has \(requestID.count) bytes; it has at most \(Limits.requestIDBytesMax)")
        }
        if let reason = monitor.holdReason, let host = node.host {
            throw host.status.role == .leader ? KvError(.busy, reason, retryAfterMilliseconds: 100) : node.notLeader()
        }
        // Whatever came of it: who waits for a newer map is woken by the end of commands.
        defer { desk.changed() }
        switch try await node.propose(command.encoded(requestID: requestID.array), isUrgent: false) {
        case .map(let map): return response(HeldMap(map: map, hold: try node.hold()))
        case .refused(let refusal):
            let code: KvError.Code =
                switch refusal.kind {
                case .invalid: .invalidArgument
                case .notFound: .notFound
                case .precondition: .failedPrecondition
                case .busy: .busy
                }
            throw KvError(code, refusal.description, retryAfterMilliseconds: code == .busy ? 100 : 0)
        }
    }

    private func response(_ held: HeldMap) -> Flotilla_V1_ConfigResponse {
        var response = Flotilla_V1_ConfigResponse()
        response.config = held.wire
        response.unverified = !monitor.isVerified(held.map)
        response.controllers = node.host?.status.membership.members.map(node.address(of:)) ?? []
        return response
    }

    func hold(request: Flotilla_V1_HoldRequest, context: ServerContext) async throws -> Flotilla_V1_ConfigResponse {
        let (id, lasts) = (request.id.array, Milliseconds(request.lastsMs))
        return try await execute(
            request.prolong
                ? .prolong(id: id, lasts: lasts) : .hold(id: id, holder: request.holder, lasts: lasts),
            request.requestID)
    }

    func release(
        request: Flotilla_V1_ReleaseRequest, context: ServerContext
    ) async throws -> Flotilla_V1_ConfigResponse {
        try await execute(.release(id: request.id.array), request.requestID)
    }

    func join(request: Flotilla_V1_JoinRequest, context: ServerContext) async throws -> Flotilla_V1_ConfigResponse {
        var groups: [GroupID: [String]] = [:]
        for group in request.groups {
            guard group.gid <= GroupID.valueMax else {
                throw KvError(.invalidArgument, "a group's number is at most \(GroupID.valueMax), not \(group.gid)")
            }
            groups[GroupID(group.gid)] = group.addresses
        }
        for address in groups.values.joined() where Address(toCall: address) == nil {
            throw KvError(.invalidArgument, "\"\(address)\" is not an address; give HOST:PORT")
        }
        if !request.force {
            // Those that are in the map already have been asked.
            let known = try await knownMap()?.groups ?? [:]
            try await node.check(groups.filter { Set($0.value) != Set(known[$0.key]?.addresses ?? []) })
        } else {
            try await node.checkBuilds(of: groups)
        }
        return try await execute(.join(groups), request.requestID)
    }

    private func knownMap() async throws -> ShardMap? {
        try await node.read(isUrgent: false) { [layout = node.layout] in
            try ControllerMachine.map(number: nil, layout: layout, in: $0)
        }
    }

    /// A retry gets what the request has got, whatever has come of that since.
    private func hasAnswered(_ requestID: Data) async throws -> Bool {
        try await node.read(isUrgent: false) { [layout = node.layout] in
            try ControllerMachine.hasAnswered(requestID.array, layout: layout, in: $0)
        }
    }

    func leave(request: Flotilla_V1_LeaveRequest, context: ServerContext) async throws -> Flotilla_V1_ConfigResponse {
        guard request.gids.count <= Limits.groupsMax else {
            throw KvError(
                .invalidArgument, "leave names \(request.gids.count) groups; the limit is \(Limits.groupsMax)")
        }
        return try await execute(.leave(request.gids.map { GroupID($0) }), request.requestID)
    }

    func move(request: Flotilla_V1_MoveRequest, context: ServerContext) async throws -> Flotilla_V1_ConfigResponse {
        let shard = ShardID(request.shard)
        guard request.abort else {
            guard !request.force, !request.acceptLoss else {
                throw KvError(.invalidArgument, "force requires abort; set both")
            }
            return try await execute(.move(shard: shard, to: GroupID(request.gid)), request.requestID)
        }
        guard request.gid == 0 else {
            throw KvError(.invalidArgument, "an abort takes no target group; leave gid out")
        }
        guard request.force == request.acceptLoss else {
            throw KvError(
                .invalidArgument,
                """
                a forced abort loses the writes that the target acknowledged after activating shard \(shard); set \
                accept_loss with force, or neither
                """)
        }
        if request.force, try await !hasAnswered(request.requestID) { try await checkTargetIsLost(of: shard) }
        return try await execute(.abort(shard: shard, isForced: request.force), request.requestID)
    }

    /// Force would freeze what may be the only copy: if it is the source that is lost, or a command is repeated behind the move that
    /// it was meant for.
    private func checkTargetIsLost(of shard: ShardID) async throws {
        guard let map = try await knownMap(), let move = map.row(shard)?.move, move.phase != .rejected,
            let target = map.groups[move.to]
        else { return }
        let source = move.from == .none ? map[shard].gid : move.from
        let ifSourceIsLost = "if the source is lost, run `controller give-up \(source)`"
        try await node.checkIsLost(
            move.to, target,
            remedy: move.phase == .collecting ? ifSourceIsLost : "--abort ends the move, and " + ifSourceIsLost)
        // Who doesn't answer is waited for.
        guard try await knownMap()?.row(shard)?.move?.epoch == move.epoch else {
            throw KvError(.failedPrecondition, "the move of shard \(shard) to group \(move.to) has ended meanwhile")
        }
    }

    func reportMove(
        request: Flotilla_V1_ReportMoveRequest, context: ServerContext
    ) async throws -> Flotilla_V1_ConfigResponse {
        let event: ControllerCommand.MoveEvent
        switch request.event {
        case .activated: event = .activated
        case .rejected: event = .rejected
        case .collected: event = .collected
        default: throw KvError(.invalidArgument, "the report names no event")
        }
        let command = ControllerCommand.report(shard: ShardID(request.shard), epoch: request.epoch, event: event)
        return try await execute(command, Data())
    }

    func reportGroup(
        request: Flotilla_V1_ReportGroupRequest, context: ServerContext
    ) async throws -> Flotilla_V1_ConfigResponse {
        // A group serves nothing before its first report, so this also covers `join --force` and `give-up`.
        try VersionGate.checkBuild(
            of: "the leader of group \(request.gid)", supports: ClusterVersion(reported: request.newestVersion),
            needs: node.activeVersion())
        for address in request.addresses where Address(toCall: address) == nil {
            throw KvError(.invalidArgument, "\"\(address)\" is not an address; give HOST:PORT")
        }
        return try await execute(
            .relocate(
                GroupID(request.gid), request.addresses, membershipIndex: request.membershipIndex,
                identity: request.identity.array), Data())
    }

    func giveUp(request: Flotilla_V1_GiveUpRequest, context: ServerContext) async throws -> Flotilla_V1_ConfigResponse {
        let gid = GroupID(request.gid)
        if try await !hasAnswered(request.requestID), let group = try await knownMap()?.groups[gid] {
            try await node.checkIsLost(
                gid, group, remedy: "start its other nodes, or recover one with `group recover`")
        }
        return try await execute(.giveUp(gid), request.requestID)
    }

    func pin(request: Flotilla_V1_PinRequest, context: ServerContext) async throws -> Flotilla_V1_ConfigResponse {
        try await execute(
            .pin(ShardID(request.shard), to: request.gid == 0 ? nil : GroupID(request.gid)), request.requestID)
    }

    func unpin(request: Flotilla_V1_UnpinRequest, context: ServerContext) async throws -> Flotilla_V1_ConfigResponse {
        try await execute(.unpin(request.shards.map { ShardID($0) }), request.requestID)
    }

    func weigh(request: Flotilla_V1_WeighRequest, context: ServerContext) async throws -> Flotilla_V1_ConfigResponse {
        var weights: [GroupID: GroupWeight] = [:]
        for group in request.groups { weights[GroupID(group.gid)] = GroupWeight(rawValue: group.weight) }
        return try await execute(.weigh(weights), request.requestID)
    }

    func setMovePriority(
        request: Flotilla_V1_SetMovePriorityRequest, context: ServerContext
    ) async throws -> Flotilla_V1_ConfigResponse {
        guard let priority = MovePriority(request.priority) else {
            throw KvError(.invalidArgument, "the priority is missing or unknown; give low, normal or high")
        }
        // A follower may not have applied the finalization yet.
        guard node.host?.status.role == .leader else { throw node.notLeader() }
        try VersionGate.checkFeature(.movePriority, active: node.activeVersion())
        return try await execute(.setMovePriority(priority), request.requestID)
    }

    func setNotifications(
        request: Flotilla_V1_SetNotificationsRequest, context: ServerContext
    ) async throws -> Flotilla_V1_ConfigResponse {
        guard node.host?.status.role == .leader else { throw node.notLeader() }
        try VersionGate.checkFeature(.keyspaceNotifications, active: node.activeVersion())
        return try await execute(.setNotifications(NotificationFlags(rawValue: request.flags)), request.requestID)
    }

    func query(request: Flotilla_V1_QueryRequest, context: ServerContext) async throws -> Flotilla_V1_ConfigResponse {
        let number = request.hasNumber ? request.number : nil
        // A stale copy is whatever it is.
        let waits = request.hasNewerThan && !request.stale && request.waitMs > 0
        var found = try await look(number, isStale: request.stale)
        if waits, found.map({ $0.map.number <= request.newerThan }) ?? true {
            let until = HostClock.monotonic() + min(Milliseconds(request.waitMs), ControllerCore.waitMax)
            await desk.waitForMap(
                newerThan: found == nil ? nil : request.newerThan, until: until, yields: request.yields)
            found = try await look(number, isStale: false)
        }
        if let found { return response(found) }
        if let number { throw KvError(.notFound, try await absence(of: number)) }
        throw KvError(.unavailable, "the controller is not initialised yet", retryAfterMilliseconds: 100)
    }

    /// Why there is no config with the number.
    private func absence(of number: UInt64) async throws -> String {
        let (oldest, newest) = try await node.read(isUrgent: false) { [layout = node.layout] view in
            (
                try ControllerMachine.oldestConfig(layout: layout, in: view),
                try ControllerMachine.map(number: nil, layout: layout, in: view)?.number
            )
        }
        if number < oldest { return "config \(number) is no longer kept; the oldest is \(oldest)" }
        return "there is no config \(number)" + (newest.map { "; the newest is \($0)" } ?? "")
    }

    /// A map, or the newest with the hold on moves.
    private func look(_ number: UInt64?, isStale: Bool) async throws -> HeldMap? {
        let look: @Sendable (any ReadView) throws -> HeldMap? = { [layout = node.layout] view in
            guard let map = try ControllerMachine.map(number: number, layout: layout, in: view) else { return nil }
            return HeldMap(
                map: map, hold: number == nil ? try ControllerMachine.hold(layout: layout, in: view) : nil,
                changedAt: try ControllerMachine.time(ofConfig: map.number, layout: layout, in: view))
        }
        guard isStale else { return try await node.read(isUrgent: false) { try look($0) } }
        let snapshot = try node.engine.snapshot()
        defer { snapshot.close() }
        return try look(snapshot)
    }

    func cluster(
        request: Flotilla_V1_ClusterRequest, context: ServerContext
    ) async throws -> Flotilla_V1_ClusterResponse {
        guard let map = try await knownMap() else {
            throw KvError(
                .unavailable, "the controller is not initialised yet", retryAfterMilliseconds: 100
            )
        }
        var response = Flotilla_V1_ClusterResponse()
        response.clusterID = Data(map.clusterID)
        response.shardCount = UInt32(map.shardCount)
        response.activeVersion = try node.activeVersion().rawValue
        return response
    }
}
