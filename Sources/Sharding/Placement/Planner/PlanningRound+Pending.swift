internal import Keyspace

/// Moves each replica through its states. These steps also run while the operator has paused placement.
extension PlanningRound {
    /// Returns false if the group may start another change.
    mutating func finishPendingChange(of group: inout ManagedGroup) -> Bool {
        group.replicas.removeAll(where: canForget)
        if group[replica: group.restarting].flatMap(report)?.restart == nil,
            now >= planner.startedAt + planner.timing.hostTimeout
        {
            group.restarting = nil
        }
        if dissolve(&group) { return true }
        guard let view = planner.views[group.gid] else {
            explainMissingLeader(of: group)
            return true
        }
        let stored = group
        adopt(&group, view)
        setAsideExcludedReplicas(of: &group, view)
        for replica in group.replicas { group[replica: replica.id]?.state = nextState(of: replica, in: stored, view) }
        // A request may follow only from a state that the controller has stored.
        guard group == stored else {
            note(group.name, "updating its replicas")
            return true
        }
        return removeMember(of: group, view) || addMembers(of: group, view) || chooseSurplus(of: &group, view)
    }

    private func canForget(_ replica: ManagedReplica) -> Bool {
        guard !replica.state.runs else { return false }
        guard let host = host(of: replica), !isGone(host) else { return true }
        guard let report = planner.report(of: host.id, now: now) else { return false }
        return report.revision == registry.revision && report.replicas[replica.name] == nil
    }

    private mutating func explainMissingLeader(of group: ManagedGroup) {
        guard let first = group.replicas.first, first.state == .initial || first.state == .restoring else {
            if let full = group.members.first(where: { $0.host.map(fullHosts.contains) == true }) {
                return wait(group.name, "it has no leader; free disk space on \(place(of: full))")
            }
            // A restart is over before the election that follows it.
            if group.restarting != nil || group.members.allSatisfy({ host(of: $0).map(isDown) == false }),
                now < planner.unavailableSince[group.gid, default: 0] + planner.timing.hostTimeout
            {
                return note(group.name, "electing a leader")
            }
            return wait(group.name, "it has no leader; start a majority of its hosts, or see `flotilla health`")
        }
        let text = "\(first.state == .initial ? "starting" : "restoring") on \(place(of: first))"
        if let host = host(of: first), isDown(host) {
            let retry = first.state == .restoring ? ", or repeat `init --from` on empty directories" : ""
            return wait(group.name, "\(text) failed: the host is down; start it again\(retry)")
        }
        guard let problem = report(of: first)?.problem else { return note(group.name, text) }
        wait(group.name, "\(text) failed: \(problem)")
    }

    private func adopt(_ group: inout ManagedGroup, _ view: GroupView) {
        group.nextReplicaID = view.members.reduce(group.nextReplicaID) { max($0, $1.id + 1) }
        guard !group.adoptedAddresses.isEmpty else { return }
        group.adoptedAddresses = []
        group.replicas = view.members.map { [gid = group.gid] in
            ManagedReplica(gid: gid, id: $0.id, host: nil, address: $0.address, state: .member)
        }
    }

    /// Only an operator removes a replica in the state `member`, possibly by a forced recovery. The excluded replicas may
    /// then have the only copies of some writes. Hosts stop a replica that is not in the registry, and keep its directory.
    private func setAsideExcludedReplicas(of group: inout ManagedGroup, _ view: GroupView) {
        guard group.members.contains(where: { view[$0.id] == nil }) else { return }
        group.replicas.removeAll { view[$0.id] == nil }
    }

    private mutating func nextState(of replica: ManagedReplica, in group: ManagedGroup, _ view: GroupView)
        -> ManagedReplica.State
    {
        let member = view[replica.id]
        switch replica.state {
        case .initial, .restoring: return member?.isVoter == true ? .member : replica.state
        case .joining:
            if member?.isVoter == true { return .member }
            guard let host = host(of: replica), host.state == .active else { return .abandoned }
            // It waits for space only if its group needs it and has no other host.
            if isShortOfSpace(replica),
                view.healthy(group.members).count >= wanted
                    || bestHost(for: group, replacing: group[replica: replica.replaces]) != nil
            {
                failedHosts.append(host.id)
                wait(group.name, "a new replica does not fit on the disk of \(host.address)")
                return .abandoned
            }
            let timeout = isDown(host) ? min(replaceAfter, planner.timing.joinTimeout) : planner.timing.joinTimeout
            guard report(of: replica)?.condition == .failed || isGone(host) || missingTime(of: replica) ?? 0 >= timeout
            else { return .joining }
            failedHosts.append(host.id)
            wait(
                group.name, "a new replica on \(host.address) failed: \(report(of: replica)?.problem ?? "no response")")
            return .abandoned
        case .leaving:
            return member == nil && map.groups[group.gid]?.addresses.contains(replica.address) != true
                ? .retired : .leaving
        case .abandoned: return member.map { $0.isVoter ? .leaving : .abandoned } ?? .deletable
        case .retired:
            // A group with surplus members may still await its consistency check.
            let isComplete =
                member == nil && group.members.count == wanted && view.healthy(group.members).count == wanted
            return isComplete && report(of: replica) != nil ? .deletable : .retired
        case .member, .deletable: return replica.state
        }
    }

