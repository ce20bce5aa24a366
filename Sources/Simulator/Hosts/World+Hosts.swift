internal import Engines
internal import FlotillaPlacement
internal import Keyspace
internal import RaftLog

/// Supervises replicas, as `HostAgent` does.
extension World {
    private static let supervisionInterval: UInt64 = 100

    var isManaged: Bool { options.hosts > 0 }

    /// Includes deposed leaders.
    var controllerLeaders: [Int] { groups[.controller].nodes.filter { nodes[$0].shell?.driver.core.isLeader == true } }

    mutating func startHosts() throws {
        if let violation = InitSimulation.run(seed: options.seed) { try violate(violation) }
        if !options.recoversHost, !options.grows, !pairsFaults { try scheduleBackups() }
        managed.registry.settings.replaceAfterSeconds = 2
        managed.registry.nextGroupID = 1
        managed.endMax = options.faultyTime + 3 * options.healingTime
        for number in 0..<options.hosts { _ = managed.registry.admit(addHost(zone: "z\(number % 3)").report) }
        if options.grows { startGrowth() }
        managed.registry.assign(.controller, to: managed.machines[0].report.id, as: .initial)
        managed.machines[0].registry = managed.registry
        try createNodes(of: managed.registry)
        administrator.isJoined = true
        queue.schedule(.hosts { try $0.superviseHosts() }, at: 1)
        if options.grows { return }
        if pairsFaults { return scheduleFaultPair() }
        if options.recoversHost { return scheduleHostLoss() }
        queue.schedule(
            .hosts { try $0.options.wipesReadyHosts ? $0.replaceNextHost() : $0.injectHostFault() }, at: 3_000)
        scheduleSmallHost()
    }

    @discardableResult
    func addHost(zone: String, address: String? = nil) -> ManagedHosts.Machine {
        let id = "h\(managed.machines.count)"
        let machine = ManagedHosts.Machine(HostReport(id: id, address: address ?? "\(id):1000", zone: zone))
        managed.machines.append(machine)
        note(at: id, "starts at \(machine.report.address) in zone \(zone)")
        return machine
    }

    /// Group and replica IDs are consecutive, so they are also positions.
    mutating func createNodes(of registry: HostRegistry) throws {
        for replica in registry.groups.flatMap(\.replicas) {
            if replica.gid.rawValue == groups.count { groups.append(WorldGroup(gid: replica.gid, founders: 1)) }
            let isNext = replica.id == groups[replica.gid].nodes.count
            guard isNext || managed.forgotten.contains(node(of: replica)) else { continue }
            if managed.machines.contains(where: {
                $0.report.id == replica.host && $0.oldDirectories.contains(replica.name)
            }) {
                try violate("the new replica \(replica.name) takes over a directory from before the recovery")
            }
            let node = try addNode(Int(replica.id), of: replica.gid, at: replica.address)
            if isNext { groups[replica.gid].nodes.append(node) }
            groups[replica.gid].nodes[Int(replica.id)] = node
            guard replica.id == 0 else { continue }
            (groups[replica.gid].knowledge, managed.memberships[replica.gid]) = (GroupKnowledge(), nil)
            foundAnew(replica.gid)
        }
        report.nodes = nodes.count
    }

    func node(of replica: ManagedReplica) -> Int { groups[replica.gid].nodes[Int(replica.id)] }

    /// The node is not expected to run any more.
    func isRetired(_ node: Int) -> Bool {
        isManaged && managed.registry[group: nodes[node].group]?[replica: nodes[node].id.rawValue]?.state.runs != true
    }

    private mutating func superviseHosts() throws {
        guard !isEnding else { return }
        queue.schedule(.hosts { try $0.superviseHosts() }, at: now + Self.supervisionInterval)
        administrator.map = maps.last
        var reports: [HostReport] = []
        for machine in managed.machines where !machine.isDestroyed && machine.downUntil <= now {
            let report = try supervise(machine)
            if machine.silentUntil <= now { reports.append(report) }
            runBackups(on: machine)
        }
        for node in controllerLeaders {
            plan(on: node, reports.filter { _ in !chance(network.lossPercent) })
        }
        try checkGroupSizes()
        try checkSetAsideDirectories()
        try checkLostWritesAreKept()
    }

    private mutating func supervise(_ machine: ManagedHosts.Machine) throws -> HostReport {
        var report = machine.report
        report.freeBytes = try measureSizedDisk(of: machine) ?? measureDisk(of: machine)
        guard let registry = machine.registry.map(managed.moved.applied) else { return report }
        report.revision = registry.revision
        for name in machine.oldDirectories { report.replicas[name] = HostReport.Replica(.stopped, engine: "") }
        let assigned = registry.replicas(on: report.id)
        for node in Set(machine.supervision.keys).subtracting(assigned.map(node(of:))).sorted() {
            try crash(node, powerFails: false)
            machine.supervision[node] = nil
        }
        for replica in assigned where !managed.deleted.contains(node(of: replica)) {
            report.replicas[replica.name] = try supervise(replica, on: machine, by: registry)
        }
        return report
    }

    private mutating func supervise(
        _ replica: ManagedReplica, on machine: ManagedHosts.Machine, by registry: HostRegistry
    )
        throws -> HostReport.Replica
    {
        let node = node(of: replica)
        var supervision = machine.supervision[node] ?? ReplicaSupervision()
        defer { machine.supervision[node] = supervision }
        if replica.state.runs, try advanceConversion(of: node) {
            var converting = HostReport.Replica(.preparing, engine: "memory")
            converting.restart = .convert
            return converting
        }
        // Faults are far more frequent here, so the restart backoff runs faster.
        let time = 10 * now
        if managed.outdated.contains(node) { supervision.failed("it is outdated", isPermanent: true, now: time) }
        if supervision.isRunning, !nodes[node].isUp { supervision.failed("it crashed", now: time) }
        let forkPoints = registry[group: replica.gid]?.forkPoints ?? []
        var step = supervision.next(
            replica.state, hasDirectory: managed.directories[node] == nodes[node].incarnation,
            hadDirectory: managed.directories[node] != nil, hasForkPoints: !forkPoints.isEmpty, now: time)
        if step == nil, registry[group: replica.gid]?.restarting == replica.id, machine.restarts.remove(node) != nil {
            (step, managed.conversions[node]) = (.stop, (ConversionState(), true))
        }
        switch step {
        case .start(let bootstraps):
            note(node, "starts on \(machine.report.id)")
            if nodesByAddress[nodes[node].address] == node { nodesByAddress[nodes[node].address] = nil }
            (nodes[node].address, nodes[node].heardAt) = (replica.address, [:])
            (managed.directories[node], nodesByAddress[replica.address]) = (nodes[node].incarnation, node)
            nodes[node].forkPoints = forkPoints
            let peers = bootstraps ? nil : registry[group: replica.gid]?.replicas.filter(\.state.runs)
            do { try start(node, joining: peers) } catch let error as EngineError { try stop(node, error) }
        case .stop:
            try crash(node, powerFails: false)
            supervision.stopped()
        case .compare:
            try compareDirectory(of: node, with: forkPoints)
            supervision.stopped()
        case .delete:
            try checkDeletion(of: node)
            managed.deleted.insert(node)
            report.replicasDeleted += 1
        case nil: break
        }
        var result = HostReport.Replica(supervision.condition, engine: "memory")
        result.restart = machine.restarts.contains(node) || managed.conversions[node] != nil ? .convert : nil
        return result
    }
}
