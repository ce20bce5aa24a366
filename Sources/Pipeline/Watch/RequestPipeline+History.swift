internal import Engines
internal import FlotillaSharding
internal import Keyspace
internal import Synchronization

/// Serves history queries on a group's leader.
extension RequestPipeline {
    private static let retainedBytesMin: Int = 256 << 10
    private static let noSpaceForHistory: KvError = KvError(
        .noSpace, "a replica's disk is nearly full, so no watch history is kept; delete keys or free disk space")

    /// If it throws, the request has no response yet.
    func read(_ query: HistoryQuery, for request: Request, _ reader: GroupReader) throws(EngineError) {
        guard let group else { return }
        if !supports(.watch), case let active = group.activeVersion, !active.supports(.watch) {
            if group.controllerVersion.supports(.watch) { return reroute(request, after: .activationPending) }
            let error = KvError.needsFinalize(
                ClusterFeature.watch.name, version: ClusterFeature.watch.version, active: active)
            // The forwarding node would retry a failed precondition.
            return reply(to: request, .failed(KvError(.invalidArgument, error.message)))
        }
        var history = try HistoryReader(query, reader, bytesMax: watchLimits.pageBytes)
        var pages: [HistoryPage] = []
        for cursor in request.changedCursors ?? query.cursors {
            switch try group.fencing(of: cursor.shard) == nil ? history.page(at: cursor) : nil {
            case .success(let page)?: pages.append(page)
            case .failure(let refusal)? where query.cursors.count == 1: return reroute(request, after: refusal)
            default: pages.append(HistoryPage(cursor, .notServed))
            }
        }
        expiryTimer.include(pages.lazy.filter { $0.status != .notServed }.map { $0.shard })
        if let target = query.target, !history.outdated.isEmpty {
            let entry = registration(of: target, for: query, in: history.outdated, group)
            if case .register = query.kind { return register(entry, for: request, group) }
            if let entry { group.propose([entry], isUrgent: false) { _, _ in } }
        }
        reply(to: request, .value(HistoryPage.encode(pages)))
    }

    /// Returns `nil` on a full disk, and for a release before cluster version 5. On a small disk, all shards together
    /// keep a quarter of the write budget, because trimmed rows take space until they are compacted.
    private func registration(
        of target: WatchTarget, for query: HistoryQuery, in shards: [ShardID], _ group: any GroupReplica
    ) -> [UInt8]? {
        let change: WatchRegistration.Change =
            query.kind == .release(target) ? .release : .use(query.owner, watchLimits.interests)
        let logsChange = supports(.fairWatches)
        guard logsChange || change != .release else { return nil }
        guard let budget = group.space.withLedger({ $0.level == .normal ? $0.budgetBytes : nil }) else { return nil }
        var retention = watchLimits.retention
        retention.bytes = min(
            retention.bytes, UInt64(max(Self.retainedBytesMin, budget / 4 / (routes.shardCount ?? 1))))
        let command = WatchRegistration(target, shards: shards, retention: retention, change: logsChange ? change : nil)
        return GroupCommand.watch(command).proposal
    }

    private func register(_ entry: [UInt8]?, for request: Request, _ group: any GroupReplica) {
        guard let entry else { return reply(to: request, .failed(Self.noSpaceForHistory)) }
        guard exchange(&request.mayWait, with: false) else { return reroute(request, after: .overloaded) }
        group.propose([entry], isUrgent: false) { [self] _, result in
            if case .success(.refused(let refusal)) = result { return reroute(request, after: refusal) }
            // The read finds out whether the entry was applied.
            group.submit([], for: [], reads: [request], to: self)
        }
    }

    /// History would take the space that deletes need.
    func discardHistoryOnFullDisk() {
        guard let group, group.space.withLedger({ $0.level != .normal }), group.isLeader, supports(.watch),
            !historyPolls.isDiscarding.exchange(true, ordering: .relaxed)
        else { return }
        group.read { [historyPolls] view in
            guard let view, (try? GroupReader(group.layout, in: view).hasHistory()) == true else {
                return historyPolls.isDiscarding.store(false, ordering: .relaxed)
            }
            group.propose([GroupCommand.discardHistory.proposal], isUrgent: true) { _, _ in
                historyPolls.isDiscarding.store(false, ordering: .relaxed)
            }
        }
    }
}
