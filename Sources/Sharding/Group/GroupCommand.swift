public import Bytes
public import Engines
public import FlotillaAuth
public import FlotillaDataModel
public import Keyspace
public import RaftLog

/// The fingerprints of a shard: user records and session rows apart.
public struct ShardHashes: Sendable, Equatable {
    public var user: ContentHash
    public var session: ContentHash

    public init(user: ContentHash = ContentHash(), session: ContentHash = ContentHash()) {
        self.user = user
        self.session = session
    }

    /// Of rows that are in none of both.
    public mutating func add(_ other: ShardHashes) {
        user.add(other.user)
        session.add(other.session)
    }

    /// Takes away what `add` of the same has added. What a shard has gained and lost is a difference, and may be of fewer rows
    /// than none: it is added up modulo 2^64 and 2^128.
    public mutating func remove(_ other: ShardHashes) {
        user.remove(other.user)
        session.remove(other.session)
    }

    func encode(to writer: inout ByteWriter) {
        for hash in [user, session] {
            writer.varint(hash.count)
            writer.fixed64(hash.high)
            writer.fixed64(hash.low)
        }
    }

    init(from reader: inout ByteReader) throws(CodingError) {
        user = ContentHash(count: try reader.varint(), high: try reader.fixed64(), low: try reader.fixed64())
        session = ContentHash(count: try reader.varint(), high: try reader.fixed64(), low: try reader.fixed64())
    }
}

/// Why a target may serve a shard.
public struct Activation: Sendable, Equatable {
    /// What the source froze, and every member in `stagedBy` has on its disk.
    public var hashes: ShardHashes
    /// The source's log time at the freeze.
    public var logTime: Milliseconds
    public var shardCount: Int
    /// Lives of the members that have staged the shard: a quorum of the membership as of this entry, or it is void.
    public var stagedBy: [Incarnation]
    /// No key of the shard has a later one; 0: its source doesn't know versions.
    public var version: UInt64

    public init(
        hashes: ShardHashes, logTime: Milliseconds, shardCount: Int, stagedBy: [Incarnation], version: UInt64 = 0
    ) {
        self.version = version
        self.hashes = hashes
        self.logTime = logTime
        self.shardCount = shardCount
        self.stagedBy = stagedBy
    }

    func encode(to writer: inout ByteWriter) {
        hashes.encode(to: &writer)
        writer.varint(logTime)
        writer.varint(shardCount)
        writer.varint(stagedBy.count)
        for life in stagedBy {
            writer.fixed64(life.high)
            writer.fixed64(life.low)
        }
    }

    init(from reader: inout ByteReader) throws(CodingError) {
        hashes = try ShardHashes(from: &reader)
        logTime = try reader.varint()
        shardCount = Int(clamping: try reader.varint())
        stagedBy = []
        for _ in 0..<(try reader.count()) {
            stagedBy.append(Incarnation(high: try reader.fixed64(), low: try reader.fixed64()))
        }
        version = 0
    }
}

/// What a shard group's log carries.
public enum GroupCommand: Sendable, Equatable {
    /// Key commands. The session belongs to the first key's shard. Several transactions need cluster version 3.
    case execute(CommandBatch, SessionStamp?)
    /// The client will not use the session again in this shard.
    case closeSession(ShardID, token: [UInt8])
    /// Deletes keys of a shard, the first ones after another one, as many as one entry may.
    case clear(ShardID, after: [UInt8])
    /// The controller has given this group a shard that nobody had before.
    case adopt(ShardEpoch, shardCount: Int)
    /// Source: the shard is being copied to group `to`: note what changes from here on.
    case prepare(ShardEpoch, to: GroupID)
    /// Source: no more writes to the shard; it goes to group `to`.
    case freeze(ShardEpoch, to: GroupID)
    /// Source: the target has rejected the move.
    case unfreeze(ShardEpoch)
    /// Source: the target has activated; remove the copy.
    case collect(ShardEpoch)
    /// Target: members begin to stage the shard. Whoever leads later knows by this what is still to be decided.
    case expect(ShardEpoch)
    /// Target: serve.
    case activate(ShardEpoch, Activation)
    /// Target: never serve this shard under this epoch.
    case reject(ShardEpoch)
    /// Nothing but its stamp: expired sessions go.
    case passTime
    /// Every replica keeps an engine snapshot as of this entry, for a comparison. Since cluster version 3.
    case checkpoint(id: UInt64)
    /// Source: never freeze the shard for this move. Void once it is frozen for it: then the target has the last word.
    case abandon(ShardEpoch)
    /// Source: the map says that the shard stays here, under this epoch, whatever earlier moves were to become of.
    case thaw(ShardEpoch)
    /// The shard was lost and starts empty here under this epoch: discard an older copy.
    case reset(ShardEpoch)
    case activateVersion(VersionActivation)
    /// Replaces the group's copy of the users and roles. Since cluster version 3.
    case storePolicy(AuthPolicy)
    /// Since cluster version 4.
    case watch(WatchRegistration)
    /// Ends all interests, to free disk space. Since cluster version 4.
    case discardHistory

