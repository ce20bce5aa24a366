internal import Engines
internal import FlotillaDataModel
internal import FlotillaPlacement
internal import FlotillaSharding
internal import FlotillaTransfer
internal import Keyspace
internal import Logging
internal import RaftLog

/// The target of the scenario `archived-log`, and the observer's record of the writes.
final class SimulatedArchive: @unchecked Sendable {
    struct Group {
        let header: SnapshotHeader
        let contents: [[(key: [UInt8], value: [UInt8])]]
    }

    struct Change {
        let gid: GroupID
        let index: LogIndex
        let key: [UInt8]
        let held: KeyModel.Held?
    }

    var files: [String: [UInt8]] = [:]
    var bases: [(base: LogBase, groups: [GroupID: Group])] = []
    var status: LogArchiveStatus?
    var needsBase: Bool = false
    /// An archiver stops when it notices a later one.
    var archiver: (number: Int, node: Int, life: UInt64)?
    var downUntil: UInt64 = 0
    /// In the order in which the model saw them.
    var changes: [Change] = []
    var values: [[UInt8]: KeyModel.Held] = [:]

    func catalog(_ clusterID: [UInt8]) -> LogCatalog {
        LogCatalog(files: files.mapValues { UInt64($0.count) }, bases: bases.map(\.base), clusterID: clusterID)
    }

    func read(_ name: SegmentName, _ clusterID: [UInt8]) throws -> LogSegment {
        try LogSegment(files[name.path] ?? [], named: name, clusterID: clusterID)
    }
}

/// The scenario `archived-log`: archivers run on random nodes, and overlap. The target fails, and uploads arrive late.
///
/// At the end, each backup plus the log must equal the next backup, and restores must have the clients' writes.
extension World {
    private static let restoresPerWindow: Int = 8
    private static let cutoversRestored: Int = 12
    /// Covers the clock tolerance, and the delay of the readings from which a leader derives its time.
    private static let clockError: UInt64 = 50

    private var clusterID: [UInt8] { groups[.controller].identity }

    mutating func runArchive() throws {
        guard !isEnding else { return }
        queue.schedule(.hosts { try $0.runArchive() }, at: now + 100)
        if !isCalm, chance(1) { archive.downUntil = now + delay(3_000) }
        if !isCalm, now < archive.downUntil, chance(2), let gid = groups.randomElement(using: &random)?.gid {
            note(nil, "group \(gid) reaches its limit of unarchived log")
            for node in groups[gid].nodes { nodes[node].shell?.driver.didArchiveLog(through: .max - 1) }
        }
        let runs = archive.archiver.map { nodes[$0.node].isUp && nodes[$0.node].life == $0.life } == true
        if !runs || !isCalm && chance(3) { startArchiver() }
        if chance(archive.needsBase ? 30 : 4) { try takeBase() }
        for machine in managed.machines { machine.report.logArchive = archive.status }
    }

    func recordChanges(by entry: Entry, of gid: GroupID) {
        guard options.archivesLog, model.values != archive.values else { return }
        for key in Set(model.values.keys).union(archive.values.keys) where model.values[key] != archive.values[key] {
            archive.changes.append(.init(gid: gid, index: entry.index, key: key, held: model.values[key]))
        }
        archive.values = model.values
    }

    private mutating func startArchiver() {
        guard let node = nodes.indices.filter({ nodes[$0].process != nil }).randomElement(using: &random),
            let process = nodes[node].process
        else { return }
        let number = (archive.archiver?.number ?? 0) + 1
        archive.archiver = (number, node, nodes[node].life)
        var timing = LogArchiver.Timing()
        (timing.interval, timing.idleInterval, timing.gapTimeout) = (300, 1_000, 3_000)
        timing.segmentBytes = Int(pick([4_000, 1 << 20]))
        note(node, "archives the log")
        process.scheduler.spawn { [archive, clusterID, timing] in
            let environment = SimulatedLogEnvironment(peers: process.calls, archive: archive, clusterID: clusterID)
            var archiver = LogArchiver(environment, clusterID: clusterID, schedule: 1, timing: timing)
            var newest: LogBase?
            while archive.archiver?.number == number {
                if exchange(&newest, with: archive.bases.last?.base) != newest { archiver.requestSurvey() }
                let due = await archiver.step()
                (archive.status, archive.needsBase) = (archiver.status, archiver.needsBase)
                if let text = archive.status?.gap ?? archive.status?.problem { process.log.debug("archiver: \(text)") }
                try await process.scheduler.sleep(for: .milliseconds(max(1, due - min(due, environment.now))))
            }
        }
    }

