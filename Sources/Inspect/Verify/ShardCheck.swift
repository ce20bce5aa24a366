internal import Engines
internal import FlotillaDataModel
internal import FlotillaSharding
internal import Keyspace
internal import RaftLog

/// What must hold for each row of a shard's family, and for its sessions together. Allocates for no user record.
final class ShardCheck {
    private let shard: ShardID
    private let shardCount: Int
    private let sessionsRecorded: Int
    private(set) var keys: UInt64 = 0
    private var wrongRows: UInt64 = 0
    private var firstProblem: String?
    /// (token, end) of the session rows and of the rows that say which ends first: the same set.
    private var sessions = ContentHash()
    private var ends = ContentHash()
    private var openSessions = 0
    /// (key, end) of the records that end, and of the rows that say which do so first: the same set.
    private var endingKeys = ContentHash()
    private var keyEnds = ContentHash()
    private var elements: ElementCheck = ElementCheck()

    init(shard: ShardID, shardCount: Int, sessionsRecorded: Int) {
        self.shard = shard
        self.shardCount = shardCount
        self.sessionsRecorded = sessionsRecorded
    }

    @inline(__always)
    func add(_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) {
        if key.count > 1, key[0] == KeyRows.user {
            keys += 1
            let userKey = UnsafeRawBufferPointer(rebasing: key[1...])
            if Slot.shard(of: userKey, shardCount: shardCount) == shard, KeyRows.isEndlessRecord(value),
                userKey.count <= Limits.keyBytesMax
            {
                return
            }
        }
        addOther(key, value)
    }

    private func addOther(_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) {
        switch key.first {
        case KeyRows.user:
            let userKey = UnsafeRawBufferPointer(rebasing: key.dropFirst())
            guard userKey.count > 0, userKey.count <= Limits.keyBytesMax else {
                return wrong(userKey, "a key of \(userKey.count) bytes")
            }
            guard KeyRows.isRecord(value) else { return wrong(userKey, "a record with unknown flags") }
            let home = Slot.shard(of: userKey, shardCount: shardCount)
            guard home == shard else { return wrong(userKey, "a key of shard \(home)") }
            if KeyRows.type(ofFlags: value.first) != .string, !elements.addRecord(KeyRecord(row: Array(value))) {
                wrong(userKey, "a collection with unreadable metadata")
            }
            if KeyRows.end(ofRecord: value) != nil {
                endingKeys.add(key: userKey, value: UnsafeRawBufferPointer(rebasing: value[1..<9]))
            }
        case KeyRows.keyEnd where key.count > 9:
            keyEnds.add(
                key: UnsafeRawBufferPointer(rebasing: key[9...]), value: UnsafeRawBufferPointer(rebasing: key[1..<9]))
        case KeyRows.padding where key.count > 1: break
        case KeyRows.sample where key.count == 1, KeyRows.lastCollection where key.count == 1: break
        case KeyRows.uncounted where key.count > 1, KeyRows.rankSearch where key.count == 1: break
        case KeyRows.element where key.count > 9: elements.addElement(key)
        case KeyRows.garbage where key.count > 9: elements.addGarbage(key)
        case ShardRows.historyState where key.count == 1, ShardRows.interest where key.count > 1: break
        case ShardRows.history where key.count == 13: break
        case ShardRows.result where key.count == 25: break
        case ShardRows.session where key.count == 17:
            guard let row = try? SessionRow(encoded: Array(value)) else {
                return wrong(key, "a session row that can't be read")
            }
            var end = row.end.bigEndian
            withUnsafeBytes(of: &end) { end in
                sessions.add(key: UnsafeRawBufferPointer(rebasing: key[1...]), value: end)
            }
        case ShardRows.sessionEnd where key.count == 25:
            if !ShardRows.isClosed(value) { openSessions += 1 }
            ends.add(
                key: UnsafeRawBufferPointer(rebasing: key[9...]), value: UnsafeRawBufferPointer(rebasing: key[1..<9]))
        default: wrong(key, "a row of no known kind")
        }
    }

    private func wrong(_ key: UnsafeRawBufferPointer, _ problem: String) {
        wrongRows += 1
        if firstProblem == nil { firstProblem = "\(problem): \(BytesText.escaped(key.prefix(64)))" }
    }

    /// What was found, after the last row.
    func finish(_ found: (String) -> Void) {
        if let firstProblem {
            found(wrongRows == 1 ? firstProblem : "\(firstProblem), and \(wrongRows - 1) more rows that don't belong")
        }
        if sessions != ends {
            found("\(sessions.count) session rows do not match the \(ends.count) rows of the session expiry index")
        }
        if endingKeys != keyEnds {
            found("\(endingKeys.count) keys with a TTL do not match the \(keyEnds.count) rows of the expiry index")
        }
        if !elements.finish() { found("the element rows do not match the sizes of the collections") }
        if openSessions != sessionsRecorded {
            found("\(openSessions) open sessions, and the shard's record counts \(sessionsRecorded)")
        }
    }
}
