internal import Bytes
package import FlotillaSharding
package import Keyspace
package import RaftLog

/// The I/O of a `LogArchiver`. Every method has a timeout.
package protocol LogEnvironment: Sendable {
    /// Monotonic.
    var now: Milliseconds { get }

    /// The replicas that the host knows of, besides those of the shard map.
    func addresses(of gid: GroupID) async -> [String]
    func send(_ request: LogRequest, to address: String) async throws -> LogPage
    func survey(knownTip: SegmentName?) async throws -> LogSurvey
    /// The file is complete and durable when it returns.
    func store(_ file: [UInt8], as name: SegmentName) async throws
}

/// The state of a target.
package struct LogSurvey: Sendable, Codable {
    var tip: SegmentName?
    /// The tip's `LogSegment.header`, unless the archiver knows it.
    var header: [UInt8]?
    var nextSequence: UInt64 = 1
    var segmentCount: Int = 0
    var windows: [RestoreWindow] = []
    /// See `LogCatalog.openSince`.
    var openSince: Milliseconds?
}

extension LogSurvey {
    /// Reads the tip unless it is known, and falls back to an earlier one if it is damaged.
    package init(_ catalog: inout LogCatalog, knownTip: SegmentName?, read: (SegmentName) throws -> LogSegment) throws {
        while let tip = catalog.tip, tip != knownTip, header == nil {
            do { header = try read(tip).header } catch let damage as SegmentDamage { catalog.record([damage]) }
        }
        (tip, windows, openSince) = (catalog.tip, catalog.windows, catalog.openSince)
        (nextSequence, segmentCount) = ((catalog.segments.last?.sequence ?? 0) + 1, catalog.segments.count)
    }
}