    /// Copies the newest state of each group, while no shard migrates.
    private mutating func takeBase() throws {
        guard let map = maps.last, map.moves.isEmpty, !map.groups.isEmpty else { return }
        var copies: [GroupID: SimulatedArchive.Group] = [:]
        for gid in [.controller] + map.groups.keys.sorted() {
            let last = groups[gid].knowledge.committed.last?.entry.index
            let node = groups[gid].nodes.first {
                nodes[$0].shell?.applied.position.index == last && !silentDamage.affects($0)
            }
            guard let node, let (header, contents) = try? nodes[node].shell?.snapshot() else { return }
            // A real backup refuses a copy that a forced command has overruled.
            let records = (nodes[node].shell as? SimulatedReplica<GroupMachine>)?.machine.shards ?? [:]
            guard
                gid == .controller
                    || map.shardIDs.allSatisfy({
                        records[$0]?.state ?? .gone == (map[$0].gid == gid ? .serving : .gone)
                    })
            else { return }
            copies[gid] = SimulatedArchive.Group(header: header, contents: contents)
        }
        let base = LogBase(
            name: "\(now)", time: copies.values.map(\.header.applied.logTime).max() ?? 0,
            controllerIndex: copies[.controller]?.header.applied.position.index ?? 0)
        note(
            nil,
            "backup at log time \(base.time), controller index \(copies[.controller]?.header.applied.position.index ?? 0)"
        )
        archive.bases.append((base, copies))
        // The hold of a real backup advances the controller's log in the same way.
        if let node = controllerLeaders.first {
            propose(ControllerCommand.passTime.encoded(requestID: []), on: node) { _, _ in }
        }
    }

    mutating func checkArchive() throws {
        guard options.archivesLog else { return }
        let catalog = archive.catalog(clusterID)
        let isOpen = catalog.windows.last.map {
            $0.endedBy == nil && $0.endMs > UInt64(Self.epoch) + options.faultyTime
        }
        guard isOpen == true || mayLackWindow
        else {
            try violate(
                "no restore window is open after the faults: \(catalog.windows), \(archive.status?.problem ?? "")")
        }
        report.logGaps += Set(catalog.segments.map(\.chain)).count - 1
        try checkRetention()
        try checkForcedCommands(end: catalog.windows)
        let sizes = archive.files.mapValues { UInt64($0.count) }
        for (earlier, later) in zip(archive.bases, archive.bases.dropFirst()) {
            let alone = LogCatalog(files: sizes, bases: [earlier.base], clusterID: clusterID)
            guard let plan = alone.plan(.latest), plan.time > later.base.time + 2_000 else { continue }
            try allowingRejoins(after: plan.base) { try $0.compare(plan, with: later.groups) }
            report.basesReplayed += 1
        }
        var times = cutoverTimes.shuffled(using: &random).prefix(Self.cutoversRestored).filter { time in
            catalog.windows.contains { ($0.startMs...$0.endMs).contains(time) }
        }
        for window in catalog.windows {
            for _ in 0..<Self.restoresPerWindow {
                times.append(.random(in: window.startMs...window.endMs, using: &random))
            }
        }
        for time in times {
            guard let plan = catalog.plan(.time(time)) else {
                try violate("no plan reaches \(time), which a window has")
            }
            try allowingRejoins(after: plan.base) { try $0.checkRestore(plan) }
            report.restores += 1
        }
        if let plan = catalog.plan(.latest) { try allowingRejoins(after: plan.base) { try $0.checkLatest(plan) } }
    }

