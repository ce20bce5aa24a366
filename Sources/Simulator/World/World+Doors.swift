internal import Engines
internal import FlotillaDataModel
internal import FlotillaSharding
internal import Keyspace
internal import RaftLog

/// Delivers clients' requests, and the results of proposals and reads.
extension World {
    mutating func receive(_ request: Request) throws {
        let node = request.to
        guard nodes[node].isUp else {
            if nodes[node].hasStranger { answerAsStranger(request) }
            return
        }
        guard nodes[node].shell != nil else {
            return refuse(request, KvError(.unavailable, "the node is starting", retryAfterMilliseconds: 100))
        }
        let isController = groups[nodes[node].group].isController
        switch request.body {
        case .keys(let asked):
            guard !isController else { return }
            try handle(asked, of: request)
        case .query:
            guard isController else { return }
            wait(request, .read, on: node)
        case .command(let payload):
            guard isController else { return }
            wait(request, .propose(payload), on: node)
        }
    }

    /// A node of another cluster has come to listen at the address. It would serve whoever doesn't say whom he means.
    private mutating func answerAsStranger(_ request: Request) {
        guard case .keys(let asked) = request.body else { return }
        let own = ShardMap.mark(ofCluster: [UInt8](repeating: 0xAA, count: 16))
        if asked.cluster != 0, asked.cluster != own {
            return refuse(request, Self.anotherCluster)
        }
        switch asked.operation {
        case .get: reply(.keys(KvResponse(id: 0, .value(nil))), to: request)
        case .write(_, .append(let value), _):
            reply(.keys(KvResponse(id: 0, .written(.appended(length: value.count)))), to: request)
        case .write(_, .delete, _): reply(.keys(KvResponse(id: 0, .written(.deleted(existed: false)))), to: request)
        case .write(_, .compareAndSet(let expected, _), _):
            reply(.keys(KvResponse(id: 0, .written(.compared(succeeded: expected == nil)))), to: request)
        case .transact(let transaction, _):
            let outcome = KeyModel.execute(.transact(transaction), on: [:], at: wallTime) { _ in false }.outcome
            guard case .transacted(let answers, let time, let isCarriedOut) = outcome else { return }
            reply(
                .keys(KvResponse(id: 0, .transacted(KvOutcome(answers, time: time, isCarriedOut: isCarriedOut)))),
                to: request)
        case .write, .closeSession: reply(.keys(KvResponse(id: 0, .written(.put))), to: request)
        case .scan, .listSessions: return
        }
    }

    private static let anotherCluster = KvError(
        .unavailable, "this node belongs to another cluster; check the endpoints")

    enum Ask {
        case read, followerRead
        case confirmResults(after: LogIndex)
        case propose([UInt8])
    }

    private mutating func wait(_ request: Request, _ ask: Ask, on node: Int) {
        wait(.request(request), ask, on: node, isClient: true)
    }

    mutating func wait(_ waiter: WorldNode.Waiter, _ ask: Ask, on node: Int, isClient: Bool = false) {
        let isUrgent = !isClient && options.plant != .ownCommandsWait
        let token = takeNumber()
        nodes[node].waiters[token] = waiter
        switch ask {
        case .read: post(.read(token: token, isUrgent: isUrgent), to: node)
        case .followerRead: post(.followerRead(token: token), to: node)
        case .confirmResults(let index): post(.confirmResults(after: index, token: token), to: node)
        case .propose(let payload): post(.propose(payload, token: token, isUrgent: isUrgent), to: node)
        }
    }

    /// Proposes to the log of a node's group, for the node itself.
    mutating func propose(
        _ payload: [UInt8], on node: Int, then: @escaping (inout World, Result<MachineReply, KvError>) throws -> Void
    ) {
        wait(.proposal(then), .propose(payload), on: node)
    }

    /// A linearizable view for the node itself.
    mutating func read(
        on node: Int, then: @escaping (inout World, Result<any ReadSnapshot, KvError>) throws -> Void
    ) {
        wait(.read(then), .read, on: node)
    }

    // MARK: - Answers

    private mutating func refuse(_ request: Request, _ error: KvError) {
        reply(request.asker.isOperation ? .keys(KvResponse(id: 0, error)) : .refused(error), to: request)
    }

    private mutating func fail(_ waiter: WorldNode.Waiter, _ error: KvError) throws {
        switch waiter {
        case .request(let request): refuse(request, error)
        case .proposal(let then), .clientWrite(let then): try then(&self, .failure(error))
        case .read(let then): try then(&self, .failure(error))
        }
    }

    /// The driver hasn't taken it, or can't see a read through.
    mutating func refuse(_ token: UInt64, isBusy: Bool, _ node: Int) throws {
        guard let waiter = nodes[node].waiters.removeValue(forKey: token) else { return }
        let busy = KvError(.busy, "too many pending requests; retry later", retryAfterMilliseconds: 10)
        try fail(waiter, isBusy ? busy : nodes[node].notLeader)
    }

    mutating func outcomeUnknown(_ token: UInt64, _ node: Int) throws {
        guard let waiter = nodes[node].waiters.removeValue(forKey: token) else { return }
        try fail(waiter, KvError(.outcomeUnknown, "leadership was lost before the request was answered"))
        try act(on: node) { $0.changed() }
    }

    mutating func answered(_ token: UInt64, _ answer: MachineReply, _ node: Int) throws {
        guard let waiter = nodes[node].waiters.removeValue(forKey: token) else { return }
        switch waiter {
        case .request(let request): answered(request, answer, node)
        case .proposal(let then), .clientWrite(let then): try then(&self, .success(answer))
        case .read: try violate("a read was answered by the log")
        }
        try act(on: node) { $0.changed() }
    }

    private mutating func answered(_ request: Request, _ answer: MachineReply, _ node: Int) {
        switch answer {
        case .controller(.map(let map)): reply(.map(map), to: request)
        case .controller(.refused(let refusal)): refuse(request, Self.error(refusal))
        case .bytes, .group: return
        }
    }

    mutating func readIsReady(_ token: UInt64, _ node: Int) throws {
        guard let shell = nodes[node].shell, let waiter = nodes[node].waiters.removeValue(forKey: token) else { return }
        switch waiter {
        case .request(let request):
            do { try answerQuery(request, shell) } catch let error as EngineError {
                try noticeDamage(node, error)
                refuse(request, KvError(.unavailable, error.description, retryAfterMilliseconds: 50))
            }
        case .read(let then):
            let view = try shell.engine.snapshot()
            defer { view.close() }
            do { try then(&self, .success(view)) } catch let error as EngineError {
                try noticeDamage(node, error)
                try then(&self, .failure(KvError(.internal, error.description)))
            }
        case .proposal, .clientWrite: try violate("a proposal was answered as a read")
        }
    }

    private mutating func answerQuery(_ request: Request, _ shell: ReplicaShell) throws {
        let view = try shell.engine.snapshot()
        defer { view.close() }
        guard let map = try ControllerMachine.map(number: nil, layout: shell.layout, in: view) else {
            return refuse(request, KvError(.unavailable, "the controller is not initialised yet"))
        }
        reply(.map(map), to: request)
    }
}
