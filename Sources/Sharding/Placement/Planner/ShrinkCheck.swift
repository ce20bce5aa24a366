/// The consistency check that precedes a fall in a group's number of copies, or the deletion of a group.
enum ShrinkCheck: Sendable {
    /// These replicas, a majority of the group, had equal data.
    case passed(replicas: [UInt64], validUntil: UInt64)
    case failed(reason: String, retryAt: UInt64, pause: UInt64)

    init(
        _ result: ReplicaPlan.CheckResult, of replicas: [UInt64], after previous: ShrinkCheck?,
        _ timing: ReplicaPlanner.Timing, now: UInt64
    ) {
        let reason: String
        switch result {
        case .failed(let message): reason = message
        case .differ: reason = "the replicas differ"
        case .agree(let unchecked):
            guard let missed = replicas.first(where: unchecked.contains) else {
                self = .passed(replicas: replicas, validUntil: now + timing.checkValidity)
                return
            }
            reason = "node \(missed) did not respond"
        }
        var pause = timing.pause(after: nil)
        if case .failed(_, _, let earlier) = previous { pause = timing.pause(after: earlier) }
        self = .failed(reason: reason, retryAt: now + pause, pause: pause)
    }
}

extension PlanningRound {
    /// Returns whether a recent check has found all healthy members equal, and otherwise requests one.
    ///
    /// A replica that has silently lost a key looks healthy, and could otherwise be the one that remains.
    mutating func awaitCheck(of group: ManagedGroup, _ view: GroupView, before goal: String) -> Bool {
        let healthy = view.healthy(group.members).map(\.id)
        switch planner.checks[group.gid] {
        case .passed(let replicas, let end) where now < end && healthy.allSatisfy(replicas.contains): return true
        case .failed(let reason, let time, _) where now < time:
            let seconds = (time - now + 999) / 1_000
            wait(group.name, "the consistency check before \(goal) failed: \(reason); it is retried in \(seconds) s")
            return false
        default: break
        }
        if 2 * healthy.count <= view.members.count(where: \.isVoter) {
            wait(group.name, "\(goal) needs a majority of caught-up, verified replicas; see `flotilla health`")
        } else if plan.actions.contains(where: { $0.isCheck && $0.gid == group.gid }) {
            return false
        } else if plan.actions.count(where: \.isCheck) < concurrencyMax {
            request(.check(replicas: healthy), view)
            note(group.name, "comparing its replicas before \(goal)")
        } else {
            note(group.name, "its consistency check is queued")
        }
        return false
    }
}