    /// For a disputed group. A damaged sole voter can fill no learner, and it serves its intact keys only without one.
    mutating func dropEmptyLearners(of group: ManagedGroup) {
        guard let view = planner.views[group.gid], view.hasSoleVoter else { return }
        for replica in group.joining
        where status(of: replica)?.lastApplied == 0 || host(of: replica).map(isGone) == true {
            plan.registry[group: group.gid]?[replica: replica.id]?.state = .abandoned
        }
        if let learner = view.members.first(where: { !$0.isVoter && group[replica: $0.id]?.state == .abandoned }) {
            request(.remove(id: learner.id), view)
        }
    }

    /// Records the new address of a member whose host has moved. Returns false if no such member responds.
    mutating func updateAddress(in group: ManagedGroup) -> Bool {
        guard let view = planner.views[group.gid] else { return false }
        let moved = group.replicas.first { replica in
            replica.host != nil && replica.state.runs && status(of: replica)?.address == replica.address
                && view[replica.id].map { $0.address != replica.address } == true
        }
        guard let moved else { return false }
        request(.updateAddress(id: moved.id, address: moved.address), view)
        note(group.name, "recording the new address of the replica on \(place(of: moved))")
        return true
    }

    mutating func request(_ kind: ReplicaPlan.Action.Kind, _ view: GroupView) {
        let managed = registry[group: view.leader.gid]?[replica: view.leader.id]
        let leader = managed?.host == nil ? view[view.leader.id]?.address ?? view.leader.address : view.leader.address
        plan.actions.append(.init(gid: view.leader.gid, leader: leader, kind: kind))
    }

    private mutating func removeMember(of group: ManagedGroup, _ view: GroupView) -> Bool {
        let unwanted = view.members.filter { member in
            // It was set aside, or a delayed request has added a replica that has been deleted since.
            guard let replica = group[replica: member.id] else {
                return !member.isActive && isManaged(member, of: group.gid)
            }
            return [.leaving, .abandoned, .retired, .deletable].contains(replica.state)
        }
        let healthy = view.healthy(group.members)
        let spare = unwanted.first { !$0.isVoter || !$0.isActive }
        let dispensable = unwanted.first { group[replica: $0.id].map { mayLeave($0, group, view) } == true }
        guard let member = spare ?? dispensable else {
            // A member that is missing or not ready has its own activity, which tells whether an operator must act.
            for replica in group.replicas
            where replica.state == .leaving && (healthy.count >= wanted || needsSpace(replica, view)) {
                explainStay(of: replica, in: group, view)
            }
            return false
        }
        note(group.name, "removing the replica on \(group[replica: member.id].map(place) ?? member.address)")
        if member.id == view.leader.id, let successor = healthy.first(where: { !mustMove($0) }) ?? healthy.first {
            request(.transferLeadership(to: successor.id), view)
        } else {
            request(.remove(id: member.id), view)
        }
        return true
    }

    /// A member that has not run since its host moved still has its old address, so its directory identifies it.
    private func isManaged(_ member: GroupView.Member, of gid: GroupID) -> Bool {
        registry.hosts.contains { $0.owns(member.address) || directoryIDs(of: gid, on: $0).contains(member.id) }
    }

    private mutating func addMembers(of group: ManagedGroup, _ view: GroupView) -> Bool {
        // A sole voter waits only for the learners that it knows, so it gets them together.
        let haveStarted = group.joining.allSatisfy { hasStarted($0) || view[$0.id] != nil }
        for replica in group.joining { add(replica, to: group, view, mayRequest: haveStarted || !view.hasSoleVoter) }
        return !group.joining.isEmpty
    }

    private func hasStarted(_ replica: ManagedReplica) -> Bool { status(of: replica)?.role ?? .unknown != .unknown }

    private mutating func add(_ replica: ManagedReplica, to group: ManagedGroup, _ view: GroupView, mayRequest: Bool) {
        let purpose = group[replica: replica.replaces].map { " to replace the one on \(place(of: $0))" } ?? ""
        let text = "adding a replica on \(place(of: replica))\(purpose)"
        guard let status = status(of: replica), hasStarted(replica), mayRequest else {
            return note(group.name, "\(text): starting")
        }
        if view[replica.id] == nil { request(.add(id: replica.id, address: replica.address), view) }
        if status.isShortOfSpace {
            return wait(group.name, "\(text): its disk has too little space; free some, or add a host")
        }
        var progress = ""
        if let copy = status.rebuild, copy.bytesPerSecond > 0 {
            let seconds = (copy.totalBytes - copy.copiedBytes) / copy.bytesPerSecond + 1
            let rate = (Double(copy.bytesPerSecond) * 10 / 1_048_576).rounded() / 10
            progress =
                ", \(copy.copiedBytes >> 20) of about \(copy.totalBytes >> 20) MiB, \(rate) MiB/s, \(seconds) s left"
        }
        note(group.name, "\(text): catching up\(progress)")
    }