    public static func write(key: [UInt8], _ operation: KeyOperation, _ session: SessionStamp?) -> GroupCommand {
        .execute(CommandBatch(Transaction(key: key, operation)), session)
    }

    public static func transact(_ transaction: KvTransaction, _ session: SessionStamp?) -> GroupCommand {
        .execute(CommandBatch(Transaction(transaction)), session)
    }

    /// The released request that produces this command, if there is one.
    public var releasedRequest: KvRequest.Operation? {
        guard case .execute(let batch, let session) = self, batch.count == 1 else { return nil }
        return batch.first.releasedRequest(session)
    }

    public var encoded: [UInt8] { encoded(behind: nil) }

    /// About how long it becomes, at least: to grow means to copy.
    private var room: Int {
        switch self {
        case .execute(let batch, _): batch.payloadBytes + 80
        default: 64
        }
    }

    private func encoded(behind first: UInt8?, within allowance: WriteAllowance? = nil) -> [UInt8] {
        var writer = ByteWriter(reserving: room)
        if let first { writer.byte(first) }
        allowance?.encode(to: &writer)
        func epoch(_ tag: UInt8, _ value: ShardEpoch) {
            writer.byte(tag)
            writer.varint(value.shard.index)
            writer.varint(value.epoch)
        }
        switch self {
        case .execute(let batch, let stamp) where batch.first.form != .transaction:
            let origin = stamp?.origin ?? 0
            writer.byte(origin == 0 ? 1 : 10)
            writer.blob(batch.first.key)
            if origin != 0 { writer.fixed32(origin) }
            writer.optional(stamp) { $1.encode(to: &$0) }
            batch.first.commands[0].encode(to: &writer)
        case .execute(let batch, let stamp):
            writer.byte(batch.count == 1 ? 17 : 24)
            writer.optional(stamp) { writer, stamp in
                writer.fixed32(stamp.origin)
                stamp.encode(to: &writer)
            }
            if batch.count == 1 { batch.first.encode(to: &writer) } else { batch.encode(to: &writer) }
        case .adopt(let shard, let shardCount):
            epoch(2, shard)
            writer.varint(shardCount)
        case .freeze(let shard, let target):
            epoch(3, shard)
            writer.varint(target.rawValue)
        case .unfreeze(let shard): epoch(4, shard)
        case .collect(let shard): epoch(5, shard)
        case .activate(let shard, let activation):
            epoch(activation.version == 0 ? 7 : 19, shard)
            activation.encode(to: &writer)
            if activation.version > 0 { writer.varint(activation.version) }
        case .reject(let shard): epoch(8, shard)
        case .prepare(let shard, let target):
            epoch(12, shard)
            writer.varint(target.rawValue)
        case .clear(let shard, let key):
            writer.byte(18)
            writer.varint(shard.index)
            writer.blob(key)
        case .passTime: writer.byte(9)
        case .watch(let registration):
            writer.byte(registration.change == nil ? 41 : 43)
            registration.encode(to: &writer)
        case .discardHistory: writer.byte(42)
        case .storePolicy(let policy):
            writer.byte(40)
            writer.blob(policy.encoded)
        case .activateVersion(let activation):
            writer.byte(21)
            activation.encode(to: &writer)
        case .checkpoint(let id):
            writer.byte(30)
            writer.fixed64(id)
        case .abandon(let shard): epoch(14, shard)
        case .reset(let shard): epoch(23, shard)
        case .thaw(let shard): epoch(15, shard)
        case .expect(let shard): epoch(16, shard)
        case .closeSession(let shard, let token):
            writer.byte(11)
            writer.varint(shard.index)
            writer.blob(token)
        }
        return writer.bytes
    }

    /// Before a write whose keys get versions. What an entry makes must not depend on the program that applies it: those that an
    /// earlier one has proposed give none.
    static let versioned: UInt8 = 20

    /// As it is proposed to the log.
    public var proposal: [UInt8] { proposal(within: nil) }

    /// An allowance needs cluster version 4, and applies only to `execute`.
    package func proposal(within allowance: WriteAllowance?) -> [UInt8] {
        switch self {
        case .execute: encoded(behind: Self.versioned, within: allowance)
        default: encoded
        }
    }

    public init(encoded: [UInt8]) throws(CodingError) {
        var allowance: WriteAllowance?
        try self.init(encoded: encoded, allowance: &allowance)
    }

