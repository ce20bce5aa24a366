package import Bytes
public import Engines
public import Keyspace
public import RaftLog

/// What a group's log says of one shard. Kept after the shard has gone, so that an old order can't bring it back.
public struct ShardRecord: Sendable, Equatable {
    public enum State: Sendable, Equatable {
        case serving
        /// Frozen for a move to `to` under `epoch`; the target has the last word.
        case frozen(to: GroupID, epoch: UInt64)
        /// Handed over under the record's epoch.
        case gone
    }

    public var state: State
    /// Serving, frozen: the epoch under which it serves. Gone: under which it went.
    public var epoch: UInt64
    /// Moves up to this epoch were rejected; freezing for them is refused.
    public var rejectedEpoch: UInt64 = 0
    /// Open sessions in the shard.
    public var sessions: Int = 0
    /// So far the shard's time is ahead of the log's: it came from a group whose log time was.
    public var timeShift: Milliseconds = 0
    /// Replaces `timeShift` from cluster version 3 on.
    var clock: ShardClock?
    /// So far the versions of the shard's keys are ahead of the log's entries: it came from a group whose log was longer.
    public var versionShift: UInt64 = 0
    /// While the shard is being copied to another group, and frozen for that.
    public var tracking: ShardTracking?

    public init(state: State, epoch: UInt64) {
        self.state = state
        self.epoch = epoch
    }

    /// The map gives the shard to another group under a later epoch, though this one never froze it: a replica that was
    /// made the only member by force slept through the move. What it serves is out of date.
    ///
    /// - Parameters:
    ///   - gid: who serves the shard by the map, and `epoch`: under which epoch.
    ///   - own: this group.
    public func isOverruled(by gid: GroupID, epoch: UInt64, own: GroupID) -> Bool {
        state == .serving && gid != .none && gid != own && epoch > self.epoch
    }

    /// Whether a shard that begins empty under this epoch does so here: nothing of it is left, or only a copy that was overruled. That
    /// was never prepared for the epoch of its freeze, unlike one that force gives back to its source.
    func beginsAnew(under epoch: UInt64) -> Bool {
        switch state {
        case .serving: false
        case .frozen(_, let earlier): tracking?.epoch != earlier && earlier < epoch && epoch - earlier > 1
        case .gone: self.epoch < epoch
        }
    }

    /// Whether a copy that arrives under this epoch takes the place of what is here. A copy that is frozen for an earlier
    /// move was overruled: another group has served the shard since, or it couldn't come back.
    func givesWay(to epoch: UInt64) -> Bool {
        guard self.epoch < epoch else { return false }
        return switch state {
        case .serving: false
        case .frozen(_, let earlier): earlier < epoch
        case .gone: true
        }
    }

    static let prefix: UInt8 = UInt8(ascii: "s")
    static func key(_ shard: ShardID) -> [UInt8] { [prefix] + bigEndianBytes(UInt64(shard.rawValue)) }
    /// The name of the shard's family.
    public static func family(_ shard: ShardID) -> String {
        shard.index < names.count ? names[shard.index] : "shard/\(shard)"
    }
    private static let names = (0..<Limits.shardCountMax).map { "shard/\($0)" }
    /// Reads what `family` writes.
    public static func shard(ofFamily name: String) -> ShardID? {
        guard name.hasPrefix("shard/"), let number = UInt32(name.dropFirst(6)), case let shard = ShardID(number),
            family(shard) == name
        else { return nil }
        return shard
    }

    /// It is being copied under this epoch, or was frozen for it, and the target has not decided.
    public func isMoving(under epoch: UInt64) -> Bool {
        if case .frozen(_, epoch) = state { return true }
        return state != .gone && tracking?.epoch == epoch
    }

    /// What changed so far under this epoch; nothing, if it isn't noted.
    func changed(under epoch: UInt64) -> ShardHashes {
        guard let tracking, tracking.epoch == epoch else { return ShardHashes() }
        return tracking.hashes
    }

    private static let shiftedFlag: UInt8 = 0x10
    private static let trackedFlag: UInt8 = 0x20
    private static let versionedFlag: UInt8 = 0x40
    private static let clockFlag: UInt8 = 0x80
    private static let flags = clockFlag | shiftedFlag | trackedFlag | versionedFlag

    /// What a key has from an entry of this group's log on.
    func version(at index: LogIndex) -> UInt64 { index.addingClamped(versionShift) }

