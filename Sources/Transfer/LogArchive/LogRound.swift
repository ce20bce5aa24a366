internal import Engines
internal import FlotillaSharding
internal import Keyspace
internal import RaftLog

/// Fills one segment from the replicas.
///
/// The controller is read before the groups, to learn which of them have left. It is read again after them, to learn of
/// every group that may have received one of their shards.
struct LogRound: Sendable {
    private struct Reading: Sendable {
        let gid: GroupID
        var cursor: LogSegment.Cursor
        var parts: [LogSegment.Part] = []
        var map: ShardMap?
        var isComplete: Bool = false
        var hasMore: Bool = false
        var isSilent: Bool = false
        var problem: String?
        /// The entries are lost. If `mayReturn`, a replica that does not respond may have them.
        var loss: (cause: String, mayReturn: Bool)?
    }

    var segment: LogSegment
    /// The positions through which replicas may compact their logs.
    var archived: [GroupID: LogPosition] = [:]
    /// Set if the controller was read to its end.
    private(set) var map: ShardMap?
    private(set) var problems: [String] = []
    /// Why the chain cannot continue.
    private(set) var gap: String?
    /// The same, for each group whose silent replicas may still have the entries.
    private(set) var missing: [GroupID: String] = [:]
    private(set) var hasMore: Bool = false
    private let environment: any LogEnvironment
    private let bytesMax: Int
    private var completed: Set<GroupID> = []

    init(_ segment: LogSegment, _ environment: any LogEnvironment, bytesMax: Int) {
        (self.segment, self.environment, self.bytesMax) = (segment, environment, bytesMax)
    }

    /// The segment has every write that was acknowledged before the round.
    var isComplete: Bool { gap == nil && map != nil && completed.isSuperset(of: segment.cursors.keys) }

    /// Describes the groups with the earliest and the latest log time, if those are further apart than this.
    func clockSkew(above tolerance: Milliseconds) -> String? {
        let times = segment.cursors.map { (time: $0.value.completeAt, gid: $0.key) }
        guard let first = times.min(by: <), let last = times.max(by: <), last.time > first.time + tolerance else {
            return nil
        }
        return
            "the log time of \(Self.title(last.gid)) is \((last.time - first.time) / 1_000) s ahead of \(Self.title(first.gid))'s"
    }

    private static func title(_ gid: GroupID) -> String { gid == .controller ? "the controller" : "group \(gid)" }

    mutating func run() async {
        await readController()
        let mapBefore = map
        let groups = segment.cursors.keys.filter { $0 != .controller }.sorted()
        let readings = await groups.concurrentMap { [self] in await read($0) }.sorted { $0.gid < $1.gid }
        for reading in readings { record(reading) }
        if mapBefore != nil { await readController() }
        for reading in readings where mapBefore?.groups[reading.gid] == nil && map?.groups[reading.gid] == nil {
            guard map != nil else { break }
            if reading.isComplete { segment.cursors[reading.gid] = nil }
            if reading.isSilent {
                missing[reading.gid] = "group \(reading.gid) was deleted before its log was archived"
            }
        }
        hasMore = hasMore || !Set(groups + [.controller]).isSuperset(of: segment.cursors.keys)
        segment.name.controllerIndex = map == nil ? 0 : segment.cursors[.controller]?.position?.index ?? 0
        segment.name.time = max(segment.name.time, segment.cursors.values.map(\.completeAt).min() ?? 0)
        segment.name.lastTime = segment.cursors.values.reduce(segment.name.lastTime) { max($0, $1.logTime) }
    }

    private mutating func record(_ reading: Reading) {
        segment.cursors[reading.gid] = reading.cursor
        segment.parts += reading.parts
        hasMore = hasMore || reading.hasMore
        if reading.isComplete { completed.insert(reading.gid) } else { completed.remove(reading.gid) }
        if let problem = reading.loss?.cause ?? reading.problem { problems.append(problem) }
        guard let (cause, mayReturn) = reading.loss else { return }
        if mayReturn { missing[reading.gid] = cause } else { gap = gap ?? cause }
    }

