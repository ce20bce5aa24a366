public import Engines
internal import FlotillaDataModel

extension ShardRows {
    /// Adds one row to the fingerprints of its shard.
    public static func add(key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer, to hashes: inout ShardHashes) {
        if key.first == KeyRows.user {
            hashes.user.add(key: key, value: value)
        } else {
            hashes.session.add(key: key, value: value)
        }
    }

    /// Open sessions in a family.
    public static func sessions(of family: FamilyID, in view: any ReadView) throws(EngineError) -> Int {
        var count = 0
        try view.scan(family, lower: [sessionEnd], upper: [sessionEnd + 1]) { _, origin in
            if !isClosed(origin) { count += 1 }
            return true
        }
        return count
    }

    static func isOpen(_ origin: [UInt8]) -> Bool { !origin.withUnsafeBytes(isClosed) }

    /// Whether the value of a session's end says that its client has closed it.
    public static func isClosed(_ origin: UnsafeRawBufferPointer) -> Bool {
        origin.count == SessionEndRow.closedBytes || (origin.count == 4 && origin.allSatisfy { $0 == 0xff })
    }

    /// The fingerprints of a whole family, by a scan.
    public static func hashes(of family: FamilyID, in view: any ReadView) throws(EngineError) -> ShardHashes {
        var hashes = ShardHashes()
        try view.scan(family) { key, value in
            add(key: key, value: value, to: &hashes)
            return true
        }
        return hashes
    }
}
