internal import FlotillaDataModel
internal import FlotillaSharding
package import Keyspace
internal import RaftLog

/// Route stage: serves a request here, forwards it, or returns a redirect.
extension RequestPipeline {
    var ledGroup: GroupID? { group?.isLeader == true ? group?.layout.gid : nil }

    func leads(_ transaction: Transaction) -> Bool {
        ledGroup.map { routes.owner(of: routes.shard(of: transaction)) == $0 } ?? false
    }

    /// Looks up the request's shard and its likely leader, without refusing anything.
    func locate(_ request: Request) {
        switch request.operation {
        case .execute(let batch): request.shard = routes.shard(of: batch.first)
        case .scan(let scan): request.shard = scan.shard
        case .history(let query): (request.shard, request.isFollowerRead) = (query.cursors[0].shard, false)
        case .listSessions(let page): request.shard = page.shard
        case .closeSession(let shard, _), .clear(let shard, _): request.shard = shard
        }
        if request.isFollowerRead {
            request.isFollowerRead = request.isRead && supports(.followerReads) && group?.isLeader == false
        }
        if request.isClientPop, let batch = request.batch, leads(batch.first) { request.routing = .remote }
        guard request.routing == .localFirst, group == nil || !request.isSlotlessScript else { return }
        // The forwarder's session lets a popped element survive a change of leader, so even a leader forwards pops.
        let needsSession: Bool =
            !request.isRead && request.session == nil
            && (request.caller === requeuer.caller || request.batch?.traits.contains(.consumes) == true)
        if let group, !needsSession, request.isFollowerRead || group.isLeader,
            routes.owner(of: request.shard).map({ $0 == group.layout.gid }) != false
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
            reply(to: request, .failed(gateway == nil ? .controllerHasNoKeys : .gatewayHasNoKeys))
            return true
        }
        let refusal: KvError? =
            if request.single == nil, case .execute = request.operation {
                request.checkTransactions { group.fencing(of: routes.shard(of: $0)) }
            } else if request.single == nil, let shards = request.shardList {
                shards.compactMap { group.fencing(of: $0) }.first
            } else { group.fencing(of: request.shard) }
        if let refusal {
            reroute(request, after: refusal)
        } else if request.single == nil, historyPolls.holds(request, for: self) {
            return false
        } else if request.isFollowerRead {
            submission.followerReads.append(request)
        } else if request.isRead || request.isClientPop && routes.map != nil {
            // The map may be stale, so a read decides between forwarding a pop and redirecting it.
            submission.reads.append(request)
        } else if waits?.holds(request, for: self) == true {
            return false
        } else {
            return !waitsAtGate(request, of: group, in: &submission) && propose(request, to: group, in: &submission)
        }
        return true
    }

    /// Handles a local failure. Forwarding waits out elections, migrations and overload.
    package func reroute(_ request: Request, after error: KvError) {
        releaseSpace(of: request)
        if retriesAfterMeasurement(request, error) { return }
        guard request.routing == .localFirst, error.code.isTransient else { return reply(to: request, .failed(error)) }
        forward(request)
    }

    /// A request for a frozen shard waits briefly, so that its redirect can name the new owner.
    func reroute(_ request: Request, after refusal: KeyRefusal) {
        guard case .frozen(let frozen) = refusal else { return reroute(request, after: error(refusal)) }
        // Only the leader learns at once how the migration ends.
        if request.isFollowerRead { return forward(request) }
        group?.whenDecided(frozen) { self.reroute(request, after: self.error($0, of: frozen.shard)) }
    }
}
