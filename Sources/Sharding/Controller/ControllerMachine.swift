internal import Bytes
public import Engines
public import Keyspace
public import RaftLog

/// The controller: the owner of the shard map.
///
/// The last versions of the map are kept (family "configs", by number), so that they can be asked for. The answers
/// of the last requests are kept by request id; a retry gets the first answer and changes nothing.
public struct ControllerMachine: StateMachine {
    public enum Reply: Sendable, Equatable {
        case map(ShardMap)
        case refused(ControllerRefusal)
    }

    /// The last versions of the map, by number.
    public static let configsFamily = "configs"
    /// Versions that are kept. Every move makes three, so these are the last 1,300 moves; they take 2 MiB in a cluster with 64
    /// shards, and 40 MiB with 1,024, which a snapshot carries.
    public static let configsKept: UInt64 = 4_096
    /// Versions that a new one removes at most. There are more only where an earlier program has kept them all.
    static let configsForgottenAtOnce: UInt64 = 64
    /// The number of the oldest version that is kept; absent: 0.
    static let oldestKey = Array("oldest".utf8)
    static let currentKey = Array("current".utf8)
    /// When each version that is kept was made, in log time, by number. Versions of earlier programs have none.
    static let changedPrefix = Array("changed/".utf8)
    package static let requestPrefix = Array("request/".utf8)
    static let requestOrderPrefix = Array("order/".utf8)
    /// Requests whose answers are kept.
    package static let requestsKept: UInt64 = 1024

    /// The newest map; `nil` until the first leader has initialised it.
    public private(set) var map: ShardMap?
    /// While it is there, no move starts.
    public private(set) var hold: MoveHold?

    /// A known defect that is put back, for the simulator to find.
    package var plant: Plant?

    package enum Plant: Sendable {
        /// The epoch of a move is not used up by it.
        case reusesEpochs
        /// Nothing ends a hold but its holder.
        case outlivesHolds
        /// Moves begin while they are held.
        case ignoresHolds
        /// A group that is given up keeps what is on its way there.
        case keepsMovesToGivenUp
    }

    public init() {}

    public mutating func load(in context: inout ApplyContext) throws(EngineError) {
        map = nil
        hold = try context.stateRow(Self.holdKey).map { (row) throws(EngineError) in try Self.decodeHold(row) }
        guard let row = try context.stateRow(Self.currentKey) else { return }
        do throws(CodingError) { map = try ShardMap(encoded: row) } catch {
            throw .corruption(place: "controller: \(error.place)")
        }
    }

    public mutating func apply(_ entry: Entry, in context: inout ApplyContext) throws(EngineError) -> Reply {
        let decoded: (requestID: [UInt8], command: ControllerCommand)
        do throws(CodingError) { decoded = try ControllerCommand.decode(entry.payload) } catch {
            // Leaders encode every command themselves, so client input cannot cause this.
            context.stopAtUnsupportedEntry()
            return .refused(ControllerRefusal(.invalid, error.description))
        }
        if let reply = try applyUpgrade(decoded.command, at: entry.index, in: &context) { return reply }
        // It becomes part of a row's key, and answers are kept under it.
        guard decoded.requestID.count <= Limits.requestIDBytesMax else {
            return .refused(
                ControllerRefusal(
                    .invalid,
                    "the request's id has \(decoded.requestID.count) bytes; it has at most \(Limits.requestIDBytesMax)")
            )
        }
        // A hold that has ended is lifted before anything else happens.
        if let hold, let map, context.logTime >= hold.until, plant != .outlivesHolds {
            var held = HeldMap(map: map, hold: hold)
            held.lift()
            try record(held, in: &context)
        }
        if !decoded.requestID.isEmpty, let earlier = try earlierAnswer(decoded.requestID, in: context) {
            return earlier
        }
        let reply: Reply
        let (now, held) = (context.logTime, map.map { HeldMap(map: $0, hold: hold) })
        let plant = plant
        let result = Result { () throws(ControllerRefusal) in
            try Self.execute(decoded.command, on: held, at: now, plant)
        }
        switch result {
        case .failure(let refusal): reply = .refused(refusal)
        case .success(nil):
            reply = .refused(ControllerRefusal(.busy, "the controller is not initialised yet; try again"))
        case .success(let next?):
            if case .changeAuth(let change) = decoded.command, let refusal = try Self.apply(change, in: &context) {
                reply = .refused(refusal)
            } else if case .storeHosts(let hosts, _, _, _) = decoded.command,
                let refusal = try hosts.store(in: &context)
            {
                reply = .refused(refusal)
            } else {
                reply = .map(try record(next, in: &context))
            }
        }
        // "Busy" asks for the same request again; it isn't the answer to it.
        if case .refused(let refusal) = reply, refusal.kind == .busy { return reply }
        if !decoded.requestID.isEmpty { try keepAnswer(reply, decoded.requestID, at: entry.index, in: &context) }
        return reply
    }

