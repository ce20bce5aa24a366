internal import FlotillaListeners
internal import FlotillaPipeline
internal import FlotillaTransfer
internal import Logging
internal import RaftHost
internal import RaftLog

extension Node {
    /// `stop` follows.
    func drain(_ grpc: GRPCListener, _ http: HTTPListener?, redis: RedisListener?) async {
        var shutdown = Shutdown(work, hasRedisPeers: redis != nil && !fellows.isEmpty)
        await shutdown.perform(
            grpc, http, redis, log: log, isLeader: { host?.status.role == .leader }, transfer: { host?.handOver() })
    }
}

extension Shutdown {
    /// Performs all steps, and waits until clients have their responses.
    mutating func perform(
        _ grpc: GRPCListener, _ http: HTTPListener?, _ redis: RedisListener?, log: Logger,
        isLeader: () -> Bool = { false }, transfer: () -> Void = {}
    ) async {
        let closeTime = ContinuousClock.now + .milliseconds(Shutdown.deadlines.close)
        repeat {
            switch advance(now: HostClock.monotonic(), isLeader: isLeader()) {
            case nil: break
            case .redirectClients:
                redis?.drain()
                await grpc.redirectClients(within: .seconds(1))
            case .drainConnections: redis?.drain()
            case .transferLeadership: transfer()
            case .closeConnections: redis?.stop()
            case .stop(let isComplete):
                if !isComplete { log.warning("stopping with unfinished requests; their outcome is unknown") }
                let deadline = max(closeTime, .now + .milliseconds(500))
                await grpc.flush(until: deadline)
                await http?.flush(until: deadline)
                return
            }
        } while (try? await Task.sleep(for: .milliseconds(Shutdown.pollInterval))) != nil
    }
}
