internal import FlotillaDataModel
internal import FlotillaSharding
internal import Keyspace

/// Route stage: serves a request here, forwards it, or returns a redirect.
///
/// The shard map is only a hint. The replica checks ownership again in the same state that it reads or writes.
extension RequestPipeline {
    /// Looks up the request's shard and its likely leader, without refusing anything.
    func locate(_ request: Request) {
        switch request.operation {
        case .execute(let batch): request.shard = group?.shard(of: batch.first)
        case .scan(let scan): request.shard = scan.shard
        case .listSessions(let page): request.shard = page.shard
        case .closeSession(let shard, _), .clear(let shard, _): request.shard = shard
        }
        if request.isFollowerRead {
            // Before cluster version 3, the leader may be unable to decode a ReadIndex request.
            request.isFollowerRead =
                request.isRead && group?.node.knownVersion.supports(.followerReads) == true && group?.isLeader == false
        }
        guard request.routing == .localFirst, group == nil || !request.isSlotlessScript else { return }
        // The forwarder's session lets a popped element survive a change of leader, so even a leader forwards pops.
        let needsSession: Bool =
            !request.isRead && request.session == nil && request.batch?.traits.contains(.consumes) == true
        if let group, !needsSession, request.isFollowerRead || group.isLeader,
            group.owner(of: request.shard).map({ $0 == group.gid }) != false
        {
            return
        }
        request.routing = .remote
    }

    /// Returns false if the request is queued.
    func route(_ request: Request, in submission: inout Submission) -> Bool {
        guard request.routing != .remote else {
            forward(request)
            return false
        }
        guard let group else {
            reply(to: request, .failed(.controllerHasNoKeys))
            return true
        }
        let refusal: KvError? =
            if request.single == nil, case .execute = request.operation {
                request.checkTransactions { fencing(of: group.shard(of: $0), in: group) }
            } else { fencing(of: request.shard, in: group) }
        if let refusal {
            reroute(request, after: refusal)
        } else if request.isFollowerRead {
            submission.followerReads.append(request)
        } else if request.isRead {
            submission.reads.append(request)
        } else {
            return propose(request, to: group, in: &submission)
        }
        return true
    }

    /// A replaced owner and a quarantined copy serve nothing.
    private func fencing(of shard: @autoclosure () -> ShardID?, in group: LocalGroup) -> KvError? {
        if let refusal = group.fence.refusal(of: shard()) { return refusal }
        guard let refusal = group.integrity.refusal(of: shard()) else { return nil }
        return group.isLeader ? refusal : group.node.notLeader()
    }

    /// Handles a local failure. Forwarding waits out elections, migrations and overload.
    func reroute(_ request: Request, after error: KvError) {
        guard request.routing == .localFirst, error.code.isTransient else { return reply(to: request, .failed(error)) }
        forward(request)
    }

    /// A request for a frozen shard waits briefly, so that its redirect can name the new owner.
    func reroute(_ request: Request, after refusal: KeyRefusal, in group: LocalGroup) {
        guard case .frozen(let frozen) = refusal else { return reroute(request, after: group.error(refusal)) }
        // Only the leader learns at once how the migration ends.
        if request.isFollowerRead { return forward(request) }
        group.source.whenDecided(frozen) { self.reroute(request, after: group.error($0, of: frozen.shard)) }
    }

    func forward(_ request: Request) {
        request.routing = .remote
        forwarder.forward(
            request, owner: group?.owner(of: request.shard) ?? .none,
            encodesBatches: group.map {
                $0.supportsBatches || request.batch?.traits.contains(.typed) == true && $0.isAtVersion3
            } ?? false
        ) { self.reply(to: request, $0) }
    }
}
