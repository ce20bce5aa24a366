internal import FlotillaHTTPService
internal import FlotillaPipeline
internal import Logging
internal import RaftHost
internal import RaftLog

extension Node {
    /// Performs the steps of a `Shutdown`, and waits until clients have their responses. `stop` follows.
    func drain(_ grpc: GRPCListener, _ http: HTTPListener?, redis: RedisListener?) async {
        var shutdown = Shutdown(work, hasRedisPeers: redis != nil && !fellows.isEmpty)
        let closeTime = ContinuousClock.now + .milliseconds(Shutdown.deadlines.close)
        repeat {
            switch shutdown.advance(now: HostClock.monotonic(), isLeader: host?.status.role == .leader) {
            case nil: break
            case .drainConnections: redis?.drain()
            case .transferLeadership: host?.handOver()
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
