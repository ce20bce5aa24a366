internal import FlotillaAdmission
internal import Keyspace
internal import Logging

extension LocalGroup {
    /// Serves Redis' clients on the node's own address, if it was told a port.
    func serveRedis(
        through pipeline: RequestPipeline, _ broker: PubSubBroker, _ waits: WaitCoordinator, connectionsMax: Int,
        memory: MemoryBudget, meters: RedisMeters,
        status: @escaping @Sendable () async throws -> NodeStatus
    ) async throws -> RedisListener? {
        let options = node.options
        guard let port = options.respPort else { return nil }
        let endpoint = try options.validated()
        let desk = RedisDesk(
            self, pipeline, broker, waits, password: options.respPassword, memory: memory.clients,
            meters: meters, status: status)
        let listener = try await RedisListener(
            Address(host: endpoint.host, port: port), tls: options.tls, connectionsMax: connectionsMax, desk: desk)
        // Where others know this node, which may listen on all of its addresses.
        let host = Address(options.address)?.host ?? endpoint.host
        node.servesRESP(at: options.respAdvertised ?? Address(host: host, port: listener.endpoint.port))
        node.log.info("serving Redis clients on \(listener.endpoint)")
        return listener
    }
}