    private mutating func chooseSurplus(of group: inout ManagedGroup, _ view: GroupView) -> Bool {
        let members = group.members
        func rank(_ replica: ManagedReplica) -> (Int, Int, Int) {
            let isReplaced = members.contains { $0.replaces == replica.id }
            // A member on a full or stalled disk may never become ready, and any other choice would wait for it.
            let isStuck = needsSpace(replica, view) || hasStalled(replica)
            let reasons = [
                isLost(replica), isStuck, isReplaced, view[replica.id]?.isHealthy != true, mustMove(replica),
            ]
            return (
                reasons.reduce(0) { 2 * $0 + ($1 ? 1 : 0) }, overlap(of: host(of: replica), with: members),
                registry.groups.count { $0.gid != .controller && $0.staying.contains { $0.host == replica.host } }
            )
        }
        guard members.count > wanted, let surplus = members.max(by: { rank($0) < rank($1) }) else {
            // After a rise of the replica count, a replacement and the old replica both stay.
            for member in members { group[replica: member.id]?.replaces = nil }
            return false
        }
        let others = group.members(except: surplus)
        // Unverified snapshots may stay unverified for as long as a lost voter could still contradict them.
        let keepsQuorum = 2 * others.count { view[$0.id]?.isActive == true } > others.count
        // A replacement brings a copy that a quorum has confirmed. Any other removal leaves fewer copies.
        let shrinks = members.count > wanted + 1 || members.allSatisfy { $0.replaces == nil }
        // Unverified snapshots may repeat their sender's damage, so the lost replica may have the only intact copy.
        // No check can succeed before it has left.
        let mayBeOnlyCopy =
            isLost(surplus) && (shrinks || view.healthy(others).count < 2)
            && others.contains { status(of: $0)?.alarms.contains { $0.kind == .unverifiedSnapshot } == true }
        let goal = "going to \(counted(wanted, "replica"))"
        if shrinks, !mayBeOnlyCopy, !awaitCheck(of: group, view, before: goal) { return true }
        guard isLost(surplus) ? keepsQuorum : mayLeave(surplus, group, view) else {
            explainStay(of: surplus, in: group, view)
            return true
        }
        // Deleting the new replica frees its space, so its host would be chosen again at once.
        if surplus.replaces != nil && needsSpace(surplus, view) || hasStalled(surplus), let host = surplus.host {
            failedHosts.append(host)
        }
        group[replica: surplus.id]?.state = .leaving
        // Hosts set aside the directory of a replica that is not in the registry.
        if mayBeOnlyCopy, host(of: surplus).map(isGone) == false { group[replica: surplus.id] = nil }
        for member in members { group[replica: member.id]?.replaces = nil }
        note(group.name, "removing the replica on \(place(of: surplus))")
        return true
    }

    /// Also holds for a member that has caught up, because a repair needs space too.
    private func needsSpace(_ replica: ManagedReplica, _ view: GroupView) -> Bool {
        isShortOfSpace(replica) && view[replica.id]?.isHealthy == false
    }

    /// Whether a voter that still responds may be removed.
    ///
    /// A stalled voter cannot wait until all others are healthy, because it blocks the verification of their snapshots.
    private func mayLeave(_ replica: ManagedReplica, _ group: ManagedGroup, _ view: GroupView) -> Bool {
        let others = group.members(except: replica)
        let healthy = view.healthy(others).count
        let isStuck = needsSpace(replica, view) || hasStalled(replica)
        return 2 * healthy > others.count && (healthy >= wanted || (isStuck && others.count >= wanted))
            && (isStuck || !hasOnlyUnarchivedLog(replica, group))
    }

    private func hasOnlyUnarchivedLog(_ replica: ManagedReplica, _ group: ManagedGroup) -> Bool {
        guard group.isJoined, let own = status(of: replica) else { return false }
        return planner.archiving.needs(own, besides: group.members(except: replica).compactMap(status), now: now)
    }

    private mutating func explainStay(of replica: ManagedReplica, in group: ManagedGroup, _ view: GroupView) {
        let condition = hasOnlyUnarchivedLog(replica, group) ? "its log is archived" : "the others are ready"
        let text = "the replica on \(place(of: replica)) leaves once \(condition)"
        guard needsSpace(replica, view) else { return note(group.name, text) }
        wait(group.name, "\(text); free disk space on \(place(of: replica)), so that it can confirm their data")
    }
}
