internal import Bytes
internal import Engines
internal import FlotillaPlacement
internal import FlotillaSharding
internal import FlotillaTransfer
internal import Keyspace
internal import RaftLog

/// Runs the planner on a controller node, as `PlacementService` does.
extension World {
    /// Covers the pause between two balancing passes, one move, and the end of a run.
    private static let placementStepMax: UInt64 = 5_000

    mutating func plan(on node: Int, _ reports: [HostReport]) {
        guard let term = nodes[node].shell?.driver.core.term, nodes[node].pausedUntil <= now else { return }
        if managed.planners[node].map({ ($0.life, $0.term) == (nodes[node].life, term) }) != true {
            let planner = ReplicaPlanner(now: now, timing: managed.timing)
            managed.planners[node] = ManagedHosts.Planner(life: nodes[node].life, term: term, planner: planner)
        }
        for report in reports { managed.planners[node]?.planner.record(report, now: now) }
        readRegistry(on: node) { try $0.runRound($1, $2, reports, on: node) }
    }

    /// Continues only if the change is stored or has no effect.
    mutating func apply(_ change: HostChange, on node: Int, then: @escaping Continuation<HostRegistry>) {
        readRegistry(on: node) { world, stored, _ in
            var changed = stored
            try changed.apply(change)
            if changed == stored { try then(&world, stored) } else { world.store(changed, on: node, then: then) }
        }
    }

    private mutating func readRegistry(
        on node: Int, then: @escaping (inout World, HostRegistry, HeldMap) throws -> Void
    ) {
        read(on: node) { world, result in
            guard case .success(let view) = result, let layout = world.nodes[node].layout,
                let map = try ControllerMachine.map(number: nil, layout: layout, in: view)
            else { return }
            guard let stored = try world.storedRegistry(layout, in: view) else {
                return world.store(world.managed.registry, on: node)
            }
            try world.observe(stored)
            let hold = try ControllerMachine.hold(layout: layout, in: view)
            try then(&world, stored, HeldMap(map: world.mapForPlanner(map), hold: hold))
        }
    }

    func storedRegistry(_ layout: GroupLayout, in view: any ReadView) throws -> HostRegistry? {
        let index = try HostsRecord(layout, in: view)?.document.withUnsafeBytes { bigEndianNumber($0) }
        return index.map { managed.documents[Int($0)] }
    }

    private mutating func observe(_ stored: HostRegistry) throws {
        guard stored.revision > managed.registry.revision else { return }
        try checkBackups(in: stored)
        postponeEnd(ifAdvancing: stored)
        managed.registry = stored
        try createNodes(of: stored)
    }

    /// The work after a drain grows with the cluster, so a run waits while moves finish and groups are dissolved.
    ///
    /// The scenario `growth` has a fixed end, because it checks that a steady cluster moves nothing.
    private mutating func postponeEnd(ifAdvancing stored: HostRegistry) {
        func members(_ registry: HostRegistry) -> [String] {
            registry.groups.flatMap(\.replicas).filter { $0.state == .member }.map(\.name)
        }
        let end = min(now + Self.placementStepMax, managed.endMax)
        guard !options.grows, !isEnding, end > options.faultyTime + options.healingTime,
            members(stored) != members(managed.registry)
        else { return }
        options.healingTime = end - options.faultyTime
        queue.schedule(.end, at: end)
    }

