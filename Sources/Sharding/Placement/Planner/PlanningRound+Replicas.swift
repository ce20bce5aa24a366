internal import Keyspace

/// Decides which group gets a new replica, and on which host.
extension PlanningRound {
    /// In order of priority.
    private enum Need: Comparable {
        case replaceLost, addMissing, drain
    }

    /// Free space that a host needs beyond the size of a new replica.
    private static let spareBytes: ClosedRange<UInt64> = (64 << 20)...(1_536 << 20)

    /// Only groups with data count. One that is paused or has no leader makes no progress and must not block the others.
    private var mayRebuild: Bool {
        let running = registry.groups.count { group in
            group.isJoined && isChangeable(group.gid) && !group.joining.isEmpty
        }
        return running < concurrencyMax
    }

    /// The group has a leader and no dispute.
    func isChangeable(_ gid: GroupID) -> Bool { planner.views[gid] != nil && planner.disputes[gid] == nil }

    /// No host has just appeared, and none with replicas is down.
    var areHostsSettled: Bool {
        let latest = usableHosts.compactMap { planner.contacts[$0.id]?.upSince }.max() ?? now
        return now >= latest + planner.timing.settleTime && outage.down == 0
    }

    mutating func awaitSettledHosts(_ subject: String) -> Bool {
        if !areHostsSettled { note(subject, "rebalancing starts once all hosts have been up for a few seconds") }
        return areHostsSettled
    }

    /// Returns the groups that have all their replicas in good health.
    ///
    /// - Parameter dissolving: groups whose healthy replicas stay on draining hosts.
    mutating func startRepairs(of groups: [ManagedGroup], dissolving: [GroupID]) -> [ManagedGroup] {
        var needs: [(need: Need, healthy: Int, group: ManagedGroup, old: ManagedReplica?)] = []
        var complete: [ManagedGroup] = []
        for group in groups {
            let healthy = planner.views[group.gid]?.healthy(group.members) ?? []
            let unhealthy = group.members.filter { !healthy.contains($0) }
            for replica in group.members {
                guard let report = report(of: replica), report.condition == .running else { continue }
                if let problem = report.problem { wait(group.name, "on \(place(of: replica)), \(problem)") }
                if report.restart == .convert, group.members.count < wanted {
                    wait(group.name, "the conversion on \(place(of: replica)) needs all \(counted(wanted, "replica"))")
                }
            }
            if let lost = group.members.first(where: isLost) {
                needs.append((.replaceLost, healthy.count, group, lost))
            } else if let replica = group[replica: group.restarting] {
                let verb = report(of: replica)?.restart == .convert ? "converting" : "restarting"
                note(group.name, "\(verb) the replica on \(place(of: replica))")
            } else if group.members.count < wanted {
                needs.append((.addMissing, healthy.count, group, nil))
            } else if let full = unhealthy.first(where: isShortOfSpace), bestHost(for: group, replacing: full) != nil {
                needs.append((.drain, healthy.count, group, full))
            } else if unhealthy.count == 1, hasStalled(unhealthy[0]) {
                wait(group.name, "the replica on \(place(of: unhealthy[0])) has stalled; check its disk")
                needs.append((.drain, healthy.count, group, unhealthy[0]))
            } else if let replica = unhealthy.first(where: { !mustMove($0) }) {
                explainWait(for: replica, of: group)
            } else if let moving = unhealthy.first ?? group.members.first(where: mustMove) {
                if unhealthy.isEmpty, dissolving.contains(group.gid) { continue }
                needs.append((.drain, healthy.count, group, moving))
            } else {
                complete.append(group)
            }
        }
        for (need, _, group, old) in needs.sorted(by: { ($0.need, $0.healthy) < ($1.need, $1.healthy) }) {
            start(need, of: group, replacing: old)
        }
        addSecondLearners()
        return complete
    }

    /// Two voters stop when either fails, so a sole voter gets two learners, which it promotes together.
    private mutating func addSecondLearners() {
        for group in registry.groups where wanted >= 3 && group.members.count == 1 && group.joining.count == 1 {
            guard isChangeable(group.gid), let target = bestHost(for: group, replacing: nil) else { continue }
            addReplica(to: group, on: target, replacing: nil)
        }
    }

