package import FlotillaAuth
package import FlotillaListeners
package import FlotillaPipeline
package import FlotillaTLS
internal import FlotillaTelemetry
package import Keyspace

/// What a node says over HTTP to those who watch it: `/metrics`, `/healthz`, `/readyz`.
package struct NodeHTTP: Sendable {

    /// `nil`: it works.
    let failure: @Sendable () -> String?
    /// Empty if the node is ready.
    let readiness: @Sendable () async -> [String]
    let metrics: @Sendable () async throws -> String
    /// Whether Sentinel clients are sent to this host.
    var isMaster: @Sendable () -> Bool = { false }

    package init(
        failure: @escaping @Sendable () -> String?, readiness: @escaping @Sendable () async -> [String],
        status: @escaping @Sendable () async throws -> NodeStatus,
        memory: @escaping @Sendable () -> MemoryUsage = { MemoryUsage(held: 0, budget: 0) },
        certificates: CertificateStore? = nil, requeuer: Requeuer? = nil, watches: WatchHub? = nil
    ) {
        self.init(
            failure: failure, readiness: readiness,
            metrics: {
                var page = MetricsPage.text(try await status(), process: .now, memory: memory())
                page += MetricsPage.text(LogQueue.standardError)
                if let certificates { page += MetricsPage.text(certificates.status) }
                if let requeuer { page += MetricsPage.text(requeuer.counts) }
                if let watches { page += MetricsPage.text(watches) }
                return page
            })
    }

    init(
        failure: @escaping @Sendable () -> String?, readiness: @escaping @Sendable () async -> [String],
        metrics: @escaping @Sendable () async throws -> String
    ) {
        (self.failure, self.readiness, self.metrics) = (failure, readiness, metrics)
    }

    /// A path without a permission is not served.
    package static let routes: KeyValuePairs<String, Permission> = [
        "/metrics": .monitor, "/healthz": .anyone, "/readyz": .anyone, "/masterz": .anyone,
    ]

    package func answer(_ question: HTTPQuestion, access: AccessControl) async -> HTTPAnswer {
        guard let route = Self.routes.first(where: { $0.key == question.path }) else {
            let paths: [String] = Self.routes.map(\.key)
            return .text(404, "not found; available paths: \(paths.joined(separator: ", "))\n")
        }
        if let refusal = await access.refusal(of: question, needing: route.value) { return refusal }
        guard question.method == "GET" else {
            return HTTPAnswer(
                405, type: "text/plain; charset=utf-8", headers: [("Allow", "GET, HEAD")],
                body: .bytes(Array("only GET and HEAD are allowed\n".utf8)))
        }
        if question.path == "/healthz" {
            guard let failure = failure() else { return .text(200, "ok\n") }
            return .text(503, "\(failure)\n")
        }
        if question.path == "/masterz" { return isMaster() ? .text(200, "ok\n") : .text(503, "not the master\n") }
        if question.path == "/metrics" {
            do {
                return .text(200, try await metrics(), type: MetricsText.contentType)
            } catch { return .text(503, "no status: \(error)\n") }
        }
        let obstacles = await readiness()
        return obstacles.isEmpty ? .text(200, "ok\n") : .text(503, obstacles.map { "\($0)\n" }.joined())
    }

}