    private var mayLackWindow: Bool {
        let (newest, start) = (archive.bases.last?.base.time ?? 0, UInt64(Self.epoch))
        // An overruled copy can prevent every backup.
        if report.forced > 0, newest < start + options.faultyTime { return true }
        // One or two voters cannot outvote a wrong clock. The archiver must report a slow one.
        let hasSmallGroup = groups.contains { group in
            leader(of: group.gid).flatMap { nodes[$0].shell?.driver.core.membership.voters.count } ?? 3 < 3
        }
        return hasSmallGroup && (newest > start + now || archive.status?.clockSkew != nil)
    }

    private func departedGroups(_ base: LogBase) -> [GroupID] {
        let present = archive.bases.first { $0.base == base }?.groups ?? [:]
        return groups[.controller].knowledge.committed.flatMap { committed -> [GroupID] in
            guard committed.entry.kind == .command, committed.entry.stamp <= base.time,
                case .leave(let gids)? = try? ControllerCommand.decode(committed.entry.payload).command
            else { return [] }
            return gids.filter { present[$0] == nil }
        }
    }

    /// A replay may refuse a group that left before its backup and joined again.
    private mutating func allowingRejoins(after base: LogBase, _ check: (inout World) throws -> Void) throws {
        let departed = departedGroups(base)
        do { try check(&self) } catch EngineError.mismatch(let text)
            where departed.contains(where: { text.hasPrefix("group \($0) has joined again") })
        {
            note(nil, text)
        }
    }

    /// The log times at and just before each step of a cutover.
    private var cutoverTimes: [Milliseconds] {
        groups.dropFirst().flatMap(\.knowledge.committed).flatMap { committed -> [Milliseconds] in
            switch try? GroupCommand(encoded: committed.entry.payload) {
            case .freeze?, .activate?, .collect?: [committed.entry.stamp, max(committed.entry.stamp, 1) - 1]
            default: []
            }
        }
    }

    private func checkRetention() throws {
        let (sizes, bases) = (archive.files.mapValues { UInt64($0.count) }, archive.bases.map(\.base))
        for first in bases.indices {
            let full = LogCatalog(files: sizes, bases: Array(bases[first...]), clusterID: clusterID)
            let obsolete = Set(full.obsolete.map(\.path))
            let pruned = LogCatalog(
                files: sizes.filter { !obsolete.contains($0.key) }, bases: full.bases, clusterID: clusterID)
            guard pruned.windows.map({ [$0.startMs, $0.endMs] }) == full.windows.map({ [$0.startMs, $0.endMs] }) else {
                try violate("deleting the obsolete segments changes the windows \(full.windows) to \(pruned.windows)")
            }
        }
    }

    private func checkForcedCommands(end windows: [RestoreWindow]) throws {
        for entry in groups[.controller].knowledge.committed.map(\.entry) where entry.kind == .command {
            switch try ControllerCommand.decode(entry.payload).command {
            case .giveUp, .abort(_, isForced: true):
                guard windows.contains(where: { $0.startMs < entry.stamp && entry.stamp + 2_000 < $0.endMs }) else {
                    continue
                }
                try violate("a window lasts through the forced command in entry \(entry.index)")
            default: continue
            }
        }
    }

    private func startReplay(_ plan: LogCatalog.Plan, in engine: MemoryEngine) throws -> LogReplay {
        let copies = archive.bases.first { $0.base == plan.base }?.groups ?? [:]
        // A simulated group has its first version without a log entry.
        let table = try FamilyTable(engine: engine)
        var batch = WriteBatch()
        for group in groups where copies[group.gid] == nil {
            writeInitialVersion(to: try table.layout(of: group.gid), in: &batch)
        }
        try engine.write(batch, durability: .buffered)
        let replay = try LogReplay(in: engine)
        for (gid, group) in copies.sorted(by: { $0.key < $1.key }) {
            try replay.load(gid, group.header) { number, loader in
                for (key, value) in group.contents[number] {
                    try key.withUnsafeBytes { key in try value.withUnsafeBytes { try loader.add(key: key, value: $0) } }
                }
            }
        }
        return replay
    }

