package import FlotillaListeners
internal import FlotillaPipeline
internal import FlotillaTLS
internal import FlotillaTelemetry
internal import FlotillaTransfer
internal import Keyspace
internal import Logging
internal import Synchronization

extension Gateway {
    /// Serves `/metrics`, `/healthz`, `/readyz` and `/masterz` until `stop`, if the gateway has an HTTP port.
    ///
    /// - Parameters:
    ///   - replicas: the addresses of the replicas that should run on this host, by name.
    ///   - clusterMetrics: a page to append to those of the processes.
    ///   - fallback: serves all other paths, and checks their permissions.
    package func serveHTTP(
        replicas: @escaping @Sendable () async -> [String: String],
        clusterMetrics: @escaping @Sendable () async -> String,
        refuse: @escaping @Sendable (_ status: Int, _ reason: String) -> HTTPAnswer,
        fallback: @escaping @Sendable (HTTPQuestion) async -> HTTPAnswer
    ) async throws {
        let options = state.options
        guard let port = options.httpPort else { return }
        var pages = NodeHTTP(
            failure: { nil }, readiness: { await self.state.readinessProblems() },
            metrics: {
                async let cluster = clusterMetrics()
                return await self.metrics(of: replicas()) + cluster
            })
        pages.isMaster = { self.discovery.isMaster }
        let listener = try await HTTPListener(
            Address(host: options.validated().host, port: port), tls: options.tls, connectionsMax: descriptors.http,
            memory: memory.peers, refuse: refuse
        ) { [state, pages] request in
            guard NodeHTTP.routes.contains(where: { $0.key == request.path }) else { return await fallback(request) }
            state.work.begin(.request)
            defer { state.work.end(.request) }
            return await pages.answer(request, access: state.access)
        }
        http.withLock { $0 = listener }
        state.log.notice(
            "serving the dashboard and metrics on \(options.tls == nil ? "http" : "https")://\(listener.endpoint)")
    }

    private func metrics(of addresses: [String: String]) async -> String {
        let pages = await addresses.concurrentMap { name, address in
            let text = await self.replicas.metrics(of: address)
            return (name: name, text: text)
        }
        var merged = MergedMetrics()
        merged.add(ownMetrics, replica: "gateway")
        for (name, text) in pages.sorted(by: { $0.name < $1.name }) {
            var page = MetricsText()
            page.gauge("flotilla_replica_up", "Whether the replica responds to its host.", text == nil ? 0 : UInt64(1))
            merged.add(page.text + (text ?? ""), replica: name)
        }
        return merged.text
    }

    private var ownMetrics: String {
        var page = MetricsText()
        MetricsPage.redis(meters.report, &page)
        page.gauge("flotilla_tunnels", "Client connections that the host forwards.", UInt64(tunnels.count))
        page.counter("flotilla_tunnels_refused_total", "Tunnels refused at the host's limit.", tunnels.turnedAway)
        MetricsPage.process(
            .now, startedAt: state.startedAt, MemoryUsage(held: memory.held, budget: memory.bytes), &page)
        let certificates = state.options.tls.map { MetricsPage.text($0.certificates.status) } ?? ""
        return page.text + certificates + MetricsPage.text(LogQueue.standardError)
            + MetricsPage.text(pipeline.requeuer.counts) + MetricsPage.text(watches)
    }
}
