internal import FlotillaAuth
internal import FlotillaListeners
public import Keyspace
public import Logging
internal import Synchronization

/// The dashboard: looks at the cluster again and again, and shows it to browsers. A client like any other; it holds
/// nothing that can't be had anew, but for the history that it has seen.
public final class DashboardServer: Sendable {
    private let listener: HTTPListener
    private let site: DashboardSite

    /// Where it listens, with the port that the system chose for port 0.
    public var endpoint: Address { listener.endpoint }

    /// Binds, and begins to look. Throws `ListenError`.
    public init(_ options: DashboardOptions, version: String, log: Logger) async throws {
        let site = DashboardSite(options, version: version, log: log)
        listener = try await HTTPListener(
            options.listen, tls: options.tls, connectionsMax: DescriptorBudget.httpAlone(limit: OpenFiles.raise()),
            refuse: Routes.refusal
        ) { await site.answer($0) }
        self.site = site
        site.startPolling(slowsDown: false)
    }

    public func stop() {
        site.stop()
        listener.stop()
    }
}

/// The model, shared between the one who looks and those who answer.
final class ClusterView: Sendable {
    private let model: Mutex<ClusterModel>

    init(_ settings: DashboardSettings) {
        model = Mutex(ClusterModel(settings: settings))
    }

    func take(_ observation: Observation) { model.withLock { $0.observe(observation) } }
    func record(_ check: Answer.Content) { model.withLock { $0.record(check) } }

    /// Values share their storage: a copy costs nothing, and who reads it keeps nobody waiting.
    var current: ClusterModel { model.withLock { $0 } }

    /// The model without the hot keys that a user may not read.
    func current(for rights: Rights) -> ClusterModel {
        var visible: ClusterModel = current
        visible.isKeyVisible = { rights.canRead($0) }
        return visible
    }

    /// The newest state as a server-sent event.
    func frame(for rights: Rights) throws -> [UInt8] {
        // JSON in one line: strings have no raw line ends.
        Array("event: dashboard\ndata: ".utf8) + (try HTTPAnswer.encoded(current(for: rights).dashboard()))
            + Array("\n\n".utf8)
    }
}