    private func compare(_ plan: LogCatalog.Plan, with expected: [GroupID: SimulatedArchive.Group]) throws {
        let engine = MemoryEngine()
        let replay = try startReplay(plan, in: engine)
        try replay.run(plan.segments, read: { try archive.read($0, clusterID) }) {
            $0.index <= expected[$0.gid]?.header.applied.position.index ?? .max
        }
        let (parts, view) = (try replay.parts(), try engine.snapshot())
        // A group is archived from its first report on, and has no shard until then.
        for (gid, group) in expected.sorted(by: { $0.key < $1.key }) {
            let part = parts.first { $0.gid == gid }
            if group.header.stateRows.allSatisfy({ $0.key == ClusterVersion.metaKey }) { continue }
            let hashes = group.contents.map { rows in
                rows.reduce(into: ContentHash()) { hash, row in
                    row.key.withUnsafeBytes { key in row.value.withUnsafeBytes { hash.add(key: key, value: $0) } }
                }
            }
            // A group that joins again also has rows about the shards that it had before the backup.
            let rejoins = departedGroups(plan.base).contains(gid)
            if rejoins, part == nil { continue }
            guard let part, part.header.applied == group.header.applied,
                rejoins || part.header.stateRows == group.header.stateRows,
                part.header.families == group.header.families, try part.families.map(view.contentHash) == hashes
            else { try violate("the backup \(plan.base.name) plus the log differs from the next one in group \(gid)") }
        }
    }

    private mutating func checkRestore(_ plan: LogCatalog.Plan) throws {
        let engine = MemoryEngine()
        let replay = try startReplay(plan, in: engine)
        do {
            try replay.run(plan, to: .time(plan.time)) { [archive, clusterID] in try archive.read($0, clusterID) }
        } catch let skew as LogReplay.ClockSkew {
            // One slow clock is enough while another voter is down.
            if nodes.allSatisfy({ $0.clockTrustedAt == 0 }) {
                try violate("a restore to \(plan.time) blames the clocks of group \(skew.gid), which were correct")
            }
            return report.earlyStops += 1
        }
        let (positions, early) = (replay.positions, Set(replay.earlyStops.map(\.gid)))
        // The observer forgets the log of a lost group.
        for (gid, applied) in positions.sorted(by: { $0.key < $1.key }) where report.groupsLost == 0 {
            if applied.logTime > plan.time {
                try violate("a restore to \(plan.time) has later entries of group \(gid)")
            }
            // The first omitted command was not due, or nobody had applied it at that time.
            let rest = groups[gid].knowledge.committed.dropFirst(GroupKnowledge.place(applied.position.index) + 1)
            guard !early.contains(gid), let next = rest.first(where: { $0.entry.kind == .command }),
                next.entry.stamp <= plan.time, UInt64(Self.epoch) + next.at + Self.clockError < plan.time,
                archive.changes.contains(where: { $0.gid == gid && $0.index == next.entry.index })
            else { continue }
            try violate("a restore to \(plan.time) lacks entry \(next.entry.index) of group \(gid)")
        }
        let migrates =
            try replay.parts().first.flatMap { try ControllerMachine.map(in: $0.header) }?.moves.isEmpty == false
        report.restoresInMigrations += migrates ? 1 : 0
        report.earlyStops += early.count
        try checkKeys(try replay.finish(at: plan.time), in: engine, at: positions, plan.time)
    }

    /// No clock keeps an archived entry out of the latest state.
    private func checkLatest(_ plan: LogCatalog.Plan) throws {
        let engine = MemoryEngine()
        let replay = try startReplay(plan, in: engine)
        try replay.run(plan, to: .latest) { try archive.read($0, clusterID) }
        let (positions, early) = (replay.positions, Set(replay.earlyStops.map(\.gid)))
        for part in try plan.segments.flatMap({ try archive.read($0, clusterID).parts }) where !early.contains(part.gid)
        {
            if let applied = positions[part.gid], try applied.position.index < part.entries().last?.index ?? 0 {
                try violate("a restore to the latest time lacks archived entries of group \(part.gid)")
            }
        }
        try checkKeys(try replay.finish(at: plan.time), in: engine, at: positions, plan.time)
    }

