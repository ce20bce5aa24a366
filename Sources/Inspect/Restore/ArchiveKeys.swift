internal import Bytes
public import Engines
public import FlotillaDataModel
internal import FlotillaSharding
public import Keyspace
internal import RaftLog

/// The user keys of a snapshot or backup: shard by shard, in order within each, and on from behind any of them.
///
/// Every byte is verified before it is shown, and one chunk is held at a time. One thread at a time.
public final class ArchiveKeys {
    /// A place in that order.
    public struct Position: Sendable, Equatable {
        public var shard: ShardID
        public var key: [UInt8]

        public init(shard: ShardID, key: [UInt8]) {
            self.shard = shard
            self.key = key
        }
    }

    public struct Record: Sendable {
        public var position: Position
        public var value: [UInt8]
        /// When the key ends, in Unix milliseconds; `nil`: it doesn't.
        public var end: UInt64?
        /// The first page of a collection, whose `value` is its metadata.
        public var page: CollectionPage?

        /// Bytes of key, value and elements.
        public let bytes: Int
    }

    /// What a reading of all keys has found.
    public struct Measure: Sendable, Equatable {
        public var keys: UInt64 = 0
        /// Of keys and values.
        public var bytes: UInt64 = 0
        /// Bytes of the longest key.
        public var longestKey = 0
        /// Keys that are longer than was asked for, and the first of them.
        public var longKeys: UInt64 = 0
        public var firstLong: Position?
    }

    public let archive: Archive
    /// What a reader should know about the choice of shards.
    public private(set) var notes: [String] = []
    package let placement: ArchivePlacement
    /// `nil` if all shards are read.
    package let selectedShards: Set<ShardID>?

    private let store: InspectedStore
    private let shards: [UserShard]
    private let prefix: [UInt8]
    private var cursor: (any Cursor)?
    /// The shard that is read, by its place in `shards`.
    private var place = 0
    private var elements: (place: Int, sizes: ElementSizes) = (-1, ElementSizes())

    /// Opens an archive; `prefix` chooses among its keys. A directory is refused: nothing vouches for its rows.
    public convenience init(_ path: String, prefix: [UInt8] = []) throws(EngineError) {
        try self.init(path, prefix: prefix, selection: .all)
    }

    package init(_ path: String, prefix: [UInt8], selection: ShardSelection) throws(EngineError) {
        let store = try InspectedStore(path)
        guard let archive = store.archive else {
            throw .mismatch(
                "\(path) is a node's directory, which has no seal; make a snapshot of it first (flotilla snapshot save "
                    + "--from \(path) --out SNAPSHOT)")
        }
        self.archive = archive
        self.store = store
        self.prefix = prefix
        placement = try ArchivePlacement(store)
        let selected = try placement.shards(in: selection)
        selectedShards = selected
        shards = try store.userShards().filter { selected?.contains($0.shard) != false }
        if let warning = archive.consistencyWarning { notes.append("the backup is inconsistent: \(warning)") }
        if let selected { notes.append("restoring only \(shardsText(selected))") }
        for shard in shards where shard.isFrozen {
            notes.append(
                "\(shard.group.title) had frozen shard \(shard.shard) for a migration; reading the frozen copy")
        }
        if selected == nil, archive.manifest.kind == .backup, let map = try store.shardMap() {
            var held = Set(shards.map(\.shard))
            // A shard that migrated while empty has a record but no family.
            for group in try store.groups(nil) where !group.isController {
                held.formUnion(try group.reader.records().filter { $0.value.state == .serving }.keys)
            }
            // One that a group began with and nobody has written into has no family.
            let present = Set(try store.groups(nil).map(\.gid))
            for shard in map.shardIDs where map[shard].gid != .none && !held.contains(shard) {
                if map[shard].isBlank, present.contains(map[shard].gid) { continue }
                notes.append("shard \(shard) of group \(map[shard].gid) is missing from \(path)")
            }
        }
    }

    /// Reads everything once, and counts the keys that are longer than `keyBytesMax`.
    public func measure(
        keyBytesMax: Int, _ progress: ReadProgress = ReadProgress()
    ) throws(EngineError) -> Measure {
        var measure = Measure()
        for shard in shards {
            try shard.scanSizes(KeyFilter(prefix: prefix), progress) { key, _, valueBytes in
                measure.keys += 1
                measure.bytes += UInt64(key.count + valueBytes)
                measure.longestKey = max(measure.longestKey, key.count)
                if key.count > keyBytesMax {
                    measure.longKeys += 1
                    if measure.firstLong == nil { measure.firstLong = Position(shard: shard.shard, key: Array(key)) }
                }
                return true
            }
        }
        return measure
    }

    /// Bytes to read, for a progress bar.
    public var bytesEstimate: UInt64 { store.bytesEstimate }

    /// The next record is the first behind a position, or without one the first of all.
    public func goOn(after position: Position?) throws(EngineError) {
        cursor = nil
        place = 0
        guard let position else { return }
        place = shards.firstIndex { $0.shard >= position.shard } ?? shards.count
        guard place < shards.count, shards[place].shard == position.shard else { return }
        // The least key that is greater.
        cursor = try shards[place].cursor(prefix: prefix, from: position.key + [0])
    }

    public func page(at position: Position, from cursor: [UInt8]) throws(EngineError) -> CollectionPage {
        guard let collection = try shards.first(where: { $0.shard == position.shard })?.collection(position.key) else {
            throw .mismatch("\(store.path) changed during the restore; start again")
        }
        return try collection.page(from: cursor)
    }

    /// `nil` at the end.
    public func next() throws(EngineError) -> Record? {
        while place < shards.count {
            let shard = shards[place]
            if elements.place != place { elements = (place, try shard.elementSizes(ReadProgress())) }
            let cursor: any Cursor
            if let open = self.cursor { cursor = open } else { cursor = try shard.cursor(prefix: prefix, from: prefix) }
            self.cursor = cursor
            var collection: StoredCollection?
            var record: Record? = try cursor.next { key, record in
                collection = StoredCollection(key.dropFirst(), row: record, in: shard)
                return Record(
                    position: Position(shard: shard.shard, key: Array(key.dropFirst())),
                    value: Array(KeyRows.value(ofRecord: record)), end: KeyRows.end(ofRecord: record),
                    bytes: key.count - 1 + elements.sizes.valueBytes(of: UserRecord(bytes: record)))
            }
            record?.page = try collection?.page()
            if let record { return record }
            self.cursor = nil
            place += 1
        }
        return nil
    }
}

extension UserShard {
    /// Runs over the records from a key on that begin with a prefix.
    fileprivate func cursor(prefix: [UInt8], from key: [UInt8]) throws(EngineError) -> any Cursor {
        try group.view.cursor(
            family.family, lower: KeyRows.userKey(key), upper: successor(ofPrefix: KeyRows.userKey(prefix)),
            reverse: false)
    }
}

extension InspectedStore {
    /// The controller's newest map; `nil` without a controller.
    func shardMap() throws(EngineError) -> ShardMap? {
        for group in groups where group.isController {
            return try ControllerMachine.map(number: nil, layout: group.layout, in: group.view)
        }
        return nil
    }
}
