internal import Engines
internal import FlotillaClientCore
internal import FlotillaPipeline
internal import FlotillaSharding
internal import Keyspace
internal import RaftLog

/// The request path of one simulated process.
struct FrontEnd {
    let host: SimulatedHost
    /// `nil` on a gateway.
    let group: SimulatedGroupHost?
    let pipeline: RequestPipeline
    let forwarder: WorldClient
    let watches: WatchHub
}

/// Group nodes and gateways run the server's `RequestPipeline`.
extension World {
    private static let forwardTimeout: Duration = .seconds(2)

    /// Creates it on first use. Returns `nil` unless the node runs a replica of a shard group, or a gateway.
    mutating func frontEnd(of node: Int) -> FrontEnd? {
        if let existing = nodes[node].frontEnd { return existing }
        guard let shell = nodes[node].shell else { return nil }
        let group = (shell as? SimulatedReplica<GroupMachine>).map {
            SimulatedGroupHost(nodes[node], index: node, $0, outbox)
        }
        guard group != nil || initialVersion.supports(.managedHosts) else { return nil }
        let host: SimulatedHost = group ?? SimulatedGateway(nodes[node], index: node, outbox)
        let gateway = host as? SimulatedGateway
        gateway?.knownVersion = initialVersion
        let pipeline = RequestPipeline(
            host, group: group, gateway: gateway, forwardsByDefault: group == nil,
            historySignal: (shell as? SimulatedReplica<GroupMachine>)?.machine.historyObserver as? HistorySignal,
            watchLimits: watchLimits)
        let forwarder = newClient(clients.count, life: 1)
        forwarder.place = node
        clients.append(forwarder)
        nodes[node].frontEnd = FrontEnd(
            host: host, group: group, pipeline: pipeline, forwarder: forwarder, watches: WatchHub(pipeline))
        shareMap(on: node)
        after(1, on: node) { try group == nil ? $0.followMap(onGateway: node) : $0.measureSpace(of: node) }
        after(1_000, on: node) { try $0.tickFrontEnd(of: node) }
        tickPauseDetector(of: node)
        return nodes[node].frontEnd
    }

    func shareMap(on node: Int) {
        guard let map = nodes[node].map, let frontEnd = nodes[node].frontEnd else { return }
        frontEnd.pipeline.adopt(map)
        frontEnd.forwarder.state.routes.adopt(map)
    }

    private mutating func tickFrontEnd(of node: Int) throws {
        after(1_000, on: node) { try $0.tickFrontEnd(of: node) }
        if nodes[node].mayBeFenced, nodes[node].group != .controller { try updateFence(node) }
        _ = nodes[node].frontEnd?.pipeline.tick()
        try checkElements(on: node)
    }

    /// Sometimes a replica reports another result for a script, as after reading a damaged row.
    mutating func divergingResults(_ completion: WriteCompletion, on node: Int) -> WriteCompletion {
        guard let first = completion.results.first, let host = nodes[node].frontEnd?.group, !isHealed, chance(4) else {
            return completion
        }
        var changed = completion
        changed.results[0].digest = random.next()
        host.divergentScripts.append(first.index)
        return changed
    }

    mutating func performEffects() throws {
        while !outbox.effects.isEmpty {
            for (node, life, perform) in exchange(&outbox.effects, with: [])
            where nodes[node].isUp && nodes[node].life == life {
                do { try perform(&self) } catch let error as EngineError { try stop(node, error) }
            }
        }
    }

    mutating func forward(_ request: ForwardedRequest, from node: Int, done: @escaping (KvResponse) -> Void)
        throws
    {
        guard let client = nodes[node].frontEnd?.forwarder else { return }
        let id = Int(takeNumber())
        report.redis[.forwarded] += 1
        client.operations[id] = WorldClient.Operation(
            kind: .forward(request, done), call: request.call(now: time, timeoutMax: Self.forwardTimeout))
        try proceed(id, client)
    }
}