/// Copies the committed log of all groups to the target, in one segment per round.
///
/// The target is its only durable state, so any host can take over after a survey.
///
///     survey ─> read the groups ─┬─> store a segment ─> tell the replicas in the next round
///        ^                       │
///        └────────── gap ────────┘   a gap that a new survey confirms starts a new chain
package struct LogArchiver: Sendable {
    package struct Timing: Sendable {
        package var interval: Milliseconds = 10_000
        /// Between the segments of an idle cluster, and between surveys of a small target.
        package var idleInterval: Milliseconds = 60_000
        /// The wait for a silent replica that may have the missing entries.
        package var gapTimeout: Milliseconds = 60_000
        /// The entries of one segment before compression, approximately.
        package var segmentBytes: Int = 64 << 20

        package init() {}
    }

    private static let windowsReported: Int = 20
    private static let clockSkewTolerated: Milliseconds = 10_000
    private static let gapReportTime: Milliseconds = 3_600_000
    /// Surveys of a larger target are less frequent.
    private static let surveyTimePerSegment: Milliseconds = 10

    private let environment: any LogEnvironment
    private let clusterID: [UInt8]
    private let schedule: UInt64
    private let timing: Timing
    private var survey: (result: LogSurvey, at: Milliseconds)?
    private var isSurveyDue: Bool = true
    /// Without its entries.
    private var tip: LogSegment?
    /// Why the tip cannot be extended.
    private var gap: String?
    private var storedAt: Milliseconds?
    private var currentAt: Milliseconds?
    private var failingSince: Milliseconds?
    private var missingSince: [GroupID: Milliseconds] = [:]
    private var problem: String?
    private var mapNumber: UInt64 = 0
    private var clockSkew: String?

    /// - Parameter schedule: `BackupSchedule.createdAt`.
    package init(_ environment: any LogEnvironment, clusterID: [UInt8], schedule: UInt64, timing: Timing = Timing()) {
        (self.environment, self.clusterID, self.schedule, self.timing) = (environment, clusterID, schedule, timing)
    }

    /// No backup has a window in the current chain.
    package var needsBase: Bool { tip != nil && gap == nil && !isSurveyDue && survey?.result.openSince == nil }

    /// Call it when the target's backups have changed.
    package mutating func requestSurvey() { isSurveyDue = true }

    package var status: LogArchiveStatus {
        let now = environment.now
        var status = LogArchiveStatus()
        var windows = survey?.result.windows ?? []
        if let start = survey?.result.openSince, let end = tip?.name.time, start <= end {
            windows = RestoreWindow.merge(windows + [RestoreWindow(startMs: start, endMs: end)])
        }
        if let ended = windows.lastIndex(where: { $0.endedBy != nil }), let tip {
            if windows[ended].endedBy == LogCatalog.gapReason, !tip.gap.isEmpty { windows[ended].endedBy = tip.gap }
            let isRecent = tip.name.time < windows[ended].endMs + Self.gapReportTime
            if isRecent || ended == windows.count - 1 { status.gap = windows[ended].endedBy }
        }
        (status.windows, status.gap) = (windows.suffix(Self.windowsReported), gap ?? status.gap)
        (status.lagMs, status.failingMs) = (currentAt.map { now - $0 }, now - (failingSince ?? now))
        (status.problem, status.clockSkew, status.mapNumber) = (problem, clockSkew, mapNumber)
        status.positions = tip?.cursors.compactMapValues(\.position?.index) ?? [:]
        return status
    }

    /// Runs one round, and returns the time of the next one.
    package mutating func step() async -> Milliseconds {
        let start = environment.now
        do {
            let age = max(timing.idleInterval, UInt64(survey?.result.segmentCount ?? 0) * Self.surveyTimePerSegment)
            let surveys = isSurveyDue || start >= (survey?.at ?? 0) + age
            if surveys { try await adopt(environment.survey(knownTip: tip?.name)) }
            let hasMore = try await extend(isSurveyed: surveys)
            failingSince = nil
            // After a long round the next one starts earlier, so that a write is stored within the interval.
            let period = timing.interval / (problem == nil ? 1 : 4)
            return hasMore ? start : start + period - min(period / 2, environment.now - start)
        } catch {
            (problem, failingSince, isSurveyDue) = ("cannot use the target: \(error)", failingSince ?? start, true)
            return start + timing.interval
        }
    }

    private mutating func adopt(_ result: LogSurvey) throws {
        if result.tip != tip?.name {
            tip = try result.tip.map { try LogSegment(header: result.header ?? [], named: $0) }
            gap = tip.map { $0.schedule != schedule } == true ? "the schedule was created again" : nil
            (storedAt, mapNumber) = (nil, 0)
        }
        (survey, isSurveyDue) = ((result, environment.now), false)
    }

    /// Returns whether the next round should follow at once.
    private mutating func extend(isSurveyed: Bool) async throws -> Bool {
        let (start, parent) = (environment.now, gap == nil ? tip : nil)
        var draft =
            parent?.next
            ?? LogSegment(
                root: max(survey?.result.nextSequence ?? 1, (tip?.name.sequence ?? 0) + 1), clusterID: clusterID,
                schedule: schedule)
        if parent == nil { draft.gap = gap ?? "" }
        var round = LogRound(draft, environment, bytesMax: timing.segmentBytes)
        // A host that cannot reach the controller may have been replaced, and its branch may be abandoned.
        if let parent, parent.name.controllerIndex > 0 { round.archived = parent.cursors.compactMapValues(\.position) }
        await round.run()
        problem = round.problems.first
        missingSince = round.missing.reduce(into: [:]) { $0[$1.key] = missingSince[$1.key] ?? start }
        let overdue = missingSince.filter { start >= $0.value + timing.gapTimeout }.keys.min()
        if parent != nil, let cause = round.gap ?? overdue.flatMap({ round.missing[$0] }) {
            // Another host may have archived the entries.
            if isSurveyed { (gap, missingSince) = (cause, [:]) } else { isSurveyDue = true }
            return true
        }
        guard parent != nil || round.isComplete else { return false }
        let isIdle = round.segment.parts.isEmpty && round.segment.cursors.count == parent?.cursors.count
        let isProofDue = storedAt.map { start >= $0 + timing.idleInterval } ?? true
        // This segment extends the window over the parent's last entries.
        let wasBehind =
            parent.map { $0.name.lastTime > $0.name.time && $0.name.lastTime <= round.segment.name.time } == true
        if !isIdle || (isProofDue || wasBehind && round.isComplete) && round.segment.name.time > parent?.name.time ?? 0
        {
            let file = round.segment.encode()
            try await environment.store(file, as: round.segment.name)
            round.segment.parts = []
            (tip, gap, storedAt) = (round.segment, nil, environment.now)
            if parent == nil {
                // The surveyed window belongs to the previous chain.
                survey?.result.openSince = nil
                isSurveyDue = true
                return true
            }
        }
        if round.isComplete {
            (currentAt, mapNumber) = (start, round.map?.number ?? 0)
            clockSkew = round.clockSkew(above: Self.clockSkewTolerated + environment.now - start)
        }
        return round.hasMore
    }
}
