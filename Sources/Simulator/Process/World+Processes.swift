internal import Engines
internal import FlotillaPlacement
internal import FlotillaSharding
internal import FlotillaTransfer
internal import Keyspace
internal import RaftLog

/// Starts a process's background tasks, and passes them the replica's events.
extension World {
    /// Production's interval, scaled like the election timeout.
    static let consistencyInterval: UInt64 = 250

    mutating func startProcess(_ node: Int, _ shell: ReplicaShell) throws {
        let process = try SimulatedProcess(node, shell, in: &self)
        nodes[node].process = process
        process.settings = transferSettings()
        guard nodes[node].group != .controller else { return }
        let (source, target, scheduler) = (
            SourceHandler(node: process), TargetHandler(node: process), process.scheduler
        )
        process.moves = (source, target)
        let arrivals = ArrivalLog(scheduler)
        let mover = DriverRunner(node: process, controllers: process.calls, target: target, arrivals: arrivals) { map in
            scheduler.emit { world, node in
                world.note(node, "receives map \(map.number)")
                world.nodes[node].map = map
                try world.updateFence(node)
                world.shareMap(on: node)
                source.adopt(map)
            }
        }
        scheduler.spawn { await mover.run() }
        scheduler.spawn { await process.throttle.run() }
        guard options.plant == nil else { return }
        scheduler.spawn { await ConsistencyMonitor(comparer: source.comparer).run() }
        observeConsistency(on: node)
    }

    /// Without managed hosts, two thirds of the runs pretend that the nodes share five hosts in two zones.
    func locality(of index: Int) -> Locality {
        let node = nodes[index]
        guard isManaged else {
            let host = (node.group.rawValue + node.id.rawValue) % 5
            return options.seed % 3 == 0 ? Locality() : Locality(host: "h\(host)", zone: "z\(host % 2)")
        }
        let host = managed.registry[group: node.group]?[replica: node.id.rawValue]?.host ?? ""
        return Locality(host: host, zone: managed.registry[host: host]?.zone ?? "")
    }

    private mutating func transferSettings() -> TransferSettings {
        var settings = TransferSettings()
        (settings.copyLimits, settings.throttleLimits) = (knobs.copying, knobs.curbing)
        (settings.moveTimeout, settings.injectedBug) = (knobs.movePatience, options.plant?.inMoves)
        settings.pageBytes = knobs.changesBytesMax
        settings.batchBytes = knobs.rowsInPiece * (60 + knobs.padding)
        settings.windowBytes = settings.batchBytes * Int(pick([1, 3, 8]))
        settings.pollInterval = Self.consistencyInterval
        settings.checkInterval = options.scenario == nil ? pick([500, 1_000, 2_000]) : 0
        // In production, a background check rarely comes between two faults.
        if pairsFaults { settings.checkInterval = 0 }
        if chance(30) { settings.checkRangeBytes = 4_096 }
        return settings
    }

    /// Call it after each round.
    mutating func followReplica(_ node: Int, _ shell: ReplicaShell) throws {
        // As in `Node.maintainFence`: an applied entry can lift a fence.
        if nodes[node].fence != nil { try updateFence(node) }
        let seen = WorldNode.Seen(
            leads: shell.driver.core.isLeader && shell.driver.core.hasCommittedInTerm, term: shell.driver.core.term,
            leader: shell.driver.core.leader, membershipIndex: shell.driver.core.membership.index,
            waitsFor: shell.driver.waitsFor)
        guard exchange(&nodes[node].seen, with: seen) != seen, let process = nodes[node].process else { return }
        let leader = seen.leader.flatMap { groups[nodes[node].group].nodes.dropFirst(Int($0.rawValue)).first }
        process.leaderAddress = leader.map { nodes[$0].address } ?? ""
        process.changeHandler?()
    }

    mutating func sendSnapshot(_ node: Int, to member: Member) {
        guard let process = nodes[node].process else { return }
        let (raft, number) = (process.raft, takeNumber())
        raft.offers[member.id] = (number, nil)
        process.scheduler.spawn {
            let isLoaded = await process.offerSnapshot(to: member)
            guard let offer = raft.offers[member.id], offer.number == number else { return }
            raft.post(.snapshotEnded(to: member.id, isLoaded ? offer.index : nil))
        }
    }
}