    package var encoded: [UInt8] {
        var writer = ByteWriter()
        let clockBit: UInt8 = clock == nil ? 0 : Self.clockFlag
        let flags =
            (timeShift > 0 ? Self.shiftedFlag : 0) | (tracking == nil ? 0 : Self.trackedFlag)
            | (versionShift > 0 ? Self.versionedFlag : 0) | clockBit
        switch state {
        case .serving: writer.byte(1 | flags)
        case .frozen(let target, let moveEpoch):
            writer.byte(2 | flags)
            writer.varint(target.rawValue)
            writer.varint(moveEpoch)
        case .gone: writer.byte(3 | flags)
        }
        writer.varint(epoch)
        writer.varint(rejectedEpoch)
        writer.varint(sessions)
        if timeShift > 0 { writer.varint(timeShift) }
        if versionShift > 0 { writer.varint(versionShift) }
        clock?.encode(to: &writer)
        tracking?.encode(to: &writer)
        return writer.bytes
    }

    package init(encoded: [UInt8]) throws(CodingError) {
        var reader = ByteReader(encoded, place: "shard record")
        let tag = try reader.byte()
        switch tag & ~Self.flags {
        case 1: state = .serving
        case 2: state = .frozen(to: GroupID(try reader.varint()), epoch: try reader.varint())
        case 3: state = .gone
        default: throw CodingError("shard record")
        }
        epoch = try reader.varint()
        rejectedEpoch = try reader.varint()
        sessions = Int(clamping: try reader.varint())
        if tag & Self.shiftedFlag != 0 { timeShift = try reader.varint() }
        if tag & Self.versionedFlag != 0 { versionShift = try reader.varint() }
        if tag & Self.clockFlag != 0 { clock = try ShardClock(from: &reader) }
        if tag & Self.trackedFlag != 0 { tracking = try ShardTracking(from: &reader) }
        try reader.finish()
    }
}

/// The last word on a move, in the target's log. The first decision stands.
public enum ShardDecision: Sendable, Equatable {
    case activated(ShardHashes)
    case rejected

    static let prefix: UInt8 = UInt8(ascii: "d")
    /// Of moves that are to be decided.
    static let expectationPrefix: UInt8 = UInt8(ascii: "e")
    static func key(_ shard: ShardEpoch) -> [UInt8] { key(prefix, shard) }
    static func expectationKey(_ shard: ShardEpoch) -> [UInt8] { key(expectationPrefix, shard) }

    private static func key(_ prefix: UInt8, _ shard: ShardEpoch) -> [UInt8] {
        [prefix] + bigEndianBytes(UInt64(shard.shard.rawValue)) + bigEndianBytes(shard.epoch)
    }

    /// The keys of decisions on later moves of the same shard.
    static func keys(after shard: ShardEpoch) -> (lower: [UInt8], upper: [UInt8]) {
        (key(shard) + [0], [prefix] + bigEndianBytes(UInt64(shard.shard.rawValue) + 1))
    }

    /// Reads no more of a row than that.
    static func isActivated(_ row: [UInt8]) -> Bool { row.first == activatedTag }

    private static let activatedTag: UInt8 = 1

    /// Reads the end of a key, behind the prefix.
    static func shard(ofKey key: [UInt8]) -> ShardEpoch? {
        guard key.count == 16 else { return nil }
        let numbers = key.withUnsafeBytes { key in
            (
                bigEndianNumber(UnsafeRawBufferPointer(rebasing: key[..<8])),
                bigEndianNumber(UnsafeRawBufferPointer(rebasing: key[8...]))
            )
        }
        guard let shard = numbers.0, let epoch = numbers.1 else { return nil }
        return ShardEpoch(shard: ShardID(clamping: shard), epoch: epoch)
    }

    package var encoded: [UInt8] {
        var writer = ByteWriter()
        switch self {
        case .activated(let hashes):
            writer.byte(Self.activatedTag)
            hashes.encode(to: &writer)
        case .rejected: writer.byte(2)
        }
        return writer.bytes
    }

    package init(encoded: [UInt8]) throws(CodingError) {
        var reader = ByteReader(encoded, place: "shard decision")
        switch try reader.byte() {
        case Self.activatedTag: self = .activated(try ShardHashes(from: &reader))
        case 2: self = .rejected
        default: throw CodingError("shard decision")
        }
        try reader.finish()
    }
}
