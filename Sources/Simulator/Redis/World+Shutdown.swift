internal import FlotillaPipeline
internal import FlotillaSharding

/// Graceful stops, and the invariant that a popped element is either delivered or requeued.
extension World {
    /// SIGTERM.
    mutating func beginShutdown(of node: Int) throws {
        guard !isHealed, faults < options.faultsMax, let work = nodes[node].frontEnd?.pipeline.work, !work.isStopping
        else { return }
        note(node, "begins a graceful stop")
        try advance(Shutdown(work, hasRedisPeers: true), on: node)
    }

    private mutating func advance(_ previous: Shutdown, on node: Int) throws {
        guard let frontEnd = nodes[node].frontEnd else { return }
        var shutdown = previous
        let open = redis.connections.filter { $0.host === frontEnd.host && $0.state != .closed }
        switch shutdown.advance(now: now, isLeader: frontEnd.group?.isLeader == true) {
        case nil, .redirectClients: break
        case .transferLeadership: post(.handOver, to: node)
        case .drainConnections:
            for connection in open {
                connection.scheduler.stop()
                try serve(connection: connection.number)
            }
        case .closeConnections: for connection in open { connection.close(discardingInput: true) }
        case .stop(let isComplete):
            if isComplete {
                report.redis[.stops] += 1
                try checkIsIdle(node)
            }
            return try crash(node, powerFails: false)
        }
        after(Shutdown.pollInterval, on: node) { [shutdown] in try $0.advance(shutdown, on: node) }
    }

    /// All connections and requests of the node have ended, and it owes no element.
    func checkIsIdle(_ node: Int) throws {
        guard let frontEnd = nodes[node].frontEnd else { return }
        for connection in redis.connections where connection.host === frontEnd.host && !connection.isReleased {
            try violate("Redis connection \(connection.number) is never released")
        }
        if frontEnd.host.openRequests > 0 || !frontEnd.forwarder.operations.isEmpty
            || frontEnd.pipeline.waits?.blockedCount != 0
            || [.request, .leaderWrite, .client].contains(where: { frontEnd.pipeline.work.count($0) != 0 })
        {
            try violate("a request on \(nodes[node].name) never ends")
        }
        if let group = frontEnd.group, group.space.withLedger({ $0.bytesInFlight }) != 0 {
            try violate("\(nodes[node].name) never releases reserved disk space")
        }
        try checkElements(on: node)
    }

    /// Does nothing while a requeue is running.
    func checkElements(on node: Int) throws {
        guard let frontEnd = nodes[node].frontEnd, !frontEnd.host.hasLackedSession else { return }
        let connections = redis.connections.filter { $0.host === frontEnd.host }
        guard frontEnd.pipeline.work.count(.client) == connections.count(where: { !$0.isReleased }) else { return }
        for (id, number) in redis.history.unsettledPops
        where connections.contains(where: { $0.number == number && $0.isReleased }) {
            try violate("the element of \(redis.history.describe(id)) is neither delivered nor requeued")
        }
    }
}
