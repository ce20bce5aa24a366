internal import FlotillaSharding
internal import Keyspace

/// Creates and removes shard groups.
extension PlanningRound {
    private func automaticCount(forHosts count: Int) -> Int {
        min(registry.settings.automaticGroups(forHosts: count), map.shardCount)
    }

    private func groupCount(forHosts count: Int) -> Int {
        max(automaticCount(forHosts: count), registry.settings.groups ?? 1)
    }

    private func hasTimedOut(_ group: ManagedGroup) -> Bool {
        planner.unavailableSince[group.gid].map { now >= $0 + planner.timing.joinTimeout } ?? false
    }

    /// The group holds no data, because it has never served or the operator has given it up, and it does not respond.
    private func isVacant(_ group: ManagedGroup) -> Bool {
        map.groups[group.gid]?.hasReported == false && hasTimedOut(group) && planner.disputes[group.gid] == nil
    }

    /// Ends a group that has left the shard map, or that failed before joining it. Returns false for all others.
    mutating func dissolve(_ group: inout ManagedGroup) -> Bool {
        guard group.gid != .controller else { return false }
        guard !group.addresses.isEmpty else { return true }
        if let mapped = map.groups[group.gid] {
            // The operator may have joined this group, or another one with its ID.
            group.isJoined = group.isJoined || mapped.addresses.contains(where: group.addresses.contains)
            if group.isJoined { return false }
        } else if !group.isJoined {
            let failed = group.replicas.filter { $0.state == .initial && report(of: $0)?.condition == .failed }
            let isSurplus = map.openGroups.count >= groupCount(forHosts: expectedHosts.count) && lacksHost(group)
            let isUnneeded = !map.groups.isEmpty && (usableHosts.count < wanted || isSurplus) && areHostsSettled
            guard hasTimedOut(group) || !failed.isEmpty || isUnneeded else { return false }
            failedHosts += failed.compactMap(\.host)
            // A force-recovered controller may have missed the join, so the directories are set aside.
            if failed.isEmpty { group.replicas = [] }
        } else if planner.unavailableSince[group.gid] != nil {
            // The directories of a group that was given up stay on their hosts.
            if hasTimedOut(group) { (group.replicas, group.adoptedAddresses) = ([], []) }
            return true
        } else if let shard = planner.views[group.gid]?.leader.shards.first(where: { $0.state != .pulling })?.shard {
            wait(group.name, "it is not in the shard map, but still has shard \(shard); run `flotilla group check`")
            return true
        } else if planner.archiving.needs(group.gid, absentFrom: map, now: now) {
            note(group.name, "removing the group once its log is archived")
            return true
        } else {
            // Only this replica's copy of the map may lack the group.
            guard let controller = registry[group: .controller], let view = planner.views[.controller],
                awaitCheck(of: controller, view, before: "deleting \(group.name)")
            else { return true }
        }
        group.adoptedAddresses = []
        for replica in group.replicas { group[replica: replica.id]?.state = .deletable }
        note(group.name, "removing the group")
        return true
    }

    /// Returns whether the set of groups is changing, which makes rebalancing premature.
    mutating func adjustGroups() -> Bool {
        let groups = registry.groups.filter { $0.gid != .controller && !$0.addresses.isEmpty }
        let open = groups.filter { $0.isJoined && map.groups[$0.gid]?.isLeaving == false }
        let serving = open.filter { !isVacant($0) }
        let forming = groups.filter { !$0.isJoined }
        if join(forming) { return true }
        var missing = groupCount(forHosts: usableHosts.count) - serving.count
        if missing > (serving.isEmpty ? 1 : 0), usableHosts.count < wanted {
            wait("cluster", "more groups need \(wanted) running hosts")
            missing = 1 - serving.count
        }
        // Before cluster version 5, a join migrates shards whether or not they fit.
        let mayCreate = serving.isEmpty || plan.placement != nil || groupsWithData.isEmpty
        if missing > 0, forming.isEmpty, mayCreate, create(missing, isFirst: serving.isEmpty) { return true }
        let pinned = Set(map.pinned.map(map.destination))
        plan.leaving = open.filter(isVacant).map(\.gid).filter { !pinned.contains($0) && !serving.isEmpty }
        for gid in plan.leaving { note("group \(gid)", "leaving the shard map") }
        return !plan.leaving.isEmpty || !map.moves.isEmpty
    }

    var groupsMax: Int { groupCount(forHosts: registry.activeHostCount) }

    /// The cluster keeps a group for a dead host that no new host has replaced.
    var awaitsDeadHost: Bool {
        automaticCount(forHosts: expectedHosts.count)
            < min(automaticCount(forHosts: registry.activeHostCount), map.openGroups.count)
    }

    /// The surplus groups, unless dissolving has stopped advancing. A drain then moves their replicas instead.
    mutating func groupsBeingDissolved() -> [GroupID] {
        let surplus = plan.placement == nil ? [] : surplusGroups.filter { planner.disputes[$0] == nil }
        let isCopying = registry.groups.contains { group in
            !surplus.contains(group.gid) && isChangeable(group.gid) && group.joining.contains { !isShortOfSpace($0) }
        }
        let isAdvancing = isCopying || !map.moves.isEmpty || plan.actions.contains(where: \.isCheck)
        if isAdvancing || isHeld || registry.isPaused { balance.dissolvingUntil = now + planner.timing.joinTimeout }
        return now < balance.dissolvingUntil ? surplus : []
    }

