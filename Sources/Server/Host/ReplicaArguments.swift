internal import Engines
internal import FlotillaPlacement
internal import FlotillaServer
internal import Keyspace

/// Builds the command line of a managed replica.
struct ReplicaArguments {
    let options: HostOptions
    let registry: HostRegistry
    let replica: ManagedReplica

    var share: HostMemory.Share { options.memory.share(of: replica.gid, on: replica.host, in: registry) }
    var forkPoints: [ForkPoint] { registry[group: replica.gid]?.forkPoints ?? [] }

    func words(directory: String, engine: EngineName, bootstraps: Bool) throws -> [String] {
        let port = Address(replica.address)?.port ?? 0
        let listen = Address(host: try options.gateway.validated().host, port: port)
        let members = bootstraps ? [replica] : registry[group: replica.gid]?.replicas.filter(\.state.runs) ?? []
        let peers = members.map(\.address)
        var words = [
            replica.gid == .controller ? "controller" : "group", "serve", "--id=\(replica.id)", "--db=\(directory)",
            "--engine=\(engine)", "--listen=\(listen)", "--cluster=\(peers.joined(separator: ","))",
            "--nodes-per-host=\(share.neighbors)", "--cache-size=\(share.cache)", "--memory-share=\(share.budget)",
            "--exit-with-parent", "--managed",
        ]
        if let host = replica.host { words.append("--on-host=\(host)") }
        if !options.zone.isEmpty { words.append("--in-zone=\(options.zone)") }
        if !bootstraps { words += ["--joining-address=\(replica.address)"] + members.map { "--member-id=\($0.id)" } }
        words += options.nodeFlags + timeoutFlags + forkPoints.map { "--fork-point=\($0)" }
        guard replica.gid != .controller else { return words + ["--shards=\(registry.settings.shards)"] }
        // The host redirects to the controller even after all its replicas have moved.
        let controllers = registry.controllers + [options.address]
        words += ["--gid=\(replica.gid)", "--controllers=\(controllers.joined(separator: ","))"] + options.groupFlags
        return words + engineFlags(for: engine) + redisFlags(port: port + 1)
    }

    /// No key request waits for the controller, so it trades failover time for a lower idle load.
    private var timeoutFlags: [String] {
        let factor = replica.gid == .controller ? 3 : 1
        return [
            "--heartbeat-interval=\(min(factor * options.gateway.heartbeatInterval, 10_000))",
            "--election-timeout=\(min(factor * options.gateway.electionTimeout, 60_000))",
        ]
    }

    /// Leaves out the buffer sizes that exceed the replica's cache.
    private func engineFlags(for engine: EngineName) -> [String] {
        var kept: [String] = []
        // An option that lowers a size may make space for one that precedes it.
        for added in [options.engineOptions] + options.engineOptions.map({ [$0] }) where engine == options.engine {
            let tuning = try? EngineTuning(
                engine, cacheBytes: share.cache << 20, cores: 1, openFiles: 1, options: kept + added)
            if tuning != nil { kept += added }
        }
        return kept.map { "--engine-option=\($0)" }
    }

    private func redisFlags(port: Int) -> [String] {
        guard registry.settings.redisMode == .cluster else { return [] }
        let advertised = options.gateway.respAdvertised.map {
            ["--resp-advertise=\(Address(host: $0.host, port: port))"]
        }
        return ["--resp-port=\(port)"] + options.redisFlags + (advertised ?? [])
    }
}
