internal import FlotillaListeners
internal import FlotillaPipeline
internal import FlotillaTLS
internal import Keyspace
internal import Logging
internal import RaftLog

extension StatusService {
    func pages(memory: MemoryBudget, watches: WatchHub, requeuer: Requeuer? = nil) -> NodeHTTP {
        NodeHTTP(
            failure: { node.failure?.description }, readiness: { await node.readinessProblems() },
            status: { try await status() },
            memory: { MemoryUsage(held: memory.held, budget: memory.bytes) },
            certificates: node.options.tls?.certificates, requeuer: requeuer, watches: watches)
    }

    /// Serves metrics and health on the node's own address, if it was told a port.
    func serveHTTP(
        _ http: NodeHTTP, connectionsMax: Int, memory: MemoryBudget
    ) async throws -> HTTPListener? {
        let options = node.options
        guard let port = options.httpPort else { return nil }
        let endpoint = try options.validated()
        let listener = try await HTTPListener(
            Address(host: endpoint.host, port: port), tls: options.tls, connectionsMax: connectionsMax,
            memory: memory.peers
        ) {
            node.work.begin(.request)
            defer { node.work.end(.request) }
            return await http.answer($0, access: node.access)
        }
        node.servesHTTP(at: listener.endpoint)
        let scheme: String = options.tls == nil ? "http" : "https"
        node.log.info("serves /metrics, /healthz and /readyz on \(scheme)://\(listener.endpoint)")
        return listener
    }
}
