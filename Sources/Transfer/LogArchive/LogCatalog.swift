package import FlotillaSharding
package import RaftLog

/// A backup from which a replay can start.
package struct LogBase: Sendable, Equatable {
    package let name: String
    /// The latest log time of its groups.
    package let time: Milliseconds
    let controllerIndex: LogIndex

    package init(name: String, time: Milliseconds, controllerIndex: LogIndex) {
        (self.name, self.time, self.controllerIndex) = (name, time, controllerIndex)
    }

    /// A backup copies the controller before the groups. The time tells an index from before a forced recovery.
    fileprivate func contains(_ segment: SegmentName) -> Bool {
        (1..<max(1, controllerIndex)).contains(segment.controllerIndex) && segment.time <= time
    }
}

/// Derives the restore windows of one cluster from a listing of its target.
///
/// A *run* is a sequence of intact segments, each the parent of the next. A backup's window lasts from its own time to
/// the end of the run in which it has an *anchor*: the last segment whose entries it contains.
package struct LogCatalog: Sendable {
    /// The input of one replay.
    package struct Plan: Sendable {
        package let base: LogBase
        package let segments: [SegmentName]
        /// All groups are replayed to this log time. `latest` and the group of a position may go further.
        package let time: Milliseconds
        package let window: RestoreWindow
    }

    private typealias Span = (base: LogBase, segments: ArraySlice<SegmentName>, window: RestoreWindow)

    /// Marks a segment in which a reader has found damage, by an empty file with this suffix.
    package static let damageSuffix: String = ".damaged"
    static let gapReason: String = "the log has a gap"

    package private(set) var bases: [LogBase]
    /// In order, damaged ones included.
    package let segments: [SegmentName]
    package private(set) var damage: [SegmentName: String] = [:]
    /// Ordered by their ends.
    package private(set) var runs: [[SegmentName]] = []

    /// - Parameter files: the size of each file, by its path in the log's directory.
    package init(files: [String: UInt64], bases: [LogBase], clusterID: [UInt8]) {
        self.bases = bases.sorted { $0.time < $1.time }
        let tag = SegmentName.tag(of: clusterID)
        segments = files.keys.compactMap(SegmentName.init).filter { $0.cluster == tag }.sorted {
            ($0.sequence, $0.checksum) < ($1.sequence, $1.checksum)
        }
        for name in segments {
            let bytes = files[name.path] ?? 0
            guard bytes != name.bytes || files[name.path + Self.damageSuffix] != nil else { continue }
            damage[name] = SegmentDamage(name, bytes < name.bytes ? "is truncated" : "is damaged").description
        }
        link()
    }

    package mutating func record(_ found: [SegmentDamage]) {
        for segment in found { damage[segment.name] = segment.description }
        link()
    }

    package mutating func remove(_ damaged: LogBase) { bases.removeAll { $0 == damaged } }

    private static func precedes(_ left: SegmentName, _ right: SegmentName) -> Bool {
        (left.chain, left.time, left.sequence, left.checksum) < (
            right.chain, right.time, right.sequence, right.checksum
        )
    }

    /// At a fork, a run follows the branch that reaches furthest.
    private mutating func link() {
        struct Link: Hashable { let sequence, chain, checksum: UInt64 }
        func own(_ name: SegmentName) -> Link {
            Link(sequence: name.sequence, chain: name.chain, checksum: name.checksum)
        }
        func parent(_ name: SegmentName) -> Link {
            Link(sequence: name.sequence &- 1, chain: name.chain, checksum: name.parent)
        }
        let intact = segments.filter { damage[$0] == nil }
        var best: [Link: (child: SegmentName, end: SegmentName)] = [:]
        for name in intact.reversed() {
            let end = best[own(name)]?.end ?? name
            if best[parent(name)].map({ Self.precedes($0.end, end) }) ?? true { best[parent(name)] = (name, end) }
        }
        let present = Set(intact.map(own))
        runs = intact.filter { !present.contains(parent($0)) }.map {
            Array(sequence(first: $0) { best[own($0)]?.child })
        }
        runs.sort { Self.precedes($0[$0.count - 1], $1[$1.count - 1]) }
    }

    /// The segment to extend.
    package var tip: SegmentName? { runs.last?.last }

    /// `nil` for the end of the log.
    private func ending(of run: [SegmentName]) -> String? {
        guard let last = run.last else { return nil }
        let later = segments.reversed().prefix { $0.sequence > last.sequence }.filter { $0.chain == last.chain }
        if let damaged = later.last(where: { $0.sequence == last.sequence + 1 && $0.parent == last.checksum }) {
            return damage[damaged]
        }
        if last == tip { return nil }
        // The rest of an abandoned branch follows no hole.
        let heads = Set(runs.map { $0[0] })
        let hasHole = later.contains { damage[$0] != nil || heads.contains($0) }
        return hasHole ? "segment \(last.sequence + 1) is missing" : Self.gapReason
    }

    /// Each backup with the segments after its anchor, in the order of the runs and then of the backups.
    ///
    /// A window's start is after its end until the slowest group's log time has reached that of the backup.
    private var spans: [Span] {
        runs.flatMap { run -> [Span] in
            let (end, ending) = (run[run.count - 1].time, ending(of: run))
            let lastTime = max(end, run[run.count - 1].lastTime)
            return bases.compactMap { base in
                guard base.time <= lastTime, let anchor = run.lastIndex(where: base.contains) else { return nil }
                return (base, run[(anchor + 1)...], RestoreWindow(startMs: base.time, endMs: end, endedBy: ending))
            }
        }
    }

    package var windows: [RestoreWindow] { RestoreWindow.merge(spans.map(\.window).filter { $0.startMs <= $0.endMs }) }

    /// The start of the window that grows with the tip, also if the tip has not reached it yet.
    package var openSince: Milliseconds? { bases.first { runs.last?.contains(where: $0.contains) == true }?.time }

    /// Returns `nil` if no window has the point.
    package func plan(_ point: RestorePoint) -> Plan? {
        let time: Milliseconds
        switch point {
        case .time(let wanted): time = wanted
        case .before(let position): time = position.time - 1
        case .latest:
            return spans.last.map {
                Plan(base: $0.base, segments: Array($0.segments), time: $0.window.endMs, window: $0.window)
            }
        }
        guard let span = spans.last(where: { $0.window.startMs <= time && time <= $0.window.endMs }) else { return nil }
        var count = span.segments.count { $0.time < time } + 1
        // The entry may have committed only after a round that began at its log time.
        if case .before = point { count = span.segments.count { $0.time <= time } + 2 }
        return Plan(base: span.base, segments: Array(span.segments.prefix(count)), time: time, window: span.window)
    }

    /// The segments that no backup needs. A chain without a backup stays until a later chain has one.
    package var obsolete: [SegmentName] {
        var anchors: [UInt64: UInt64] = [:]
        for base in bases {
            guard let anchor = segments.filter(base.contains).max(by: Self.precedes) else { continue }
            // That one may be damaged, or on a side branch.
            let used = runs.filter { $0[$0.count - 1].time >= base.time }.compactMap { $0.last(where: base.contains) }
            for name in used + [anchor] { anchors[name.chain] = min(name.sequence, anchors[name.chain] ?? .max) }
        }
        let newest = anchors.keys.max() ?? 0
        return segments.filter { name in anchors[name.chain].map { name.sequence < $0 } ?? (name.chain < newest) }
    }
}