    private mutating func explainWait(for replica: ManagedReplica, of group: ManagedGroup) {
        let subject = "the replica on \(place(of: replica))"
        if isShortOfSpace(replica) {
            return wait(group.name, "\(subject) has too little disk space to catch up; free some, or add a host")
        }
        if case let time = stallTime(of: replica), time >= planner.timing.hostTimeout {
            let when = hasStalled(replica) ? "once the others are ready" : "in \((replaceAfter - time + 999) / 1_000) s"
            return wait(group.name, "\(subject) has stalled; check its disk; it is replaced \(when)")
        }
        guard let missing = missingTime(of: replica) else { return note(group.name, "\(subject) is not ready") }
        if report(of: replica)?.condition == .failed { return note(group.name, "\(subject) has failed") }
        if report(of: replica)?.condition == .running, missing < planner.timing.hostTimeout {
            return note(group.name, "\(subject) is not ready")
        }
        let hasHost = !freeHosts(for: group, replacing: replica).isEmpty || host(of: replica).map(isDown) == false
        let outlook =
            isMassOutage
            ? "healing is paused because \(outage.down) of \(outage.total) hosts are down; start them, or run "
                + "`flotilla host remove HOST` for those that are lost"
            : "it is replaced in \((replaceAfter - min(missing, replaceAfter) + 999) / 1_000) s"
                + (hasHost ? "" : " if you add a host")
        wait(group.name, "\(subject) does not respond; \(outlook)")
    }

    private mutating func start(_ need: Need, of group: ManagedGroup, replacing old: ManagedReplica?) {
        let goal = old.map { "replace the replica on \(place(of: $0))" } ?? "reach \(counted(wanted, "replica"))"
        // Adopted nodes find the controller by their flags.
        if need == .drain, group.gid == .controller, old?.host == nil, hasAdoptedGroupNodes {
            return note(group.name, "it moves after the shard groups")
        }
        guard let target = bestHost(for: group, replacing: old) else {
            let candidates = freeHosts(for: group, replacing: old)
            let reason = candidates.first.flatMap { obstacle(on: $0, for: group) } ?? "no host is free; add a host"
            let source = old.flatMap(host).flatMap { $0.state == .active || isDown($0) ? nil : $0 }
            let undo = source.map { "; `flotilla host drain \($0.address) --cancel` keeps the host" }
            return wait(group.name, "cannot \(goal): \(reason)\(undo ?? "")")
        }
        if need == .drain, let old, host(of: old)?.state == .draining, !keepsZones(of: group, moving: old, to: target) {
            return wait(
                group.name,
                "cannot \(goal) without more replicas in one zone; add a host to its zone, or run `flotilla host remove HOST`"
            )
        }
        guard mayRebuild || !group.isJoined || group.gid == .controller else {
            return note(group.name, "queued behind other rebuilds to \(goal)")
        }
        addReplica(to: group, on: target, replacing: old)
    }

    var hasAdoptedGroupNodes: Bool {
        registry.groups.contains { group in
            group.gid != .controller && (!group.adoptedAddresses.isEmpty || group.replicas.contains { $0.host == nil })
        }
    }

    /// Starts a move that spreads the group over more zones, or else spreads empty groups by count.
    /// Returns false if none helps.
    mutating func rebalance(_ group: ManagedGroup) -> Bool {
        var best: (gain: (Int, Int), old: ManagedReplica, target: ManagedHost)?
        for old in group.members {
            guard let source = host(of: old), let target = bestHost(for: group, replacing: old) else { continue }
            let others = group.members(except: old)
            let gain = (
                overlap(of: source, with: others) - overlap(of: target, with: others),
                group.gid == .controller || groupsWithData.contains(group.gid)
                    ? 0 : load[source.id, default: 0] - load[target.id, default: 0]
            )
            // Moving across a difference of one replica would only reverse it.
            if gain > best?.gain ?? (0, 1) { best = (gain, old, target) }
        }
        guard let best else { return false }
        if awaitSettledHosts(group.name), mayRebuild { addReplica(to: group, on: best.target, replacing: best.old) }
        return true
    }

    /// One replica of a group, and one of a host, restarts at a time.
    mutating func permitRestart(in group: ManagedGroup, mayResize: Bool) {
        for replica in group.members where report(of: replica)?.restart != nil {
            guard mayResize || report(of: replica)?.restart == .convert else { continue }
            // The new engine's files, and one shard in transit.
            let needed = 2 * (status(of: replica)?.storageBytes ?? 0) + Self.spareBytes.lowerBound
            if report(of: replica)?.restart == .convert,
                planner.report(of: replica.host, now: now)?.freeBytes ?? 0 < needed
            {
                wait(group.name, "the conversion on \(place(of: replica)) needs \(needed >> 20) MiB of free disk space")
                continue
            }
            let isHostBusy = registry.groups.contains { $0[replica: $0.restarting]?.host == replica.host }
            guard !isHostBusy, map.moves.isEmpty, plan.joining.isEmpty else {
                note(group.name, "the restart of the replica on \(place(of: replica)) is queued")
                continue
            }
            plan.registry[group: group.gid]?.restarting = replica.id
            return note(group.name, "restarting the replica on \(place(of: replica))")
        }
    }