    /// Applies the commands that release 70b7754 skips; returns `nil` for all others. A refused one must change nothing,
    /// so these commands do not expire a hold.
    private mutating func applyUpgrade(
        _ command: ControllerCommand, at index: LogIndex, in context: inout ApplyContext
    ) throws(EngineError) -> Reply? {
        switch command {
        case .activateVersion(let activation):
            guard try activation.apply(in: &context) else {
                return .refused(ControllerRefusal(.busy, "a member is not prepared"))
            }
        case .adoptState(let state):
            guard state.applied == index - 1 else {
                return .refused(ControllerRefusal(.busy, "the controller changed during the repair; try again"))
            }
            try state.store(in: &context)
            try load(in: &context)
        case .changeAuth:
            guard try !ClusterVersion(in: context).supports(.authentication) else { return nil }
            return .refused(ControllerRefusal(.precondition, "users and roles need cluster version 3"))
        case .setMovePriority:
            guard try !ClusterVersion(in: context).supports(.movePriority) else { return nil }
            return .refused(ControllerRefusal(.precondition, "a migration priority needs cluster version 4"))
        case .setNotifications:
            guard try !ClusterVersion(in: context).supports(.keyspaceNotifications) else { return nil }
            return .refused(ControllerRefusal(.precondition, "keyspace notifications need cluster version 4"))
        case .storeHosts(_, _, _, _?):
            guard try !ClusterVersion(in: context).supports(.placementBySize) else { return nil }
            return .refused(ControllerRefusal(.precondition, "placement by size needs cluster version 5"))
        case .storeHosts:
            guard try !ClusterVersion(in: context).supports(.managedHosts) else { return nil }
            return .refused(ControllerRefusal(.precondition, "managed hosts need cluster version 4"))
        default: return nil
        }
        return map.map(Reply.map) ?? .refused(ControllerRefusal(.busy, "the controller has no shard map yet"))
    }

    /// Makes it the present state. A map that differs gets the next number.
    @discardableResult
    private mutating func record(_ next: HeldMap, in context: inout ApplyContext) throws(EngineError) -> ShardMap {
        var next: HeldMap = next
        if !next.map.resetEpochs.isEmpty, try !ClusterVersion(in: context).supports(.shardResets) {
            next.map.resetEpochs = [:]
        }
        if next.hold != hold {
            context.setStateRow(Self.holdKey, next.hold?.encoded)
            hold = next.hold
        }
        guard next.map != map else { return next.map }
        var changed = next.map
        changed.number = (map?.number).map { $0 + 1 } ?? 0
        invariant(
            map == nil || (map?.shardCount == changed.shardCount && map?.clusterID == changed.clusterID),
            "map \(changed.number) would be another cluster's: \(changed.shardCount) shards")
        for (before, after) in zip(map?.shards ?? [], changed.shards) where plant == nil {
            invariant(
                after.epoch >= before.epoch,
                "map \(changed.number) takes a shard of group \(before.gid) back from epoch \(before.epoch) to \(after.epoch)"
            )
        }
        let family: FamilyID
        if let mapped = context.families[Self.configsFamily] {
            family = mapped
        } else {
            family = try context.mapFamily(Self.configsFamily)
        }
        context.put(family, bigEndianBytes(changed.number), changed.encoded)
        context.setStateRow(Self.changedPrefix + bigEndianBytes(changed.number), bigEndianBytes(context.logTime))
        try forgetConfigs(before: changed.number, family, in: &context)
        context.setStateRow(Self.currentKey, changed.encoded)
        map = changed
        return changed
    }