    /// The groups to dissolve, the cheapest first. A group with a pinned shard or a weight is the operator's choice.
    var surplusGroups: [GroupID] {
        let (open, limit) = (map.openGroups.filter { registry[group: $0] != nil }, groupsMax)
        guard open.count > limit, !hasAdoptedGroupNodes else { return [] }
        let (pinned, chosen) = (Set(map.pinned.map(map.destination)), Set(map.movedByOperator.map(map.destination)))
        func cost(_ gid: GroupID) -> (Int, Double, Double, Int, Double, UInt64) {
            let bytes = groupsWithData.contains(gid) ? groupBytes[gid, default: 0] : 0
            // The data on draining hosts is copied whether or not its group remains.
            let kept = registry[group: gid]?.staying.count { host(of: $0)?.state == .active } ?? 0
            return (
                limit > 1 && chosen.contains(gid) ? 1 : 0, bytes * Double(kept), bytes, kept,
                shardCounts[gid, default: 0], ~gid.rawValue
            )
        }
        let candidates = open.filter { !pinned.contains($0) && map.groups[$0]?.weight == .one }
        let ranked = candidates.map { (gid: $0, cost: cost($0)) }.sorted { $0.cost < $1.cost }
        return ranked.prefix(open.count - limit).map(\.gid)
    }

    /// New groups join together, so that each shard migrates once. Returns false if all of them lack a host.
    private mutating func join(_ forming: [ManagedGroup]) -> Bool {
        let groups = forming.filter { !lacksHost($0) }
        let ready = groups.filter { group in
            planner.views[group.gid]?.healthy(group.members).count ?? 0 >= wanted && group.addresses.count == wanted
        }
        for group in ready { note(group.name, "ready to receive shards") }
        guard ready.count == groups.count else { return true }
        for group in groups {
            plan.joining[group.gid] = group.addresses
            plan.registry[group: group.gid]?.isJoined = true
        }
        return !groups.isEmpty
    }

    private func lacksHost(_ group: ManagedGroup) -> Bool {
        group.staying == group.members && group.members.count < wanted && bestHost(for: group, replacing: nil) == nil
    }

    /// How many of these new groups have space for all their replicas.
    private mutating func fitting(_ count: Int) -> Int {
        let slots = usableHosts.map { host in
            let free =
                disks[host.id].map { min(max(0, $0.spare / $0.overhead - Double($0.emptyGroups)), Double(count)) } ?? 0
            return (count: fullHosts.contains(host.id) ? 0 : Int(free), address: host.address)
        }
        let fitting = (1...count).last { groups in slots.reduce(0) { $0 + min($1.count, groups) } >= groups * wanted }
        if fitting == nil, let address = slots.min(by: <)?.address {
            deferredWaits.append(
                "cannot create a group: \(address) needs more free disk space; free some, or add hosts")
        }
        return fitting ?? 0
    }

    private mutating func create(_ missing: Int, isFirst: Bool) -> Bool {
        // The first write must not depend on a controller with a single replica.
        let isControllerReady = registry[group: .controller]?.members.count ?? 0 >= wanted
        guard isControllerReady, isFirst || (areHostsSettled && !hasAdoptedGroupNodes) else {
            let awaited =
                !isControllerReady
                ? "the controller has \(counted(wanted, "replica"))"
                : areHostsSettled ? "the adopted groups run on hosts" : "all hosts have been up for a few seconds"
            note("cluster", "waiting to create groups until \(awaited)")
            return true
        }
        let count = isFirst ? missing : fitting(missing)
        // If no group has two shards with data, balancing moves replicas, and the new groups stay empty.
        let dataShards = map.shardIDs.count(where: balance.hasData)
        let startsEmpty = !isFirst && plan.placement != nil && dataShards > 0 && dataShards == groupsWithData.count
        for index in 0..<count {
            while map.groups[GroupID(registry.nextGroupID)] != nil
                || registry[group: GroupID(registry.nextGroupID)] != nil
                || usableHosts.contains(where: { !directoryIDs(of: GroupID(registry.nextGroupID), on: $0).isEmpty })
            {
                plan.registry.nextGroupID += 1
            }
            let group = ManagedGroup(gid: GroupID(registry.nextGroupID), isJoined: false)
            guard let host = bestHost(for: group, replacing: nil),
                plan.registry.assign(group.gid, to: host.id, as: .initial) != nil
            else {
                let reason = usableHosts.first.flatMap { obstacle(on: $0, for: group) } ?? "no host is free; add a host"
                wait("cluster", "cannot create a group: \(reason)")
                return index > 0
            }
            if startsEmpty { plan.registry[group: group.gid]?.dataShare = 0 }
            plan.registry.nextGroupID += 1
            load[host.id, default: 0] += 1
            note(group.name, "starting on \(host.address)")
        }
        return count > 0
    }
}
