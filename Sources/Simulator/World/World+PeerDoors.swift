internal import Engines
internal import FlotillaSharding
internal import Keyspace
internal import RaftLog

/// What a node makes of other nodes' questions, as `PeerService`, `ControllerService` and `Node` do.
extension World {
    /// Longer than that a question about the map doesn't wait for news.
    private static let mapWaitMax: UInt64 = 5_000

    mutating func answer(_ question: PeerQuestion, on node: Int, then: @escaping PeerContinuation) throws {
        let isController = groups[nodes[node].group].isController
        if case .identify(let gid, let asker) = question {
            guard gid == nodes[node].group, let identified = identify(node) else {
                return try then(&self, .failure(PeerFailure(KvError(.failedPrecondition, "this is another group"))))
            }
            try then(&self, .success(.identified(identified)))
            return try live(node) { [now = self.now] in $0.wasAsked(by: asker, now: now) }
        }
        guard let process = nodes[node].process else {
            return try then(&self, .failure(PeerFailure(KvError(.unavailable, "the node is starting"))))
        }
        switch question {
        case .identify: return
        case .map(let number) where isController:
            lookForMap(newerThan: number, on: node, then: then)
        case .command(let payload) where isController:
            propose(payload, on: node) { world, result in
                switch result {
                case .success(.controller(.map(let map))): try then(&world, .success(.map(map)))
                case .success(.controller(.refused(let refusal))):
                    try then(&world, .failure(PeerFailure(Self.error(refusal))))
                case .success(.group), .success(.bytes):
                    try world.violate("the state machine returned an unexpected result type")
                case .failure(let error): try then(&world, .failure(PeerFailure(error)))
                }
            }
        case .whoLeads:
            let core = nodes[node].shell?.driver.core
            let leader = core.flatMap { core in core.leader.flatMap { core.membership[$0]?.address } }
            try then(&self, .success(.leader(leader)))
        case .prepareVersion(let version):
            guard prepare(version, on: node) else { return try then(&self, .failure(PeerFailure("cannot prepare"))) }
            try then(&self, .success(.versionPrepared(nodes[node].incarnation)))
        case .call(let call): call.serve(on: process, respond: then)
        case .map, .command:
            try then(&self, .failure(PeerFailure(KvError(.failedPrecondition, "this is no controller"))))
        }
    }

    static func error(_ refusal: ControllerRefusal) -> KvError {
        let code: KvError.Code =
            switch refusal.kind {
            case .invalid: .invalidArgument
            case .notFound: .notFound
            case .precondition: .failedPrecondition
            case .busy: .busy
            }
        return KvError(code, refusal.description)
    }

    // MARK: - The map

    /// A question about the map: answered at once if there is news, or when `ControllerCore` says so.
    private mutating func lookForMap(newerThan: UInt64?, on node: Int, then: @escaping PeerContinuation) {
        readMap(on: node) { world, result in
            guard case .success(let map) = result, let newerThan, map.map({ $0.number <= newerThan }) ?? true else {
                return try Self.tell(result, &world, then)
            }
            let number = world.takeNumber()
            world.nodes[node].polls[number] = then
            let now = world.now
            try world.act(on: node) {
                $0.wait(number, newerThan: map == nil ? nil : newerThan, until: now + Self.mapWaitMax, now: now)
            }
        }
    }

    mutating func release(_ number: UInt64, on node: Int) {
        guard let then = nodes[node].polls.removeValue(forKey: number) else { return }
        readMap(on: node) { world, result in try Self.tell(result, &world, then) }
    }

    private mutating func readMap(
        on node: Int, then: @escaping (inout World, Result<ShardMap?, KvError>) throws -> Void
    ) {
        read(on: node) { world, result in
            switch result {
            case .failure(let error): try then(&world, .failure(error))
            case .success(let view):
                let map = try world.nodes[node].layout.flatMap {
                    try ControllerMachine.map(number: nil, layout: $0, in: view)
                }
                try then(&world, .success(map))
            }
        }
    }

    private static func tell(
        _ result: Result<ShardMap?, KvError>, _ world: inout World, _ then: PeerContinuation
    ) throws {
        switch result {
        case .failure(let error): try then(&world, .failure(PeerFailure(error)))
        case .success(let map?): try then(&world, .success(.map(map)))
        case .success(nil):
            try then(&world, .failure(PeerFailure(KvError(.unavailable, "the controller is not initialised yet"))))
        }
    }
}