    package init(encoded: [UInt8], allowance: inout WriteAllowance?) throws(CodingError) {
        var reader = ByteReader(encoded, place: "group command")
        if encoded.first == Self.versioned { _ = try reader.byte() }
        if encoded.first == TimeBounds.tag { _ = try TimeBounds(from: &reader) }
        func epoch(_ reader: inout ByteReader) throws(CodingError) -> ShardEpoch {
            ShardEpoch(shard: ShardID(clamping: try reader.varint()), epoch: try reader.varint())
        }

        var tag = try reader.byte()
        if tag == WriteAllowance.tag { (allowance, tag) = (try WriteAllowance(from: &reader), try reader.byte()) }
        guard encoded.first != Self.versioned && allowance == nil || [1, 10, 17, 24].contains(tag) else {
            throw CodingError("group command")
        }
        switch tag {
        case 1, 10:
            let key = try reader.blob()
            let origin = tag == 10 ? try reader.fixed32() : 0
            let stamp = try reader.optional { (reader) throws(CodingError) in
                try SessionStamp(from: &reader, origin: origin)
            }

            self = .execute(CommandBatch(try Transaction(key: key, from: &reader)), stamp)
        case 2: self = .adopt(try epoch(&reader), shardCount: Int(clamping: try reader.varint()))
        case 3: self = .freeze(try epoch(&reader), to: GroupID(try reader.varint()))
        case 4: self = .unfreeze(try epoch(&reader))
        case 5: self = .collect(try epoch(&reader))
        case 7, 19:
            let shard = try epoch(&reader)
            var activation = try Activation(from: &reader)
            if tag == 19 { activation.version = try reader.varint() }
            self = .activate(shard, activation)
        case 8: self = .reject(try epoch(&reader))
        case 9: self = .passTime
        case 41, 43: self = .watch(try WatchRegistration(from: &reader, hasChange: tag == 43))
        case 42: self = .discardHistory
        case 40: self = .storePolicy(try AuthPolicy(encoded: try reader.blob()))
        case 21: self = .activateVersion(try VersionActivation(from: &reader))
        case 12: self = .prepare(try epoch(&reader), to: GroupID(try reader.varint()))
        case 11: self = .closeSession(ShardID(clamping: try reader.varint()), token: try reader.blob())
        case 30: self = .checkpoint(id: try reader.fixed64())
        case 14: self = .abandon(try epoch(&reader))
        case 23: self = .reset(try epoch(&reader))
        case 15: self = .thaw(try epoch(&reader))
        case 16: self = .expect(try epoch(&reader))
        case 17, 24:
            let stamp = try reader.optional { (reader) throws(CodingError) in
                let origin = try reader.fixed32()
                return try SessionStamp(from: &reader, origin: origin)
            }
            self = .execute(
                tag == 17 ? CommandBatch(try Transaction(from: &reader)) : try CommandBatch(from: &reader), stamp)
        case 18: self = .clear(ShardID(clamping: try reader.varint()), after: try reader.blob())
        default: throw CodingError("group command")
        }
        try reader.finish()
    }
}

extension SessionStamp {
    fileprivate func encode(to writer: inout ByteWriter) {
        writer.blob(token)
        writer.varint(end)
        writer.varint(sequence)
        writer.varint(lowestUnanswered)
    }

    fileprivate init(from reader: inout ByteReader, origin: UInt32) throws(CodingError) {
        self.init(
            token: try reader.blob(), end: try reader.varint(), sequence: try reader.varint(),
            lowestUnanswered: try reader.varint(), origin: origin)
    }
}

/// Why a write changed nothing.
public enum KeyRefusal: Error, Sendable, Equatable {
    /// This group doesn't serve the shard.
    case wrongGroup(shard: ShardID)
    /// The shard is frozen for the move with this epoch.
    case frozen(ShardEpoch)
    /// The session's end has passed, by the shard's time: a retry can't be told from a new write any more.
    case sessionExpired(logTime: Milliseconds)
    /// The end that the session wants lies too far ahead of the shard's time. Nothing was done.
    case sessionTooLong(logTime: Milliseconds)
    /// Too many sessions, or too many unanswered writes in one.
    case busy(String)
    case invalid(String)
    /// The write would exceed the allowance of its entry.
    case noSpace(WriteSize)
    /// The group's only replica cannot read a row that the write needs.
    case unreadable(EngineError)
}

/// What the group's log answers.
public enum GroupReply: Sendable, Equatable {
    case key(KeyReply)
    /// Replaces `.key(.put)` from cluster version 5 on.
    case put(version: UInt64)
    case transacted(CommandOutcome)
    /// A transaction was executed before, and what it answered was too long to be kept.
    case forgotten
    /// Up to where `clear` has deleted all keys; `nil`: to the end.
    case cleared(through: [UInt8]?)
    case refused(KeyRefusal)
    /// A step of a move was taken, now or before.
    case stepped
    /// A step of a move doesn't fit what the log has decided.
    case outOfStep(String)
    case checkpoint(LogIndex)
}
