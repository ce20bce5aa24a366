package import RaftLog

/// Admits a leader's writes against the disk space of its group's voters.
///
/// A replica's report is out of date by the writes that it had not applied. The ledger therefore keeps running totals of
/// written bytes, and turns each report into a limit on them: their values at the report's log index, plus its budget.
package struct SpaceLedger: Sendable {
    package enum Verdict: Sendable, Equatable {
        case admitted
        /// It may fit once the writes in flight have been measured.
        case retry
        case refused
    }

    /// Totals that include no entry after `index`.
    private struct Mark: Sendable {
        let index: LogIndex
        let released: Int
        let expanded: Int
    }

    private struct Replica: Sendable {
        let report: SpaceReport
        let mark: Mark
        let receivedAt: Milliseconds
        /// When it last applied something, or had nothing to apply.
        let progressedAt: Milliseconds
    }

    private static let marksMax: Int = 256
    private static let reportLifetime: Milliseconds = 5_000
    private static let stallTime: Milliseconds = 10_000
    private static let refusalLifetime: Milliseconds = 60_000
    /// Deletes that exceed the budget are admitted while less than this is in flight.
    private static let deleteBytesMax: Int = 4 << 20
    /// A larger delete must fit the budget, because it could use up the recovery space.
    private static let oneDeleteBytesMax: Int = 16 << 20

    private let id: ReplicaID
    private var voters: [ReplicaID] = []
    private var replicas: [ReplicaID: Replica] = [:]
    private var unreachable: Set<ReplicaID> = []
    private var marks: [Mark] = []
    private var reserved: Int = 0
    private var reservedMax: Int = .max
    private var refusal: (size: WriteSize, time: Milliseconds)?
    /// The total of all reservations that have ended.
    package private(set) var released: Int = 0
    package private(set) var level: SpaceReport.Level = .normal
    package private(set) var budgetBytes: Int = SpaceReport.unlimitedBytes
    /// `nil` before the first report.
    package private(set) var allowance: WriteAllowance?

    package init(id: ReplicaID) { self.id = id }

    package var bytesInFlight: Int { reserved - released }

    /// Whether the replica's report is missing, or must be renewed often.
    package func needsProbe(_ replica: ReplicaID) -> Bool { measuredBudget(of: replica) ?? 0 < SpaceReport.ampleBytes }

    package func lacksReport(of replica: ReplicaID) -> Bool { measuredBudget(of: replica) == nil }

    private func measuredBudget(of replica: ReplicaID) -> Int? {
        guard let report = replicas[replica]?.report, report.isMeasured, !unreachable.contains(replica) else {
            return nil
        }
        return report.budgetBytes
    }

    // MARK: - Measurements

    /// Call it before each report of this replica. Read `released` and `expanded` before the commit index.
    package mutating func mark(commit: LogIndex, released: Int, expanded: Int, voters: [ReplicaID]) {
        self.voters = voters
        if marks.last?.index == commit { marks.removeLast() }
        if marks.count == Self.marksMax { marks.removeFirst() }
        marks.append(Mark(index: commit, released: released, expanded: expanded))
    }

    package mutating func record(_ report: SpaceReport, of replica: ReplicaID, now: Milliseconds) {
        guard let mark = marks.last(where: { $0.index <= report.applied }) ?? marks.first else { return }
        unreachable.remove(replica)
        var progressedAt = now
        if let last = replicas[replica], last.report.applied == report.applied, report.applied < marks.last?.index ?? 0
        {
            progressedAt = last.progressedAt
        }
        replicas[replica] = Replica(report: report, mark: mark, receivedAt: now, progressedAt: progressedAt)
        replicas = replicas.filter { $0.key == id || now < $0.value.receivedAt + Self.reportLifetime }
        // A learner's report is kept for its promotion.
        let voting = replicas.filter { $0.key == id || voters.contains($0.key) }
        // Refusing writes does not help a follower that applies no deletes, or whose disk holds other files.
        let healthy = voting.filter {
            $0.key == id
                || !unreachable.contains($0.key) && $0.value.report.level != .filledByOthers
                    && now < $0.value.progressedAt + Self.stallTime
        }
        limit(by: Array((healthy.count > voters.count / 2 ? healthy : voting).values))
    }

    /// The replica is unreachable, so its budget would never be renewed. It takes effect with the next report.
    package mutating func noteUnreachable(_ replica: ReplicaID) { unreachable.insert(replica) }

    private mutating func limit(by replicas: [Replica]) {
        // Replicas on one file system have measured the same space.
        func budget(_ replica: Replica) -> Int {
            let name = replica.report.fileSystem
            return replica.report.budgetBytes / (name.isEmpty ? 1 : replicas.count { $0.report.fileSystem == name })
        }
        level = replicas.map(\.report.level).max() ?? .normal
        budgetBytes = replicas.map(budget).min() ?? SpaceReport.unlimitedBytes
        reservedMax = replicas.map { $0.mark.released + budget($0) }.min() ?? .max
        allowance = replicas.map { $0.mark.expanded + budget($0) }.min().map {
            WriteAllowance(expandedMax: $0, rowBytesMax: replicas.compactMap(\.report.rowBytesMax).min())
        }
    }

    // MARK: - Writes

    package func verdict(on size: WriteSize, _ kind: WriteKind) -> Verdict {
        let isCovered = reserved + size.bytes <= reservedMax
        if kind == .delete, size.bytes > max(budgetBytes, Self.oneDeleteBytesMax) { return .refused }
        if kind == .delete { return isCovered || bytesInFlight < Self.deleteBytesMax ? .admitted : .retry }
        guard kind == .readAndDelete || level <= (kind == .removal ? .removalsOnly : .normal), fitsAlone(size) else {
            return .refused
        }
        return isCovered ? .admitted : .retry
    }

    package func fitsAlone(_ size: WriteSize) -> Bool {
        size.bytes <= budgetBytes && size.rowBytes <= allowance?.rowBytesMax ?? .max
    }

    package mutating func noteRefusal(of size: WriteSize) { refusal = (size, measuredAt) }

    /// No new data is admitted, or a write that was refused within the last minute would still not fit.
    package var refusesWrites: Bool {
        level != .normal || refusal.map { measuredAt < $0.time + Self.refusalLifetime && !fitsAlone($0.size) } == true
    }

    private var measuredAt: Milliseconds { replicas[id]?.receivedAt ?? 0 }

    package mutating func reserve(_ bytes: Int) { reserved += bytes }
    /// The write has been applied, or has failed.
    package mutating func release(_ bytes: Int) { released += bytes }
}
