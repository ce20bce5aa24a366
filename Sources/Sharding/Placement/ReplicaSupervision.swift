/// Decides what a host does with one replica's process and directory.
package struct ReplicaSupervision: Sendable {
    package enum Step: Sendable, Equatable {
        /// Only a replica that `bootstraps` may create its group.
        case start(bootstraps: Bool)
        case stop
        /// Runs a process that compares the directory with its group's fork points, and sets it aside if they contradict it.
        case compare
        case delete
    }

    private static let failuresMax: Int = 3
    /// A process that ends sooner counts as another failure in a row.
    private static let stableTime: UInt64 = 30_000
    private static let backoff: ClosedRange<UInt64> = 250...30_000

    /// The comparison is tried this often. It fails while an earlier process holds the directory.
    private static let comparisonsMax: Int = 6
    private static let comparisonTimeout: UInt64 = 60_000

    private var comparisons: Int = 0
    private var isCompared: Bool = false
    private var startedAt: UInt64?
    private var failures: Int = 0
    private var nextStart: UInt64 = 0
    package private(set) var problem: String?

    package init() {}

    package var isRunning: Bool { startedAt != nil }

    package var condition: HostReport.Replica.Condition {
        failures >= Self.failuresMax ? .failed : startedAt == nil ? .stopped : .running
    }

    /// - Parameters:
    ///   - state: `nil` if the registry does not list the replica. Its directory is then kept.
    ///   - hadDirectory: the host has recorded that the directory existed.
    package mutating func next(
        _ state: ManagedReplica.State?, hasDirectory: Bool, hadDirectory: Bool, hasForkPoints: Bool = false, now: UInt64
    ) -> Step? {
        if let startedAt {
            if comparisons > 0 { return now < startedAt + Self.comparisonTimeout ? nil : .stop }
            if now >= startedAt + Self.stableTime { (failures, problem) = (0, nil) }
            return state?.runs == true ? nil : .stop
        }
        if state == .deletable { return nextDeletionStep(mayCompare: hasForkPoints && hasDirectory, now: now) }
        guard let state, state.runs else { return nil }
        guard now >= nextStart else { return nil }
        guard hasDirectory || (!hadDirectory && [.initial, .joining, .restoring].contains(state)) else {
            (failures, problem) = (Self.failuresMax, "its directory is missing")
            return nil
        }
        startedAt = now
        return .start(bootstraps: state == .initial)
    }

    /// A replica that was removed while it was away has never met its leader, and may have writes that the group has lost.
    /// A directory that stays unreadable is deleted.
    private mutating func nextDeletionStep(mayCompare: Bool, now: UInt64) -> Step? {
        guard mayCompare, !isCompared, comparisons < Self.comparisonsMax else { return .delete }
        if comparisons == 0 { (failures, nextStart) = (0, 0) }
        guard now >= nextStart else { return nil }
        (startedAt, comparisons) = (now, comparisons + 1)
        return .compare
    }

    /// The process has ended on request, or has finished its job.
    package mutating func stopped() { (startedAt, isCompared) = (nil, comparisons > 0) }

    /// - Parameter isPermanent: a write or fsync has failed, so the page cache may differ from the disk.
    package mutating func failed(_ reason: String, isPermanent: Bool = false, now: UInt64) {
        let pause = min(Self.backoff.lowerBound << min(failures, 10), Self.backoff.upperBound)
        (startedAt, problem) = (nil, reason)
        (failures, nextStart) = isPermanent ? (Self.failuresMax, .max) : (failures + 1, now + pause)
    }
}