    mutating func addReplica(to group: ManagedGroup, on target: ManagedHost, replacing old: ManagedReplica?) {
        let present = directoryIDs(of: group.gid, on: target)
        while registry[group: group.gid].map({ present.contains($0.nextReplicaID) }) == true {
            plan.registry[group: group.gid]?.nextReplicaID += 1
        }
        guard let replica = plan.registry.assign(group.gid, to: target.id, as: .joining) else {
            failedHosts.append(target.id)
            return wait(group.name, "\(target.address) has no free port for a replica; add a host")
        }
        plan.registry[group: group.gid]?[replica: replica.id]?.replaces = old?.id
        note(group.name, "adding a replica on \(target.address)")
        incomingBytes[target.id, default: 0] += dataBytes(of: group.gid)
        guard group.gid != .controller else { return }
        load[target.id, default: 0] += 1
        if let source = old?.host { load[source, default: 0] -= 1 }
    }

    // MARK: - Choosing a host

    private func freeHosts(for group: ManagedGroup, replacing old: ManagedReplica?) -> [ManagedHost] {
        if let old, convertsByReplacement(old), host(of: old)?.state == .active {
            return usableHosts.filter { $0.id == old.host }
        }
        let taken = (group.members(except: old.map(isLost) == true ? old : nil) + group.joining).map(\.host)
        return usableHosts.filter { !taken.contains($0.id) }
    }

    func obstacle(on host: ManagedHost, for group: ManagedGroup) -> String? {
        if let failure = planner.failures[host.id], now < failure.time + failure.pause {
            let seconds = (failure.time + failure.pause - now + 999) / 1_000
            return "a new replica failed on \(host.address), and is retried in \(seconds) s; see that host's log"
        }
        if fullHosts.contains(host.id) { return "\(host.address) needs more free disk space" }
        // A voter on a full disk stops its group's writes, so a new one must not be much fuller than the others.
        // Reaching the full number of replicas comes first.
        let isComplete = planner.views[group.gid]?.healthy(group.members).count ?? 0 >= wanted
        let tightest =
            (isComplete ? group.members : []).compactMap { planner.report(of: $0.host, now: now)?.freeBytes }.min() ?? 0
        let spare = min(max(tightest / 2, Self.spareBytes.lowerBound), Self.spareBytes.upperBound)
        // An optional replica must leave space for the writes of all replicas on the host.
        let isOptional = group.gid != .controller && (isComplete || (!group.isJoined && !map.groups.isEmpty))
        let floor = disks[host.id].map { $0.floor(adding: max(0, load[host.id, default: 0] - $0.groups) + 1) } ?? 0
        let needed =
            dataBytes(of: group.gid) + incomingBytes[host.id, default: 0] + max(spare, isOptional ? UInt64(floor) : 0)
        let free = planner.contacts[host.id]?.report.freeBytes ?? 0
        return free < needed
            ? "\(host.address) needs \(needed >> 20) MiB of free disk space, and has \(free >> 20)" : nil
    }

    func bestHost(for group: ManagedGroup, replacing old: ManagedReplica?) -> ManagedHost? {
        let others = group.members(except: old) + group.joining
        let occupied = group.replicas.filter(\.state.runs).map(\.host)
        return freeHosts(for: group, replacing: old).filter { obstacle(on: $0, for: group) == nil }.map {
            (
                host: $0,
                rank: (
                    overlap(of: $0, with: others), occupied.contains($0.id) ? 1 : 0, fullness(of: $0, with: group),
                    load[$0.id] ?? 0
                )
            )
        }.min { $0.rank < $1.rank }?.host
    }

    /// In twentieths of the disk, so that the number of replicas decides between similar hosts. 0 for an empty group.
    private func fullness(of host: ManagedHost, with group: ManagedGroup) -> Double {
        guard groupsWithData.contains(group.gid), let disk = disks[host.id] else { return 0 }
        let left = disk.spare - Double(dataBytes(of: group.gid)) - Double(incomingBytes[host.id, default: 0])
        return (20 * max(0, 1 - left / disk.capacity)).rounded()
    }
}
