internal import Bytes
public import Engines
package import FlotillaDataModel
internal import FlotillaSharding
public import Keyspace
internal import RaftLog

/// Which user records a tool asks for.
public struct RecordSelection: Sendable {
    public var prefix: [UInt8] = []
    public var shard: ShardID?
    public var gid: GroupID?

    public init() {}
}

/// What a key has, in place.
public struct UserRecord {
    let bytes: UnsafeRawBufferPointer

    public var value: UnsafeRawBufferPointer { KeyRows.value(ofRecord: bytes) }
    /// When the key ends, in Unix milliseconds; `nil`: it doesn't.
    public var end: UInt64? { KeyRows.end(ofRecord: bytes) }
    /// 0: it was written before there were versions.
    public var version: UInt64 { KeyRows.version(ofRecord: bytes) }
    package var type: ValueType { KeyRows.type(ofFlags: bytes.first) }
    /// `nil` for a string.
    package var elementCount: Int? { type == .string ? nil : KeyRecord(row: Array(bytes)).elementCount }
}

/// The same for who keeps it.
public struct UserValue: Sendable, Equatable {
    public var value: [UInt8]
    public var end: UInt64?
    public var version: UInt64
}

/// A shard's user records, and the group that has them.
public struct UserShard {
    public let group: InspectedGroup
    public let family: InspectedGroup.ShardFamily
    /// Frozen for a move: it takes no more writes here.
    public let isFrozen: Bool
    let epoch: UInt64

    public var shard: ShardID { family.shard }

    /// Shows the records whose key begins with `prefix`, in the order of their keys, until `body` returns false.
    public func scan(
        prefix: [UInt8] = [], _ progress: ReadProgress = ReadProgress(),
        _ body: (_ key: UnsafeRawBufferPointer, _ record: UserRecord) -> Bool
    ) throws(EngineError) {
        try scan(KeyFilter(prefix: prefix), progress, body: body)
    }

    /// Like `scan`, but gives collections to `collection`, which may read their elements.
    package func scan(
        _ filter: KeyFilter, _ progress: ReadProgress,
        string: (_ key: UnsafeRawBufferPointer, _ record: UserRecord) -> Bool,
        collection: (StoredCollection) -> Bool
    ) throws(EngineError) {
        var found: StoredCollection?
        try scan(
            filter, progress, afterRow: { found.take().map(collection) ?? true },
            body: { key, record in
                found = StoredCollection(key, row: record.bytes, in: self)
                return found != nil || string(key, record)
            })
    }

    /// What a key has; `nil` if the shard lacks it.
    public func get(_ key: [UInt8]) throws(EngineError) -> UserValue? {
        try group.view.get(family.family, key: KeyRows.userKey(key)).map(KeyRecord.init(row:)).map { record in
            UserValue(value: record.value, end: record.end, version: record.version)
        }
    }
}

extension InspectedStore {
    /// The shards whose records are here, each once, ordered by number.
    ///
    /// In a backup that was taken during a move a shard may be here twice. The copy of the highest epoch counts, and
    /// before a frozen one, one that is served; an option that names a group gets that group's. Throws `mismatch` for
    /// a controller, which has none.
    public func userShards(_ selection: RecordSelection = RecordSelection()) throws(EngineError) -> [UserShard] {
        let groups = try groups(selection.gid)
        if !groups.isEmpty, groups.allSatisfy(\.isController) {
            throw .mismatch("\(path) belongs to a controller: it holds the shard map and no keys; use `inspect`")
        }
        var chosen: [ShardID: UserShard] = [:]
        for group in groups where !group.isController {
            let records = try group.reader.records()
            for family in try group.shardFamilies() {
                if let shard = selection.shard, shard != family.shard { continue }
                guard let record = records[family.shard] else {
                    throw .corruption(place: "\(family.name) of \(group.title) has a family and no record")
                }
                let found = UserShard(
                    group: group, family: family, isFrozen: record.state != .serving, epoch: record.epoch)
                if let other = chosen[family.shard],
                    (other.epoch, !other.isFrozen ? 1 : 0) >= (found.epoch, found.isFrozen ? 0 : 1)
                {
                    continue
                }
                chosen[family.shard] = found
            }
        }
        if let shard = selection.shard, chosen.isEmpty, let count = try shardCount(), shard.index >= count {
            throw .mismatch("there is no shard \(shard); the cluster has shards 0 to \(count - 1)")
        }
        return chosen.values.sorted { $0.shard < $1.shard }
    }

    /// The cluster's number of shards, from whichever group knows it.
    public func shardCount() throws(EngineError) -> Int? {
        for group in groups {
            if group.isController {
                if let map = try ControllerMachine.map(number: nil, layout: group.layout, in: group.view) {
                    return map.shards.count
                }
            } else if let count = try group.shardCount() {
                return count
            }
        }
        return nil
    }

    /// The shards of the cluster that the store, or one of its groups, does not hold.
    package func missingShards(_ gid: GroupID?) throws(EngineError) -> Set<Int> {
        var missing = Set(0..<(try shardCount() ?? 0))
        for group in try groups(gid) where !group.isController {
            for (shard, record) in try group.reader.records() where record.state != .gone {
                missing.remove(shard.index)
            }
        }
        return missing
    }

    /// The Unix milliseconds from which a shard's TTLs count: an archive's creation, or a directory's last entry.
    package func time(of shard: UserShard) throws(EngineError) -> UInt64 {
        max(try shard.group.reader.time(of: shard.shard), archive?.manifest.createdAtMs ?? 0)
    }

    /// What a key has, and the shard that has it.
    public func get(_ key: [UInt8], _ selection: RecordSelection) throws(EngineError) -> (UserShard, UserValue)? {
        guard let count = try shardCount() else { return nil }
        var selection = selection
        selection.shard = Slot.shard(of: key, shardCount: count)
        for shard in try userShards(selection) {
            if let record = try shard.get(key) { return (shard, record) }
        }
        return nil
    }
}