    /// Each shard has one owner, and each key the value of its last replayed write.
    private func checkKeys(
        _ parts: [LogReplay.Part], in engine: MemoryEngine, at positions: [GroupID: AppliedState], _ time: Milliseconds
    ) throws {
        guard let map = try ControllerMachine.map(in: parts[0].header), map.moves.isEmpty,
            parts.dropFirst().map(\.gid) == map.groups.keys.sorted()
        else { try violate("a restore to \(time) has migrations, or other groups than its shard map") }
        let view = try engine.snapshot()
        var owners: [ShardID: GroupReader] = [:]
        for layout in try FamilyTable.layouts(in: view) where layout.gid != .controller {
            let reader = GroupReader(layout, in: view)
            for (shard, record) in try reader.records() where record.state != .gone {
                guard record.state == .serving, record.tracking == nil, map[shard].gid == layout.gid else {
                    try violate("a restore to \(time) has shard \(shard) in group \(layout.gid) as \(record)")
                }
                owners[shard] = reader
            }
        }
        for name in subjects.flatMap(names) where report.groupsLost + report.forced == 0 {
            let shard = Slot.shard(of: name, shardCount: knobs.shardCount)
            // A group that is not replayed has left before the backup, or is created later.
            let change = archive.changes.last { change in
                guard change.key == name else { return false }
                if let applied = positions[change.gid] { return change.index <= applied.position.index }
                return groups[change.gid].knowledge[change.index]?.entry.stamp ?? .max <= time
            }
            let found = try owners[shard]?.record(of: name, in: shard).get()
            let shardTime =
                try owners[shard].map { try max($0.time(of: shard), $0.record(shard)?.time(atLogTime: time) ?? 0) } ?? 0
            guard found?.value == change?.held.flatMap({ $0.isOver(at: shardTime) ? nil : $0.value }) else {
                try violate(
                    "a restore to \(time) has another value of \(String(decoding: name, as: UTF8.self)) at \(shardTime): "
                        + "\(found as Any) instead of \(change as Any)")
            }
        }
    }
}

private struct SimulatedLogEnvironment: LogEnvironment {
    let peers: SimulatedPeers
    let archive: SimulatedArchive
    let clusterID: [UInt8]

    var now: Milliseconds { peers.scheduler.now }

    func addresses(of gid: GroupID) async -> [String] {
        let found: [String]? = try? await peers.scheduler.suspend { world, _, resume in
            let all = world.groups.indices.contains(Int(gid.rawValue)) ? world.groups[gid].nodes : []
            resume(.success(all.filter { !world.isRetired($0) }.map { world.nodes[$0].address }))
        }
        return found ?? []
    }

    func send(_ request: LogRequest, to address: String) async throws -> LogPage {
        let bytes = try await peers.call("for its log", at: address, timeout: request.bytesMax == 0 ? 200 : 1_000) {
            try await $0.readLog(LogRequest(encoded: request.encoded)).encoded
        }
        return try LogPage(encoded: bytes)
    }

    func survey(knownTip: SegmentName?) async throws -> LogSurvey {
        try await reachTarget()
        var catalog = archive.catalog(clusterID)
        return try LogSurvey(&catalog, knownTip: knownTip) { try archive.read($0, clusterID) }
    }

    /// A failed upload may have stored the file.
    func store(_ file: [UInt8], as name: SegmentName) async throws {
        try await reachTarget()
        archive.files[name.path] = file
        try await reachTarget()
    }

    private func reachTarget() async throws {
        let isSlow = !peers.scheduler.outbox.isCalm && peers.scheduler.random() % 20 == 0
        try await peers.scheduler.sleep(for: .milliseconds(1 + peers.scheduler.random() % (isSlow ? 1_500 : 20)))
        if now < archive.downUntil { throw PeerFailure("the target is down") }
    }
}
