/// Decides what a host does with one replica's process and directory.
package struct ReplicaSupervision: Sendable {
    package enum Step: Sendable, Equatable {
        /// Only a replica that `bootstraps` may create its group.
        case start(bootstraps: Bool)
        case stop
        case delete
    }

    private static let failuresMax: Int = 3
    /// A process that ends sooner counts as another failure in a row.
    private static let stableTime: UInt64 = 30_000
    private static let backoff: ClosedRange<UInt64> = 250...30_000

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
    package mutating func next(_ state: ManagedReplica.State?, hasDirectory: Bool, hadDirectory: Bool, now: UInt64)
        -> Step?
    {
        if let startedAt {
            if now >= startedAt + Self.stableTime { (failures, problem) = (0, nil) }
            return state?.runs == true ? nil : .stop
        }
        guard let state, state.runs else { return state == .deletable ? .delete : nil }
        guard now >= nextStart else { return nil }
        guard hasDirectory || (!hadDirectory && [.initial, .joining, .restoring].contains(state)) else {
            (failures, problem) = (Self.failuresMax, "its directory is missing")
            return nil
        }
        startedAt = now
        return .start(bootstraps: state == .initial)
    }

    /// The process has ended on request.
    package mutating func stopped() { startedAt = nil }

    /// - Parameter isPermanent: a write or fsync has failed, so the page cache may differ from the disk.
    package mutating func failed(_ reason: String, isPermanent: Bool = false, now: UInt64) {
        let pause = min(Self.backoff.lowerBound << min(failures, 10), Self.backoff.upperBound)
        (startedAt, problem) = (nil, reason)
        (failures, nextStart) = isPermanent ? (Self.failuresMax, .max) : (failures + 1, now + pause)
    }
}
