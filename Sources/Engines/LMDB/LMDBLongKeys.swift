#if LMDB
    internal import Bytes
    internal import FlotillaCLMDB

    /// The rows of one family whose keys exceed LMDB's limit. They form a trie in a hidden family.
    ///
    ///     family                       -> Totals
    ///     family, node, last segment   -> the value
    ///     family, node, segment, 00    -> the node of the next segment
    ///
    /// Only a key's last segment may be short, so the rows of a node are in the order of their keys.
    struct LMDBLongKeys {
        struct Totals {
            var lastNode: UInt64 = 0
            var keys: UInt64 = 0
            /// The estimated size in the file.
            var bytes: UInt64 = 0

            mutating func add(keyBytes: Int, valueBytes: Int) {
                keys &+= 1
                bytes &+= UInt64(storedBytes(key: keyBytes, value: valueBytes))
            }

            mutating func remove(keyBytes: Int, recordBytes: Int) {
                keys &-= 1
                bytes &-= UInt64(storedBytes(key: keyBytes, value: recordBytes - RecordCheck.bytes))
            }
        }

        /// Created with the first long key.
        static let family: FamilyID = FamilyID(.max - 1)
        static let nativeBytesMax: Int = 511
        static let headerBytes: Int = 16
        static let segmentBytes: Int = nativeBytesMax - headerBytes - 1
        static let root: UInt64 = 0

        let transaction: LMDBTransaction
        let database: MDB_dbi
        private let prefix: [UInt8]

        /// Returns `nil` if the engine has never stored a long key.
        init?(of family: FamilyID, _ transaction: LMDBTransaction, _ families: FamilyMap<MDB_dbi>) {
            guard let database = families[Self.family] else { return nil }
            (self.transaction, self.database, prefix) = (transaction, database, bigEndianBytes(family.rawValue))
        }

        /// Trie pages are about half full.
        static func storedBytes(key: Int, value: Int) -> Int { 2 * key + value }

        /// The row for the rest of a key: its value's row, or the link to the next node.
        func rowKey(_ node: UInt64, _ rest: some Collection<UInt8>) -> [UInt8] {
            var key = prefix + bigEndianBytes(node)
            key += rest.prefix(Self.segmentBytes)
            if rest.count > Self.segmentBytes { key.append(0) }
            return key
        }

        func node(linkedBy value: UnsafeRawBufferPointer) throws(EngineError) -> UInt64 {
            guard let node = bigEndianNumber(value) else { throw .corruption(place: "a link between long keys") }
            return node
        }

        /// The rows along a key. The last one is the value's row or the first missing link.
        func path(to key: UnsafeRawBufferPointer) throws(EngineError) -> [[UInt8]] {
            var rows = [rowKey(Self.root, key)]
            while let last = rows.last, last.count == Self.nativeBytesMax, let link = try value(ofRow: last) {
                rows.append(rowKey(try node(linkedBy: link), key.dropFirst(rows.count * Self.segmentBytes)))
            }
            return rows
        }

        private func value(ofRow key: [UInt8]) throws(EngineError) -> UnsafeRawBufferPointer? {
            try transaction.value(database, key)
        }

        func get(_ key: UnsafeRawBufferPointer) throws(EngineError) -> UnsafeRawBufferPointer? {
            guard let row = try path(to: key).last else { return nil }
            return try value(ofRow: row)
        }

        /// `nil` if their row is absent or damaged.
        var storedTotals: Totals? {
            guard let row = try? value(ofRow: prefix) else { return nil }
            let fields = [0, 8, 16].compactMap { bigEndianNumber(UnsafeRawBufferPointer(rebasing: row.dropFirst($0))) }
            return fields.count == 3 ? Totals(lastNode: fields[0], keys: fields[1], bytes: fields[2]) : nil
        }

        /// Recounts damaged totals. Reads ignore that damage, so no repair would replace them.
        private func totals() throws(EngineError) -> Totals {
            if let storedTotals { return storedTotals }
            var totals = Totals()
            guard try hasKeys() else { return totals }
            let cursor = try LMDBLongKeyCursor(self, from: nil, reverse: false)
            while let key = cursor.key {
                // A node has a higher number than its parent, so the highest one holds a value.
                totals.lastNode = max(totals.lastNode, cursor.node)
                totals.add(keyBytes: key.count, valueBytes: cursor.valueBytes)
                try cursor.advance()
            }
            return totals
        }

        var isEmpty: Bool { get throws(EngineError) { try !transaction.hasRow(database, prefix: prefix) } }

        /// Unlike `isEmpty`, it throws if the family has rows but a search does not find its totals row.
        func hasKeys() throws(EngineError) -> Bool {
            let cursor = try transaction.openCursor(database)
            defer { mdb_cursor_close(cursor) }
            return try prefix.withBytes { (prefix) throws(EngineError) in
                func move(_ operation: MDB_cursor_op) throws(EngineError) -> UnsafeRawBufferPointer? {
                    var (key, value) = (MDB_val(prefix), MDB_val())
                    let code = mdb_cursor_get(cursor, &key, &value, operation)
                    if code == MDB_NOTFOUND { return nil }
                    try lmdbCheck(code, "cursor")
                    return key.buffer
                }
                let first = try move(MDB_SET_RANGE)
                if first?.elementsEqual(prefix) == true { return true }
                // A search that a damaged key has misdirected ends at that row or at the next one.
                let steps = first == nil ? [MDB_LAST, MDB_PREV] : [MDB_NEXT, MDB_PREV, MDB_PREV, MDB_PREV]
                for step in steps where try move(step)?.starts(with: prefix) == true {
                    throw .corruption(place: "the first row of long keys is unreachable")
                }
                return false
            }
        }

        // MARK: - Writing

        func put(_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) throws(EngineError) {
            var (rows, totals) = try (path(to: key), totals())
            while let link = rows.last, link.count == Self.nativeBytesMax {
                totals.lastNode += 1
                try set(link, bigEndianBytes(totals.lastNode))
                rows.append(rowKey(totals.lastNode, key.dropFirst(rows.count * Self.segmentBytes)))
            }
            let row = rows[rows.count - 1]
            // The checksum is ignored, so that a damaged value can be replaced.
            if let old = try transaction.record(database, row) {
                totals.remove(keyBytes: key.count, recordBytes: old.count)
            }
            try row.withBytes { (row) throws(EngineError) in try transaction.put(database, row, value) }
            totals.add(keyBytes: key.count, valueBytes: value.count)
            try store(totals)
        }

        func delete(_ key: UnsafeRawBufferPointer) throws(EngineError) {
            var rows = try path(to: key)
            guard let record = try transaction.record(database, rows[rows.count - 1]) else { return }
            var totals = try totals()
            totals.remove(keyBytes: key.count, recordBytes: record.count)
            // The link to a node is removed with the node's last row.
            while let row = rows.popLast() {
                try set(row, nil)
                if try transaction.hasRow(database, prefix: Array(row.prefix(Self.headerBytes))) { break }
            }
            try store(totals)
        }

        func deleteRange(_ lower: UnsafeRawBufferPointer, _ upper: UnsafeRawBufferPointer?) throws(EngineError) {
            var start = Array(lower)
            while let key = try LMDBLongKeyCursor(self, from: start, reverse: false).copiedKey {
                if let upper, compareKeys(key, upper) >= 0 { return }
                try key.withBytes(delete)
                start = key + [0]
            }
        }

        /// Removes part of a dropped family, without following its links.
        func reclaim(rows: Int, bytes: Int) throws(EngineError) {
            try transaction.deleteFirst(database, prefix: prefix, rows: rows, bytes: bytes)
        }

        private func store(_ totals: Totals) throws(EngineError) {
            let fields = [totals.lastNode, totals.keys, totals.bytes]
            try set(prefix, totals.keys == 0 ? nil : fields.flatMap { bigEndianBytes($0) })
        }

        private func set(_ row: [UInt8], _ value: [UInt8]?) throws(EngineError) {
            try row.withBytes { (row) throws(EngineError) in
                if let value {
                    try transaction.put(database, row, value)
                } else {
                    try transaction.delete(database, row)
                }
            }
        }
    }
#endif