    /// By number, and not by a scan: whatever an engine has of removed rows is not read again and again.
    private func forgetConfigs(
        before newest: UInt64, _ family: FamilyID, in context: inout ApplyContext
    ) throws(EngineError) {
        guard newest >= Self.configsKept else { return }
        let oldest = try Self.number(ofOldest: try context.stateRow(Self.oldestKey))
        let next = min(newest - Self.configsKept + 1, oldest + Self.configsForgottenAtOnce)
        guard next > oldest else { return }
        for number in oldest..<next {
            context.delete(family, bigEndianBytes(number))
            context.setStateRow(Self.changedPrefix + bigEndianBytes(number), nil)
        }
        context.setStateRow(Self.oldestKey, bigEndianBytes(next))
    }

    private static func number(ofOldest row: [UInt8]?) throws(EngineError) -> UInt64 {
        guard let row else { return 0 }
        guard row.count == 8, let number = row.withUnsafeBytes({ bigEndianNumber($0) }) else {
            throw .corruption(place: "controller: the number of the oldest shard map")
        }
        return number
    }

    /// The number of the oldest version that is kept.
    public static func oldestConfig(layout: GroupLayout, in view: any ReadView) throws(EngineError) -> UInt64 {
        try number(ofOldest: try view.get(layout.meta, key: [GroupLayout.statePrefix] + oldestKey))
    }

    /// When a version of the map was made, in Unix milliseconds of the log's time; `nil`: it isn't known.
    public static func time(
        ofConfig number: UInt64, layout: GroupLayout, in view: any ReadView
    ) throws(EngineError) -> Milliseconds? {
        let key = [GroupLayout.statePrefix] + changedPrefix + bigEndianBytes(number)
        guard let row = try view.get(layout.meta, key: key) else { return nil }
        guard row.count == 8, let time = row.withUnsafeBytes({ bigEndianNumber($0) }) else {
            throw .corruption(place: "controller: when config \(number) was made")
        }
        return time
    }

    /// What follows from a command at a log time; `nil` before initialisation. Unchanged if the command asks for what
    /// is so already.
    package static func execute(
        _ command: ControllerCommand, on held: HeldMap?, at now: Milliseconds, _ plant: Plant? = nil
    ) throws(ControllerRefusal) -> HeldMap? {
        if case .initialize(let shardCount, let clusterID) = command {
            if let held { return held }
            guard (1...Limits.shardCountMax).contains(shardCount) else {
                throw ControllerRefusal(.invalid, "\(shardCount) shards; a cluster has 1 to \(Limits.shardCountMax)")
            }
            guard clusterID.count <= Limits.clusterIDBytesMax else {
                throw ControllerRefusal(.invalid, "a cluster's id has at most \(Limits.clusterIDBytesMax) bytes")
            }
            let rows = [ShardMap.Row](repeating: .init(gid: 0, epoch: 0), count: shardCount)
            return HeldMap(map: ShardMap(number: 0, clusterID: clusterID, groups: [:], shards: rows))
        }
        guard var next = held else { return nil }
        let isHeld = next.hold != nil
        switch command {
        case .initialize, .passTime, .activateVersion, .adoptState, .changeAuth: break
        case .join(let groups): try next.map.join(groups, isHeld: isHeld)
        case .leave(let gids): try next.map.leave(gids, isHeld: isHeld, waiting: next.hold?.waiting ?? [:])
        case .move(let shard, let gid) where plant == .ignoresHolds: try next.map.move(shard, to: gid)
        case .move(let shard, let gid): try next.move(shard, to: gid)
        case .report(let shard, let epoch, let event):
            let before = next.map.row(shard)
            if event == .activated { try next.map.checkActivation(of: shard, epoch: epoch) }
            next.map.report(shard, epoch: epoch, event, isHeld: isHeld)
            if plant == .reusesEpochs, event == .activated, let before { next.map[shard].epoch = before.epoch }
        case .relocate(let gid, let addresses, let index, let identity):
            try next.map.relocate(gid, addresses, membershipIndex: index, identity: identity)
        case .abort(let shard, let isForced): try next.abort(shard, isForced: isForced)
        case .giveUp(let gid): try next.map.giveUp(gid, isHeld: isHeld, keepsArrivals: plant == .keepsMovesToGivenUp)
        case .pin(let shard, let gid): try next.pin(shard, to: gid)
        case .unpin(let shards): try next.map.unpin(shards, isHeld: isHeld)
        case .weigh(let weights): try next.map.weigh(weights, isHeld: isHeld)
        case .setMovePriority(let priority): next.map.movePriority = priority
        case .setNotifications(let flags): next.map.notifications = flags
        case .storeHosts(_, let joining, let leaving, let placement):
            if let placement { next.map.apply(placement, isHeld: isHeld) }
            if !joining.isEmpty { try next.map.join(joining, isHeld: isHeld) }
            // A running backup copies every group that has served, so the planner must repeat that removal later.
            let leaving = leaving.filter { placement == nil || !isHeld || next.map.groups[$0]?.hasReported != true }
            if !leaving.isEmpty { try next.map.leave(leaving, isHeld: isHeld, waiting: next.hold?.waiting ?? [:]) }
        case .hold(let id, let holder, let lasts): try next.hold(id, holder, lasts: lasts, at: now)
        case .prolong(let id, let lasts): try next.prolong(id, lasts: lasts, at: now)
        case .release(let id): try next.release(id)
        }
        return next
    }

