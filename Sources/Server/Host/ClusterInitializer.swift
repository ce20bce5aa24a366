internal import Client
internal import FlotillaPlacement
internal import FlotillaServer
internal import Keyspace

/// Executes `flotilla init` on a host, as its `InitSurvey` decides.
struct ClusterInitializer: Sendable {
    let own: HostIdentity
    let options: HostOptions
    let peers: StatusClient

    /// Returns the first registry. The other hosts fetch it from their peers.
    func run(_ request: InitRequest) async throws -> HostRegistry {
        let settings = request.settings()
        if let problem = settings.problem { throw KvError(.invalidArgument, problem) }
        let keepsBackupReplicas = request.from != nil && request.replicas == nil
        var survey = InitSurvey(
            on: own, creating: HostRegistry(id: request.id, settings: settings),
            hostsMin: keepsBackupReplicas ? 1 : settings.replicas,
            uptimeMin: TimerOverride.initWait.milliseconds ?? InitSurvey.rejoinTime)
        while true {
            switch try survey.next() {
            case .identify(let address):
                do {
                    survey.record(try await peers.send(HostRPC.identify, IdentifyRequest(), to: address), at: address)
                } catch { survey.record(failure: error.message, at: address) }
            case .wait(let milliseconds): try await Task.sleep(for: .milliseconds(milliseconds))
            case .join(let registry): return registry
            case .create(let registry, let arbiter): return try await create(registry, for: request, arbiter: arbiter)
            }
        }
    }

    private func create(_ hosts: HostRegistry, for request: InitRequest, arbiter: String) async throws -> HostRegistry {
        // An adopted controller decides between concurrent commands itself.
        if let controllers = request.adopt { return try await adopt(controllers, into: hosts) }
        var registry = hosts
        if let location = request.from {
            try await RestoreSurvey(options: options, peers: peers).seed(&registry, from: location, for: request)
        } else {
            registry.assign(.controller, to: own.id, as: .initial)
        }
        do { _ = try await peers.send(HostRPC.claim, registry, to: arbiter) } catch { throw KvError(error) }
        return registry
    }

    private func adopt(_ controllers: [String], into registry: HostRegistry) async throws -> HostRegistry {
        var group = ManagedGroup(gid: .controller, isJoined: true)
        group.adoptedAddresses = controllers
        var report = HostReport(id: own.id, address: own.address, zone: own.zone)
        (report.registryID, report.seed) = (registry.id, registry)
        report.seed?.groups = [group]
        // The operator moves the clients first.
        report.seed?.isPaused = true
        let client = ControllerClient(
            endpoints: controllers, deadline: .seconds(5), security: options.gateway.clientSecurity)
        let response: ReportResponse
        do { response = try await client.report(report) } catch {
            throw KvError(
                .failedPrecondition,
                "cannot adopt the cluster: \(error.message) (it must run this release, with the upgrade finalized)")
        }
        guard let stored = response.registry else { throw KvError(.failedPrecondition, response.rejection ?? "") }
        return stored
    }
}

extension KvError {
    init(_ error: ClientError) {
        self.init(error.code == .unavailable ? .unavailable : .failedPrecondition, error.message)
    }
}