    private mutating func runRound(_ stored: HostRegistry, _ held: HeldMap, _ reports: [HostReport], on node: Int)
        throws
    {
        let map = held.map
        var changed = stored
        for report in reports {
            guard let machine = managed.machines.first(where: { $0.report.id == report.id }),
                machine.report.address == report.address
            else { continue }
            if machine.registry.map(stored.supersedes) != false { machine.registry = stored }
            if changed.admit(report) != nil { try destroy(machine) }
        }
        if let change = managed.changes.first,
            (try? managed.planners[node]?.planner.check(change, of: stored, now: now)) != nil
        {
            try? changed.apply(change)
            if changed == stored { managed.changes.removeFirst() }
        }
        guard changed == stored else { return store(changed, on: node) }
        let detailed = ReplicaPlanner.addressesNeedingShards(in: stored, map: map)
        let statuses = (managed.planners[node]?.planner.addresses(in: stored) ?? []).compactMap { address in
            var response = status(at: address, for: node)
            if detailed.contains(address), let shards = try? shardStatuses(at: address) { response?.shards = shards }
            return response
        }
        if managed.planners[node]?.planner.needsSizes(map, now: now) == true {
            let responding = Set(statuses.map(\.gid)).subtracting([.controller])
            let sizes = map.shardIDs.filter { responding.contains(map[$0].gid) }.map {
                ($0, managed.shardBytes[$0] ?? 0)
            }
            managed.planners[node]?.planner.record(sizes: Dictionary(uniqueKeysWithValues: sizes), in: map, now: now)
        }
        guard
            let plan = managed.planners[node]?.planner.plan(
                stored, map: held, version: initialVersion, statuses: statuses, now: now)
        else {
            return
        }
        for activity in plan.activities where !managed.activities.contains(activity) {
            note(node, "\(activity.subject): \(activity.text)")
        }
        managed.activities = plan.activities
        if !map.moves.isEmpty || plan.registry.groups != stored.groups { managed.busyAt = now }
        try checkMigrations(of: plan, in: map)
        try checkHealth(stored, map, statuses, on: node)
        try checkSpace(for: plan.registry, after: stored, statuses, on: node)
        for action in plan.actions {
            if case .check(let replicas) = action.kind {
                compare(replicas, of: action.gid, at: action.leader, for: node)
                continue
            }
            try checkStalledRemoval(action, statuses)
            // Some requests arrive after the controller has moved on.
            queue.schedule(
                .hosts { $0.perform(action) }, at: now + delay(!isCalm && chance(10) ? 5_000 : network.delayMax))
        }
        if plan.changes(stored, map) { store(plan.registry, with: plan, on: node) }
    }

    private mutating func store(
        _ changed: HostRegistry, with plan: ReplicaPlan? = nil, on node: Int,
        then: Continuation<HostRegistry>? = nil
    ) {
        guard !isEnding else { return }
        var registry = changed
        registry.revision += 1
        let record = HostsRecord(revision: registry.revision, document: bigEndianBytes(UInt64(managed.documents.count)))
        managed.documents.append(registry)
        let command = ControllerCommand.storeHosts(
            record, joining: plan?.joining ?? [:], leaving: plan?.leaving ?? [], placing: plan?.placement)
        propose(command.encoded(requestID: []), on: node) { [registry] world, result in
            try world.act(on: node) { $0.changed() }
            guard case .success(.controller(.map)) = result, let then else { return }
            try world.observe(registry)
            try then(&world, registry)
        }
    }

    /// The planner reads only which shards a replica has.
    private func shardStatuses(at address: String) throws -> [ShardStatus] {
        guard let node = nodesByAddress[address], let layout = nodes[node].layout else { return [] }
        let view = try nodes[node].disk.observed()
        defer { view.close() }
        return try GroupReader(layout, in: view).records().filter { $1.state != .gone }.sorted { $0.key < $1.key }.map {
            ShardStatus(shard: $0, state: .serving, epoch: $1.epoch, reads: 0, writes: 0)
        }
    }