    // MARK: - Retries

    private func earlierAnswer(_ id: [UInt8], in context: ApplyContext) throws(EngineError) -> Reply? {
        guard let row = try context.stateRow(Self.requestPrefix + id) else { return nil }
        do throws(CodingError) {
            var reader = ByteReader(row, place: "controller answer")
            switch try reader.byte() {
            case 0:
                guard let map else { return nil }
                return .map(map)
            default:
                guard let kind = ControllerRefusal.Kind(rawValue: try reader.byte()) else { return nil }
                return .refused(ControllerRefusal(kind, try reader.string()))
            }
        } catch {
            throw .corruption(place: "controller: \(error.place)")
        }
    }

    private func keepAnswer(
        _ reply: Reply, _ id: [UInt8], at index: LogIndex, in context: inout ApplyContext
    ) throws(EngineError) {
        var writer = ByteWriter()
        switch reply {
        case .map: writer.byte(0)
        case .refused(let refusal):
            writer.byte(1)
            writer.byte(refusal.kind.rawValue)
            writer.string(refusal.description)
        }
        context.setStateRow(Self.requestPrefix + id, writer.bytes)
        context.setStateRow(Self.requestOrderPrefix + bigEndianBytes(index), id)
        let rows = try context.stateRows(prefix: Self.requestOrderPrefix)
        if rows.count > Int(Self.requestsKept) {
            for row in rows.prefix(rows.count - Int(Self.requestsKept)) {
                context.setStateRow(row.key, nil)
                context.setStateRow(Self.requestPrefix + row.value, nil)
            }
        }
    }

    /// Whether the request has been answered: what it asked for is done or refused, and isn't looked at again.
    public static func hasAnswered(
        _ requestID: [UInt8], layout: GroupLayout, in view: any ReadView
    ) throws(EngineError) -> Bool {
        try view.get(layout.meta, key: [GroupLayout.statePrefix] + requestPrefix + requestID) != nil
    }

    /// The map of a number, or the newest, read from a view of the engine; `nil` also if it is no longer kept.
    public static func map(
        number: UInt64?, layout: GroupLayout, in view: any ReadView
    ) throws(EngineError) -> ShardMap? {
        let row: [UInt8]?
        if let number {
            guard let family = try GroupStorageRows.load(layout, in: view).families[configsFamily] else { return nil }
            row = try view.get(family, key: bigEndianBytes(number))
        } else {
            row = try view.get(layout.meta, key: [GroupLayout.statePrefix] + currentKey)
        }
        guard let row else { return nil }
        do throws(CodingError) { return try ShardMap(encoded: row) } catch {
            throw .corruption(place: "controller: \(error.place)")
        }
    }
}

extension ControllerMachine {
    package static let holdKey = Array("hold".utf8)

    /// The hold on moves, read from a view of the engine.
    public static func hold(layout: GroupLayout, in view: any ReadView) throws(EngineError) -> MoveHold? {
        guard let row = try view.get(layout.meta, key: [GroupLayout.statePrefix] + holdKey) else { return nil }
        return try decodeHold(row)
    }

    static func decodeHold(_ row: [UInt8]) throws(EngineError) -> MoveHold {
        do throws(CodingError) { return try MoveHold(encoded: row) } catch {
            throw .corruption(place: "controller: \(error.place)")
        }
    }
}
