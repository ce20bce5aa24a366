internal import Engines
internal import FlotillaAuth
internal import FlotillaClientCore
internal import FlotillaDataModel
internal import FlotillaPipeline
internal import FlotillaRESP
internal import FlotillaSharding
internal import Keyspace
internal import RaftLog

/// The outputs of pipelines and tasks. They run inside a `World` method, so the world performs their outputs afterwards.
final class Outbox {
    var now: UInt64 = 0
    var isCalm: Bool = false
    /// The `SimulatedFiles` of all processes, by directory and full path.
    var files: [Substring: [String: [UInt8]]] = [:]
    var effects: [(node: Int, life: UInt64, perform: (inout World) throws -> Void)] = []
}

/// The environment of one simulated process's `RequestPipeline`. The simulator has one thread.
class SimulatedHost: PipelineHost, @unchecked Sendable {
    let index: Int
    let authorizer: Authorizer = Authorizer(
        AuthPolicy(), isConfirmed: true, listener: .init(requiresTLS: false, allowsAnonymous: true))
    let pauses: PauseDetector = PauseDetector()
    /// gRPC requests without a response.
    var openRequests: Int = 0
    /// The outcome of a pop or requeue is unknown for one of two accepted reasons: its session, which lasts only seconds
    /// here, has expired, or the node had no shard map and could not give it one.
    var hasLackedSession: Bool = false
    unowned let node: WorldNode
    private let life: UInt64
    let outbox: Outbox

    init(_ node: WorldNode, index: Int, _ outbox: Outbox) {
        (self.node, self.index, life, self.outbox) = (node, index, node.life, outbox)
    }

    var isAlive: Bool { node.isUp && node.life == life }

    func emit(_ effect: @escaping (inout World, _ node: Int) throws -> Void) {
        outbox.effects.append((index, life, { [index] in try effect(&$0, index) }))
    }

    var nanoseconds: UInt64 { outbox.now * 1_000_000 }
    var wallTime: UInt64 { UInt64(World.epoch + Int64(outbox.now) + node.clockOffset) }
    var clusterID: [UInt8] { node.directory.cluster }
    var address: String { node.address }

    func forward(_ request: ForwardedRequest, done: @escaping @Sendable (KvResponse) -> Void) {
        emit { world, node in
            try world.forward(request, from: node) { response in
                if request.needsOutcome, case .failed(let error) = response.result,
                    error.message.hasPrefix("the session expired")
                {
                    self.hasLackedSession = true
                }
                done(response)
            }
        }
    }

    func withRoutes(_ done: @escaping @Sendable (RoutingTable) -> Void) {
        emit { done($0.nodes[$1].frontEnd?.forwarder.state.routes ?? RoutingTable()) }
    }

    func reportLoss(from key: [UInt8], because reason: String) {
        if !hasLackedSession { emit { world, _ in try world.violate("a requeue fails: \(reason)") } }
    }

    func offload(bytes: Int, _ body: @escaping @Sendable () -> Void) {
        emit { world, node in
            world.report.redis[.largeReplies] += 1
            world.after(world.delay(8), on: node) { _ in body() }
        }
    }

    func after(milliseconds: UInt64, _ body: @escaping @Sendable () -> Void) {
        emit { world, node in world.after(milliseconds + world.delay(8), on: node) { _ in body() } }
    }

    func afterTurn(delay: UInt64, _ body: @escaping @Sendable () -> Void) {
        emit { world, node in
            if delay > 0 { world.noteHeldBatch(on: node) }
            world.after(delay / 1_000_000 + world.delay(3) - 1, on: node) { _ in body() }
        }
    }

    func runScripts(in lane: ScriptLane, _ body: @escaping @Sendable (any ScriptInterpreter) -> Void) -> Bool {
        emit { [outbox] world, node in
            world.after(world.delay(8), on: node) { world in
                // Scripts take time, so their proposals come later than their snapshot.
                let earlier = exchange(&outbox.effects, with: [])
                body(SimpleScripts())
                let outputs = exchange(&outbox.effects, with: earlier)
                world.after(world.delay(12), on: node) { _ in outbox.effects += outputs }
            }
        }
        return true
    }

    func send(_ message: WaitMessage, to address: String) {
        emit { [sender = self.address] world, node in
            guard let target = world.nodesByAddress[address] else { return }
            let (first, again) = world.arrivals(from: node, to: target)
            for case let arrival? in [first, again] {
                world.after(arrival - world.now, on: target) {
                    $0.frontEnd(of: target)?.pipeline.waits?.receive(message, from: sender)
                }
            }
        }
    }
}
