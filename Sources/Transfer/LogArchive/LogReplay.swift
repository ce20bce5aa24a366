package import Engines
internal import FlotillaSharding
package import Keyspace
package import RaftLog

/// Applies the archived log to a backup with the production state machines, in a scratch engine.
///
/// Call `load` for each group of the backup, then `run`, then `finish`. One segment is in memory at a time.
///
/// Migrated data is not in the log, so a target copies the shard from the replayed source. Each of the two waits for the
/// other's side of the cutover. If that lies beyond the restore point, the waiting group stops early.
package final class LogReplay {
    /// One group of the resulting backup.
    package struct Part {
        package let gid: GroupID
        package var header: SnapshotHeader
        /// In the order of the header.
        package let families: [FamilyID]
    }

    /// The other group of a cutover has a clock that is far ahead, so this group cannot reach the restore point.
    package struct ClockSkew: Error {
        package let gid: GroupID
        package let shard: ShardID
        package let time: Milliseconds
    }

    /// Correct clocks differ by less.
    private static let earlyStopMax: Milliseconds = 1_000
    private static let batchBytes: Int = 1 << 20
    /// A longer payload is no `collect`, and need not be decoded twice.
    private static let collectBytesMax: Int = 21

    private let engine: any StorageEngine
    private let families: FamilyTable
    private let progress: () throws -> Void
    private var groups: [GroupID: ReplayedGroup] = [:]
    private var activated: Set<ShardEpoch> = []
    /// The epoch of each shard in the backup.
    private var baseEpochs: [ShardID: UInt64] = [:]

    private var sortedGroups: [ReplayedGroup] { groups.sorted { $0.key < $1.key }.map(\.value) }

    /// - Parameter progress: is called often, and stops the replay by throwing.
    package init(in engine: any StorageEngine, progress: @escaping () throws -> Void = {}) throws {
        (self.engine, families, self.progress) = (engine, try FamilyTable(engine: engine), progress)
    }

    /// - Parameter fill: adds the rows of the header's family with this number.
    package func load(_ gid: GroupID, _ header: SnapshotHeader, fill: (Int, any FamilyLoader) throws -> Void) throws {
        let loaded = try header.families.indices.map { number in
            let family = try families.take()
            let loader = try engine.loader(for: family)
            try fill(number, loader)
            try loader.finish()
            return family
        }
        try add(gid) { layout, batch in
            BootstrapRecord(clusterID: [], gid: gid, membership: header.membership)
                .write(restoring: header, families: loaded, to: layout, in: &batch)
        }
        guard gid != .controller, let records = try groups[gid]?.read({ try $0.records() }) else { return }
        baseEpochs.merge(records.filter { $0.value.state != .gone }.mapValues(\.epoch), uniquingKeysWith: max)
    }

    private func add(_ gid: GroupID, rows: (GroupLayout, inout WriteBatch) -> Void) throws {
        let layout = try families.layout(of: gid)
        var batch = WriteBatch()
        rows(layout, &batch)
        try engine.write(batch, durability: .buffered)
        groups[gid] = try ReplayedGroup(layout, engine, families)
    }

    /// Each group's last applied entry.
    package var positions: [GroupID: AppliedState] { groups.mapValues(\.applied) }

    /// The groups that have stopped before the restore point, at a cutover.
    package var earlyStops: [(gid: GroupID, shard: ShardID, time: Milliseconds)] {
        sortedGroups.compactMap { group in
            switch group.wait {
            case .freeze(let move)?, .activation(let move)?: (group.layout.gid, move.shard, group.waitTime)
            case nil: nil
            }
        }
    }

    // MARK: - Replay

    package func run(_ plan: LogCatalog.Plan, to point: RestorePoint, read: (SegmentName) throws -> LogSegment) throws {
        try run(plan.segments, read: read) { entry in
            switch point {
            case .latest: true
            case .before(let position) where entry.gid == position.gid: entry.index < position.index
            case .before, .time: entry.time <= plan.time
            }
        }
        if let stop = earlyStops.min(by: { $0.time < $1.time }), stop.time + Self.earlyStopMax < plan.time {
            throw ClockSkew(gid: stop.gid, shard: stop.shard, time: stop.time)
        }
        guard case .before(let position) = point else { return }
        guard groups[position.gid]?.excluded == position || groups[position.gid]?.wait != nil else {
            throw EngineError.mismatch(
                "the archived log has no entry \(position); copy a position from `flotilla snapshot log`")
        }
    }

    /// Each group stops before the first entry that `includes` refuses.
    package func run(
        _ segments: [SegmentName], read: (SegmentName) throws -> LogSegment, includes: (EntryPosition) -> Bool
    ) throws {
        var (unread, cached) = (0, LogSegment?.none)
        while true {
            let ready = try sortedGroups.filter { try $0.excluded == nil && resume($0) }
            let number = ready.reduce(unread) { min($0, $1.segment) }
            guard number < segments.count else { return try checkTargets() }
            let segment = try cached.take().flatMap { $0.name == segments[number] ? $0 : nil } ?? read(segments[number])
            cached = segment
            try progress()
            if number == unread {
                unread += 1
                for part in segment.parts where groups[part.gid] == nil && !part.bootstrap.isEmpty {
                    let record = try BootstrapRecord(encoded: part.bootstrap)
                    try add(part.gid, rows: record.write)
                    groups[part.gid]?.segment = number
                    groups[part.gid]?.mayPrecedeBase = true
                }
            }
            for group in sortedGroups where group.segment == number && group.excluded == nil && group.wait == nil {
                var parts = segment.parts.filter { $0.gid == group.layout.gid }[...]
                while let part = parts.popFirst(), group.excluded == nil, group.wait == nil {
                    try apply(part, of: segment.name, to: group, includes: includes)
                }
                if group.wait == nil { group.segment += 1 }
            }
        }
    }

    /// Refuses a migration to a group that left before the backup, and joined again before the archiver noticed.
    private func checkTargets() throws {
        for group in sortedGroups where group.layout.gid != .controller {
            for (shard, record) in try group.read({ try $0.records() }).sorted(by: { $0.key < $1.key }) {
                guard case .frozen(let target, _) = record.state, groups[target] == nil else { continue }
                throw EngineError.mismatch(
                    "group \(target) has joined again after the backup, and its earlier log is not archived; restore a "
                        + "time before it received shard \(shard), or after the next backup")
            }
        }
    }

    /// Ends the group's wait if the other side of the cutover has been applied. Returns whether it can go on.
    private func resume(_ group: ReplayedGroup) throws -> Bool {
        switch group.wait {
        case .freeze(let move)?:
            guard let source = try sortedGroups.first(where: { try $0.hasFrozen(move) }) else { return false }
            try group.stage(move, from: source, progress: progress)
            activated.insert(move)
        case .activation(let move)?: guard activated.contains(move) else { return false }
        case nil: break
        }
        group.wait = nil
        return true
    }

    private func apply(
        _ part: LogSegment.Part, of name: SegmentName, to group: ReplayedGroup, includes: (EntryPosition) -> Bool
    ) throws {
        let (gid, start, all) = (part.gid, group.applied.position, try part.entries())
        let known = [part.start.position] + all.lazy.map { LogPosition(index: $0.index, term: $0.term) }
        guard known[0].index <= start.index, known.allSatisfy({ $0.index != start.index || $0 == start }) else {
            throw SegmentDamage(name, "does not continue the log of \(group.layout.title) after entry \(start.index)")
        }
        var rest = all.drop { $0.index <= start.index }
        if group.mayPrecedeBase { group.mayPrecedeBase = !rejectEarlierShards(in: &rest) }
        while let first = rest.first {
            if let move = collected(by: first, in: gid), !activated.contains(move), try group.hasFrozen(move),
                includes(EntryPosition(gid: gid, index: first.index, time: max(group.applied.logTime, first.stamp)))
            {
                (group.wait, group.waitTime) = (.activation(move), max(group.applied.logTime, first.stamp))
                return
            }
            var (time, bytes, excluded) = (group.applied.logTime, 0, EntryPosition?.none)
            let batch = rest.prefix { entry in
                guard bytes == 0 || bytes < Self.batchBytes && collected(by: entry, in: gid) == nil else {
                    return false
                }
                (time, bytes) = (max(time, entry.stamp), bytes + entry.size)
                let position = EntryPosition(gid: gid, index: entry.index, time: time)
                if !includes(position) { excluded = position }
                return excluded == nil
            }
            if let name = try batch.isEmpty ? nil : group.apply(batch) {
                let waiting = batch.first { $0.index > group.applied.position.index }
                group.waitTime = max(group.applied.logTime, waiting?.stamp ?? 0)
                return try wait(for: name, in: group)
            }
            try progress()
            group.excluded = excluded
            rest = excluded == nil ? rest.dropFirst(batch.count) : []
        }
    }

    /// Turns the arrival of a shard before the backup into a rejection. Returns whether a later arrival follows.
    ///
    /// A group that left before the backup is not in it, but its log may be archived later, or it may join again.
    private func rejectEarlierShards(in entries: inout ArraySlice<Entry>) -> Bool {
        for place in entries.indices where entries[place].kind == .command {
            switch try? GroupCommand(encoded: entries[place].payload) {
            case .adopt(let move, _)?, .activate(let move, _)?:
                guard move.epoch <= baseEpochs[move.shard] ?? 0 else { return true }
                entries[place].payload = GroupCommand.reject(move).encoded
            default: continue
            }
        }
        return false
    }

    private func collected(by entry: Entry, in gid: GroupID) -> ShardEpoch? {
        guard gid != .controller, entry.kind == .command, entry.payload.count <= Self.collectBytesMax,
            case .collect(let move)? = try? GroupCommand(encoded: entry.payload)
        else { return nil }
        return move
    }

    private func wait(for name: String, in group: ReplayedGroup) throws {
        let entry = "entry \(group.applied.position.index + 1) of \(group.layout.title)"
        guard let move = StagedShard.shard(ofName: name) else {
            throw EngineError.mismatch("this build cannot apply \(entry); use the release that wrote the log")
        }
        guard !activated.contains(move) else {
            throw EngineError.mismatch(
                "the replayed shard \(move.shard) differs from the one that \(entry) activated; restore an earlier time"
            )
        }
        group.wait = .freeze(move)
    }

    // MARK: - Result

    /// The groups as they are, with their migrations.
    package func parts() throws -> [Part] {
        let view = try engine.snapshot()
        defer { view.close() }
        return try sortedGroups.map { group in
            let (header, families) = try SnapshotHeader.read(group.layout, in: view)
            return Part(gid: group.layout.gid, header: header, families: families)
        }
    }

    /// Ends the migrations, expires keys, and returns the groups of an ordinary backup, with the controller first.
    package func finish(at time: Milliseconds) throws -> [Part] {
        var owners: [ShardID: (gid: GroupID, epoch: UInt64)] = [:]
        for group in sortedGroups where group.layout.gid != .controller {
            for move in try group.read({ try $0.undecided() }) { try group.apply(.reject(move)) }
            for (shard, record) in try group.read({ try $0.records() }).sorted(by: { $0.key < $1.key }) {
                let frozen: UInt64? = if case .frozen(_, let epoch) = record.state { epoch } else { nil }
                let move = (frozen ?? record.tracking?.epoch).map { ShardEpoch(shard: shard, epoch: $0) }
                let hasLeft = record.state == .gone || move.map(activated.contains) == true
                if let move { try group.apply(hasLeft ? .collect(move) : .unfreeze(move)) }
                if !hasLeft { owners[shard] = (group.layout.gid, max(record.epoch, move?.epoch ?? 0)) }
            }
            while try group.read({ try $0.hasExpiredKeys(at: max(time, group.applied.logTime)) }) {
                try group.apply(.passTime, at: time)
                try progress()
            }
        }
        var parts = try parts()
        guard parts.first?.gid == .controller, let logged = try ControllerMachine.map(in: parts[0].header) else {
            throw EngineError.mismatch("the backup has no shard map")
        }
        let map = Self.settle(logged, owners: owners, parts: parts.dropFirst())
        if map != logged { try replaceMap(by: map, in: &parts[0]) }
        return parts.filter { $0.gid == .controller || map.groups[$0.gid] != nil }
    }

    /// The groups decide, because the controller learns of a cutover late, and its clock may differ from theirs.
    private static func settle(
        _ logged: ShardMap, owners: [ShardID: (gid: GroupID, epoch: UInt64)], parts: ArraySlice<Part>
    ) -> ShardMap {
        var map = logged
        map.groups = [:]
        for part in parts where logged.groups[part.gid] != nil || owners.values.contains(where: { $0.gid == part.gid })
        {
            map.groups[part.gid] =
                logged.groups[part.gid] ?? ShardMap.Group(addresses: part.header.membership.members.map(\.address))
            map.groups[part.gid]?.isLeaving = false
        }
        for shard in map.shardIDs {
            let row = logged[shard]
            if let (gid, epoch) = owners[shard] {
                guard row.move != nil || row.gid != gid || row.epoch < epoch else { continue }
                map[shard] = ShardMap.Row(gid: gid, epoch: max(epoch, row.epoch, row.move?.epoch ?? 0), isBlank: false)
            } else if row.gid != .none {
                // No group has adopted it yet.
                map[shard] = ShardMap.Row(
                    gid: map.groups[row.gid] == nil ? map.groups.keys.min() ?? .none : row.gid, epoch: 1)
                map.resetEpochs[shard] = nil
            }
        }
        if map != logged { map.number += 1 }
        return map
    }

    private func replaceMap(by map: ShardMap, in controller: inout Part) throws {
        let before = controller.header.stateRows
        var batch = WriteBatch()
        guard ControllerMachine.record(map, in: &controller.header, families: controller.families, &batch) else {
            throw EngineError.corruption(place: "the controller has no family of maps")
        }
        try engine.write(batch, durability: .buffered)
        // `record` removes the host registry, from which `init --from` takes the settings.
        let rows = Dictionary(controller.header.stateRows.map { ($0.key, $0) }) { $1 }
        controller.header.stateRows = before.map { rows[$0.key] ?? $0 }
    }
}
