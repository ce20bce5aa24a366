internal import Engines
internal import FlotillaPlacement
internal import FlotillaServer
internal import Keyspace

/// Builds the command line of a managed replica.
struct ReplicaArguments {
    /// A controller stores little, so it is sized as one of this many nodes.
    private static let controllerShares: Int = 16

    let options: HostOptions
    let registry: HostRegistry
    let replica: ManagedReplica

    var shares: Int {
        replica.gid == .controller ? Self.controllerShares : replica.host.map(registry.memoryShares) ?? 1
    }

    func words(directory: String, engine: EngineName, bootstraps: Bool) throws -> [String] {
        let port = Address(replica.address)?.port ?? 0
        let listen = Address(host: try options.gateway.validated().host, port: port)
        let peers = bootstraps ? [replica.address] : Set(registry[group: replica.gid]?.addresses ?? []).sorted()
        var words = [
            replica.gid == .controller ? "controller" : "group", "serve", "--id=\(replica.id)", "--db=\(directory)",
            "--engine=\(engine)", "--listen=\(listen)", "--cluster=\(peers.joined(separator: ","))",
            "--nodes-per-host=\(shares)", "--exit-with-parent", "--managed",
        ]
        if !bootstraps { words.append("--joining-address=\(replica.address)") }
        words += options.nodeFlags + timeoutFlags
        guard replica.gid != .controller else { return words + ["--shards=\(registry.settings.shards)"] }
        // The host redirects to the controller even after all its replicas have moved.
        let controllers = registry.controllers + [options.address]
        words += ["--gid=\(replica.gid)", "--controllers=\(controllers.joined(separator: ","))"] + options.groupFlags
        if engine == options.engine { words += options.engineFlags }
        return words + memoryFlags + redisFlags(port: port + 1)
    }

    /// No key request waits for the controller, so it trades failover time for a lower idle load.
    private var timeoutFlags: [String] {
        let factor = replica.gid == .controller ? 3 : 1
        return [
            "--heartbeat-interval=\(min(factor * options.gateway.heartbeatInterval, 10_000))",
            "--election-timeout=\(min(factor * options.gateway.electionTimeout, 60_000))",
        ]
    }

    private var memoryFlags: [String] {
        [
            options.cacheSize.map { "--cache-size=\(max($0 / shares, EngineTuning.cacheMebibytesRange.lowerBound))" },
            // The gateway has the other half.
            options.memoryBudget.map {
                "--memory-budget=\(max($0 / 2 / shares, ServeOptions.memoryBudgetRange.lowerBound))"
            },
        ].compactMap(\.self)
    }

    private func redisFlags(port: Int) -> [String] {
        guard registry.settings.redisMode == .cluster else { return [] }
        let advertised = options.gateway.respAdvertised.map {
            ["--resp-advertise=\(Address(host: $0.host, port: port))"]
        }
        return ["--resp-port=\(port)"] + options.redisFlags + (advertised ?? [])
    }
}