    /// A group serves only after its first report, so its log is needed from then on.
    private mutating func readController() async {
        let start = segment.cursors[.controller]?.position == nil ? nil : BootstrapRecord.position
        let reading = await read(.controller)
        record(reading)
        map = reading.isComplete ? reading.map : nil
        func follow(_ gid: GroupID, _ addresses: [String], _ identity: [UInt8]) {
            var cursor = segment.cursors[gid] ?? LogSegment.Cursor(position: start)
            (cursor.addresses, cursor.identity) = (addresses, cursor.identity.isEmpty ? identity : cursor.identity)
            segment.cursors[gid] = cursor
        }
        for part in reading.parts {
            guard let entries = try? part.entries() else { return gap = "the controller has sent damaged entries" }
            for entry in entries where entry.kind == .command {
                switch try? ControllerCommand.decode(entry.payload).command {
                case .relocate(let gid, let addresses, _, let identity)? where gid != .controller:
                    follow(gid, addresses, identity)
                case .giveUp(let gid)?: gap = "group \(gid) was given up"
                case .abort(let shard, isForced: true)?: gap = "the migration of shard \(shard) was aborted by force"
                default: break
                }
            }
        }
        for (gid, group) in (map?.groups ?? [:]).sorted(by: { $0.key < $1.key }) where group.hasReported {
            follow(gid, group.addresses, group.identity)
            // A group that loses its disks before it has a shard can bootstrap again.
            if !group.identity.isEmpty, segment.cursors[gid]?.identity != group.identity {
                gap = gap ?? "group \(gid) was created again"
            }
        }
    }

    /// Reads from the leader, or from a follower while the leader is absent or lacks the entries.
    private func read(_ gid: GroupID) async -> Reading {
        let title = Self.title(gid)
        var reading = Reading(gid: gid, cursor: segment.cursors[gid] ?? LogSegment.Cursor())
        let party = Party(clusterID: segment.clusterID, gid: gid, identity: reading.cursor.identity)
        let probe = LogRequest(party: party, archived: archived[gid]?.index ?? 0, after: nil, bytesMax: 0)
        let addresses = Set(await environment.addresses(of: gid) + reading.cursor.addresses).sorted()
        let replicas = await addresses.concurrentMap { [environment] address in
            (try? await environment.send(probe, to: address)).map { (address: address, log: $0) }
        }.compactMap(\.self).sorted { ($0.log.isLeader ? 0 : 1, $0.address) < ($1.log.isLeader ? 0 : 1, $1.address) }
        var budget = max(1, bytesMax / max(1, segment.cursors.count - 1))
        (reading.isSilent, reading.problem) = (replicas.isEmpty, "\(title) has no leader")
        var tried: Set<String> = []
        while !reading.isComplete {
            let next = reading.cursor.position.map { $0.index + 1 }
            let holders = replicas.filter { _, log in
                next.map { log.firstIndex <= $0 && (log.isLeader || log.end.position.index >= $0) } ?? log.isLeader
            }
            guard let (address, _) = holders.first(where: { !tried.contains($0.address) }) else {
                if let next, holders.isEmpty, replicas.contains(where: { $0.log.firstIndex > next }) {
                    let cause = "\(title) has compacted its log before entry \(next) was archived"
                    reading.loss = (cause, mayReturn: replicas.count < addresses.count)
                }
                return reading
            }
            var request = probe
            (request.after, request.logTime, request.bytesMax) = (
                reading.cursor.position, reading.cursor.logTime, budget
            )
            do {
                let page = try await environment.send(request, to: address)
                if let conflict = page.conflict {
                    reading.loss = (conflict, mayReturn: false)
                    return reading
                }
                Self.add(page, to: &reading)
                if page.rows.isEmpty { tried.insert(address) }
                budget -= page.uncompressedBytes
                reading.hasMore = budget <= 0 && !reading.isComplete
                if reading.hasMore { break }
            } catch {
                reading.problem = "cannot read the log of \(title) at \(address): \(error)"
                tried.insert(address)
            }
        }
        reading.problem = reading.hasMore ? "\(title) writes faster than its log is archived" : nil
        return reading
    }

    private static func add(_ page: LogPage, to reading: inout Reading) {
        guard !page.rows.isEmpty || page.completeAt != nil else { return }
        if let position = reading.cursor.position, !page.rows.isEmpty {
            let start = AppliedState(position: position, logTime: reading.cursor.logTime)
            reading.parts.append(
                LogSegment.Part(gid: reading.gid, start: start, bootstrap: page.bootstrap, rows: page.rows))
        }
        let logTime = max(reading.cursor.logTime, page.end.logTime)
        (reading.cursor.position, reading.cursor.logTime) = (page.end.position, logTime)
        // Later entries may have the same log time.
        reading.cursor.completeAt = max(reading.cursor.completeAt, page.completeAt ?? 0, max(logTime, 1) - 1)
        (reading.isComplete, reading.map) = (page.completeAt != nil, page.map)
    }
}