    mutating func status(at address: String, for caller: Int) -> NodeStatus? {
        guard let node = nodesByAddress[address], let core = nodes[node].shell?.driver.core,
            nodes[node].pausedUntil <= now,
            network.cut.isDisjoint(with: [.init(from: caller, to: node), .init(from: node, to: caller)]),
            !chance(network.lossPercent)
        else { return nil }
        var status = NodeStatus(
            gid: nodes[node].group, id: core.id.rawValue, address: address,
            role: core.isLeader ? .leader : core.membership.isVoter(core.id) ? .follower : .learner, term: core.term,
            commitIndex: core.commit, lastApplied: core.applied, firstIndex: core.firstIndex,
            lastIndex: core.lastPosition.index, leaderID: core.leader?.rawValue)
        status.members = core.membership.members.map {
            var member = NodeStatus.Member(id: $0.id.rawValue, address: $0.address, isVoter: $0.standing == .voter)
            member.isInactive = core.isLeader && !core.isLive($0.id)
            member.matchIndex = core.progress[$0.id]?.match ?? 0
            return member
        }
        if core.isLeader { status.forkPoints = core.forkPoints.map(ForkPoint.init) }
        if modelsHostDisks {
            status.storageBytes = Self.replicaBytes
            status.isShortOfSpace = nodes[node].fullUntil > now
        }
        if options.grows { describeSizedDisk(of: node, in: &status) }
        let marks = try? marks(node)
        if marks?.unverifiedAt != nil { status.alarms.append(.init(.unverifiedSnapshot, "")) }
        if marks?.quarantined.isEmpty != true { status.alarms.append(.init(.damagedShard, "")) }
        if hasDispute(node) { status.alarms.append(.init(.shardMismatch, "")) }
        return status
    }

    /// Runs a consistency check on the group's leader. The controller's replicas differ while a map is damaged.
    private mutating func compare(_ replicas: [UInt64], of gid: GroupID, at address: String, for controller: Int) {
        guard gid != .controller else {
            let isDamaged = now < managed.missingFromMap?.until ?? 0
            return record(isDamaged ? .differ : .agree(unchecked: []), of: replicas, in: gid, on: controller)
        }
        if let (node, life) = managed.planners[controller]?.checking[gid], nodes[node].isUp, nodes[node].life == life {
            return
        }
        guard !isEnding, let leader = nodesByAddress[address], nodes[leader].isUp, let process = nodes[leader].process,
            let comparer = process.moves?.source.comparer
        else { return }
        managed.planners[controller]?.checking[gid] = (leader, nodes[leader].life)
        process.scheduler.spawn {
            let result: ReplicaPlan.CheckResult
            do {
                let pass = try await comparer.check()
                result = pass.mismatches.isEmpty ? .agree(unchecked: pass.silent.map(\.rawValue)) : .differ
            } catch { result = .failed("\(error)") }
            process.scheduler.emit { world, _ in world.record(result, of: replicas, in: gid, on: controller) }
        }
    }

    private func record(_ result: ReplicaPlan.CheckResult, of replicas: [UInt64], in gid: GroupID, on controller: Int) {
        managed.planners[controller]?.checking[gid] = nil
        managed.planners[controller]?.planner.record(result, of: replicas, in: gid, now: now)
    }

    /// Includes the checks of `Node.change`.
    private mutating func perform(_ action: ReplicaPlan.Action) {
        guard !isEnding, let leader = nodesByAddress[action.leader], nodes[leader].group == action.gid,
            nodes[leader].pausedUntil <= now, let core = nodes[leader].shell?.driver.core, core.isLeader
        else { return }
        switch action.kind {
        case .add(let id, let address):
            let node = nodes[groups[action.gid].nodes[Int(id)]]
            guard node.isUp, node.address == address, !node.directory.hasJoined, core.membership[node.id] == nil else {
                return
            }
            post(.change(.add(node.id, address: address, incarnation: node.incarnation)), to: leader)
        case .remove(let id):
            let remaining = core.membership.voters.filter { $0.rawValue != id }
            guard core.membership[ReplicaID(id)] != nil, 2 * remaining.count(where: core.isLive) > remaining.count
            else { return }
            post(.change(.remove(ReplicaID(id))), to: leader)
        case .updateAddress(let id, let address):
            guard let node = nodesByAddress[address].map({ nodes[$0] }), node.isUp,
                core.membership[ReplicaID(id)]?.incarnation == node.incarnation
            else { return }
            post(.change(.replace(node.id, address: address, incarnation: node.incarnation)), to: leader)
        case .compact(let address): return compact(at: address)
        case .check: return
        case .transferLeadership(let id): return post(.transfer(ReplicaID(id)), to: leader)
        }
        note(leader, "\(action.kind)")
        report.changes += 1
    }
}
