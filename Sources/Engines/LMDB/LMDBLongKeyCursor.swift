#if LMDB
    internal import Bytes
    internal import FlotillaCLMDB

    /// Iterates over a family's long keys in byte order. It holds only the path to the current key.
    ///
    /// A damaged row key can end a node early or lead back to an earlier link. The cursor therefore checks the order
    /// of rows, and the number of keys after a complete scan.
    final class LMDBLongKeyCursor {
        private typealias Layout = LMDBLongKeys

        private let trie: LMDBLongKeys
        private let reverse: Bool
        private let cursor: OpaquePointer
        private let buffer: UnsafeMutableRawBufferPointer
        /// The link rows that lead to the current node.
        private var links: [[UInt8]] = []
        /// The common prefix of the current node's rows.
        private var header: [UInt8] = []
        private var row: (key: UnsafeRawBufferPointer, record: UnsafeRawBufferPointer)?
        /// `nil` if the scan starts in the middle of the family.
        private var keysPassed: UInt64?
        /// `nil` at the end. It is valid until `advance`.
        private(set) var key: UnsafeRawBufferPointer?

        /// Starts at the first key from `bound` on, or in reverse at the last key before it. `nil` is unbounded.
        init(_ trie: LMDBLongKeys, from bound: [UInt8]?, reverse: Bool) throws(EngineError) {
            (self.trie, self.reverse) = (trie, reverse)
            cursor = try trie.transaction.openCursor(trie.database)
            buffer = .allocate(byteCount: EngineLimits.keyBytesMax + Layout.segmentBytes, alignment: 8)
            if let bound, reverse || !bound.isEmpty {
                links = try bound.withBytes(trie.path)
                buffer.copyBytes(from: bound.prefix(buffer.count))
                try seek(links.removeLast())
            } else {
                keysPassed = 0
                try enter(Layout.root)
            }
            try findKey()
        }

        deinit {
            mdb_cursor_close(cursor)
            buffer.deallocate()
        }

        var copiedKey: [UInt8]? { withExtendedLifetime(self) { key.map { Array($0) } } }

        var node: UInt64 { header.suffix(8).withUnsafeBytes { bigEndianNumber($0) } ?? Layout.root }

        var valueBytes: Int { max(0, (row?.record.count ?? 0) - RecordCheck.bytes) }

        func value() throws(EngineError) -> UnsafeRawBufferPointer {
            guard let row, let value = RecordCheck.open(row.key, row.record) else {
                throw .corruption(place: "a row of long key \(describe(copiedKey ?? [])) fails its checksum")
            }
            return value
        }

        func advance() throws(EngineError) {
            guard let previous = row?.key else { return }
            keysPassed? += 1
            try move(reverse ? MDB_PREV : MDB_NEXT)
            try checkOrder(after: previous)
            try findKey()
        }

        /// Follows links and leaves finished nodes, until the cursor is at a value.
        private func findKey() throws(EngineError) {
            while true {
                guard let current = row?.key, current.starts(with: header) else {
                    guard var link = links.popLast() else { return try finish() }
                    if !reverse { link[link.count - 1] = 1 }
                    try seek(link)
                    continue
                }
                let offset = links.count * Layout.segmentBytes
                guard offset < EngineLimits.keyBytesMax else { throw .corruption(place: "the depth of long keys") }
                let segment = current.dropFirst(Layout.headerBytes).prefix(Layout.segmentBytes)
                UnsafeMutableRawBufferPointer(rebasing: buffer[offset...]).copyMemory(from: .init(rebasing: segment))
                key = UnsafeRawBufferPointer(rebasing: buffer[..<(offset + segment.count)])
                guard current.count == Layout.nativeBytesMax else { return }
                links.append(Array(current))
                try enter(trie.node(linkedBy: value()))
            }
        }

        private func finish() throws(EngineError) {
            (row, key) = (nil, nil)
            guard let keysPassed, let expected = trie.storedTotals?.keys, keysPassed != expected else { return }
            throw .corruption(place: "\(keysPassed) of \(expected) long keys are reachable")
        }

        private func checkOrder(after previous: UnsafeRawBufferPointer, mayEqual: Bool = false) throws(EngineError) {
            guard let current = row?.key, current.starts(with: header) else { return }
            let order = compareKeys(current, previous)
            guard order == 0 ? mayEqual : (order < 0) == reverse else {
                throw .corruption(place: "long keys are out of order")
            }
        }

        private func enter(_ node: UInt64) throws(EngineError) {
            try seek(trie.rowKey(node, []) + repeatElement(0xff, count: reverse ? Layout.segmentBytes + 1 : 0))
        }

        /// Moves to the first row from `target` on, or in reverse to the last row before it.
        private func seek(_ target: [UInt8]) throws(EngineError) {
            header = Array(target.prefix(Layout.headerBytes))
            try target.withBytes { (target) throws(EngineError) in
                try move(MDB_SET_RANGE, to: MDB_val(target))
                if reverse { try move(row == nil ? MDB_LAST : MDB_PREV) }
                try checkOrder(after: target, mayEqual: !reverse)
            }
        }

        private func move(_ operation: MDB_cursor_op, to target: MDB_val = MDB_val()) throws(EngineError) {
            var (found, record) = (target, MDB_val())
            let code = mdb_cursor_get(cursor, &found, &record, operation)
            row = code == MDB_SUCCESS ? (found.buffer, record.buffer) : nil
            if code != MDB_NOTFOUND { try lmdbCheck(code, "cursor") }
        }
    }
#endif
