internal import FlotillaSharding
internal import FlotillaTransfer
internal import Keyspace

/// A request whose handler runs as a task of the receiving process. As in gRPC, it is cancelled once the caller is gone.
final class RemoteCall: @unchecked Sendable {
    typealias Handler<Value> = @Sendable (SimulatedProcess) async throws -> Value

    private static let cancellationDelay: UInt64 = 100

    let name: String
    var isAbandoned: Bool = false
    private let handler: Handler<any Sendable>

    init(_ name: String, _ handler: @escaping Handler<any Sendable>) { (self.name, self.handler) = (name, handler) }

    func serve(on process: SimulatedProcess, respond: @escaping PeerContinuation) {
        nonisolated(unsafe) var pending: PeerContinuation? = respond
        let task = process.scheduler.spawn { [handler] in
            let result: PeerResult
            do { result = .success(.value(try await handler(process))) } catch {
                if let error = error as? KvError, error.code == .internal {
                    process.scheduler.emit { try $0.violate("\($0.nodes[$1].name): \(error.message)") }
                }
                result = .failure(PeerFailure(refusal(in: error) ?? KvError(.internal, reason(of: error))))
            }
            process.scheduler.emit { world, _ in try pending.take()?(&world, result) }
        }
        func watch(_ world: inout World, _ node: Int) {
            guard pending != nil else { return }
            if isAbandoned { task.cancel() } else { world.after(Self.cancellationDelay, on: node) { watch(&$0, node) } }
        }
        process.scheduler.emit(watch)
    }
}

/// A process's requests over the simulated network.
struct SimulatedPeers: Sendable {
    static let longTimeout: UInt64 = 600_000

    let process: SimulatedProcess

    var scheduler: VirtualRuntime { process.scheduler }

    func call<Value: Sendable>(
        _ name: String, at address: String, timeout: UInt64 = longTimeout, isWatched: Bool = true,
        _ handler: @escaping RemoteCall.Handler<Value>
    ) async throws -> Value {
        let call = RemoteCall(name) { try await handler($0) }
        defer { call.isAbandoned = true }
        return try await scheduler.suspend { world, node, resume in
            guard let peer = world.nodesByAddress[address] else { return resume(.failure(PeerFailure("no such node"))) }
            world.ask(.call(call), at: peer, by: node, within: timeout, isWatched: isWatched) { _, result in
                resume(Self.value(of: result))
            }
        }
    }

    func call<Value: Sendable>(
        _ name: String, leaderOf source: inout SourceGroup,
        _ handler: @escaping @Sendable (SourceHandler) async throws -> Value
    ) async throws -> Value {
        let call = RemoteCall(name) { [party = source.party] in try await handler($0.moves(of: party).source) }
        defer { call.isAbandoned = true }
        let (value, leader): (Value, String) = try await scheduler.suspend { [source] world, node, resume in
            try world.askLeader(
                .call(call), of: source.addresses, first: source.leader, by: node, within: Self.longTimeout
            ) {
                _, result, address in resume(Self.value(of: result).map { ($0, address) })
            }
        }
        source.leader = leader
        return value
    }

    private static func value<Value>(of result: PeerResult) -> Result<Value, any Error> {
        Result {
            guard case .value(let value as Value) = try result.get() else { throw PeerFailure("unexpected response") }
            return value
        }
    }
}

extension SimulatedProcess {
    func moves(of addressee: Party) throws -> (source: SourceHandler, target: TargetHandler) {
        try check(addressee)
        guard let moves else { throw KvError(.failedPrecondition, "a controller node has no shards") }
        return moves
    }
}
