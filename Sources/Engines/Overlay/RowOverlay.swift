#if LMDB || SQLite
    /// The rows of one family that are not in their places, in order. Every snapshot has a copy.
    ///
    /// Keys and values are appended to buffers that all copies share, so a write beside a snapshot copies only one run
    /// of the index. Only one thread at a time may write to any of the copies. `shed` frees overwritten rows.
    package struct RowOverlay: Sendable {
        /// One written or deleted key.
        struct Row: Sendable {
            /// The key's bytes behind `start`, as numbers: most comparisons need no more, and no look at the key itself.
            fileprivate var prefix: Prefix
            fileprivate var chunk: UInt32
            fileprivate var offset: UInt32
            fileprivate var keyCount: UInt32
            /// -1: deleted.
            fileprivate var valueCount: Int32
        }
        fileprivate typealias Prefix = (UInt64, UInt64)
        typealias Position = SortedRuns<Row>.Position

        /// A deleted row has no value. The bytes are valid as long as the overlay.
        typealias Entry = (key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer?)

        /// Bytes below `used` never change.
        private final class Buffer {
            let bytes: UnsafeMutableRawBufferPointer
            var used: Int = 0

            init(capacity: Int) { bytes = .allocate(byteCount: capacity, alignment: 1) }
            deinit { bytes.deallocate() }
        }

        private struct Chunk: @unchecked Sendable {
            let buffer: Buffer
            /// The buffer's bytes, so that readers do not contend for its reference count.
            let bytes: UnsafeRawBufferPointer
            /// The journal segment of its rows. Tags ascend.
            let tag: UInt64
        }

        /// The sizes of buffers that hold several rows.
        private static let (bufferBytesMin, bufferBytesMax): (Int, Int) = (1 << 10, 64 << 10)

        private var chunks: [Chunk] = []
        private var rows = SortedRuns<Row>()
        /// What all keys begin with: those of one family often share much.
        private var start: [UInt8] = []

        var isEmpty: Bool { rows.isEmpty }
        var count: Int { rows.runs.reduce(0) { $0 + $1.count } }
        /// About the memory that it takes.
        var bytes: Int { chunks.reduce(count * MemoryLayout<Row>.stride) { $0 + $1.bytes.count } }
        var firstTag: UInt64? { chunks.first?.tag }

        /// Copies a put, or a delete if `value` is `nil`.
        mutating func set(_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer?) {
            let (size, used) = (key.count + (value?.count ?? 0), chunks.last?.buffer.used ?? 0)
            if used + size > chunks.last?.bytes.count ?? 0 {
                let grown = min(max(2 * used, Self.bufferBytesMin), Self.bufferBytesMax)
                addChunk(capacity: max(1, grown / size) * size, tag: 0)
            }
            let offset = append(key)
            if let value { append(value) }
            set(offset: offset, keyCount: key.count, valueCount: value?.count)
        }

        /// Copies consecutive rows of a journal segment. Deleted ones have no value.
        mutating func add(_ bytes: [UInt8], sizes: [(key: Int, value: Int?)], tag: UInt64) {
            addChunk(capacity: bytes.count, tag: tag)
            var offset = bytes.withUnsafeBytes { append($0) }
            for (key, value) in sizes {
                set(offset: offset, keyCount: key, valueCount: value)
                offset += key + (value ?? 0)
            }
        }

        private mutating func addChunk(capacity: Int, tag: UInt64) {
            let buffer = Buffer(capacity: capacity)
            chunks.append(Chunk(buffer: buffer, bytes: UnsafeRawBufferPointer(buffer.bytes), tag: tag))
        }

        /// Returns the offset of the copy in the last chunk.
        @discardableResult
        private func append(_ bytes: UnsafeRawBufferPointer) -> Int {
            let buffer = chunks[chunks.count - 1].buffer
            let offset = buffer.used
            UnsafeMutableRawBufferPointer(rebasing: buffer.bytes[offset...]).copyMemory(from: bytes)
            buffer.used = offset + bytes.count
            return offset
        }

        /// Indexes the row at `offset` of the last chunk.
        private mutating func set(offset: Int, keyCount: Int, valueCount: Int?) {
            var row = Row(
                prefix: (0, 0), chunk: UInt32(chunks.count - 1), offset: UInt32(offset), keyCount: UInt32(keyCount),
                valueCount: valueCount.map { Int32($0) } ?? -1)
            let key = Self.entry(row, in: chunks).key
            share(key)
            row.prefix = Self.prefix(of: key, behind: start.count)
            let (position, isFound) = search(key, isStarted: true)
            if isFound { rows[position] = row } else { rows.insert(row, at: position) }
        }

        /// Shortens `start` to what a new key shares of it.
        @inline(__always)
        private mutating func share(_ key: UnsafeRawBufferPointer) {
            if rows.isEmpty {
                start = Array(key)
            } else if !isStarted(key) {
                start.removeLast(start.count - zip(start, key).prefix { $0 == $1 }.count)
                let (chunks, count) = (chunks, start.count)
                rows.updateAll { $0.prefix = Self.prefix(of: Self.entry($0, in: chunks).key, behind: count) }
            }
        }

        @inline(__always)
        private func isStarted(_ key: UnsafeRawBufferPointer) -> Bool {
            key.count >= start.count
                && start.withUnsafeBytes { compareKeys($0, UnsafeRawBufferPointer(rebasing: key[..<$0.count])) == 0 }
        }

        /// Forgets `lower..<upper`; without `upper`, all from `lower` on.
        mutating func forget(from lower: [UInt8], to upper: [UInt8]?) {
            if let upper, !lower.lexicographicallyPrecedes(upper) { return }
            forget(from: lowerBound(lower), to: upper.map { lowerBound($0) } ?? end)
        }

        mutating func forget(from first: Position, to end: Position) { _ = rows.remove(from: first, to: end) }

        /// Lets go of the bytes among which no row is left.
        mutating func shed() {
            var numbers = [UInt32](repeating: .max, count: chunks.count)
            for run in rows.runs { for row in run { numbers[Int(row.chunk)] = 0 } }
            let used = numbers.indices.filter { numbers[$0] == 0 }
            guard used.count < chunks.count else { return }
            for (new, old) in used.enumerated() { numbers[old] = UInt32(new) }
            chunks = used.map { chunks[$0] }
            rows.updateAll { $0.chunk = numbers[Int($0.chunk)] }
        }

        func holds(key: UnsafeRawBufferPointer) -> Bool { search(key).isFound }

        /// The first position whose key is not below `key`, and whether it is that key.
        private func search(_ key: UnsafeRawBufferPointer) -> (position: Position, isFound: Bool) {
            search(key, isStarted: isStarted(key))
        }

        @inline(__always)
        private func search(
            _ key: UnsafeRawBufferPointer, isStarted: Bool
        ) -> (position: Position, isFound: Bool) {
            let prefix = isStarted ? Self.prefix(of: key, behind: start.count) : (0, 0)
            return rows.search { row in
                if isStarted, row.prefix != prefix { return row.prefix < prefix ? -1 : 1 }
                return compareKeys(Self.entry(row, in: chunks).key, key)
            }
        }

        /// Sixteen bytes, the first one the highest; zeros where the key has none. Of keys that begin alike up to there,
        /// those with different ones are in their order.
        @inline(__always)
        private static func prefix(of key: UnsafeRawBufferPointer, behind count: Int) -> Prefix {
            var prefix: Prefix = (0, 0)
            withUnsafeMutableBytes(of: &prefix) {
                $0.copyMemory(from: UnsafeRawBufferPointer(rebasing: key[count..<min(key.count, count + $0.count)]))
            }
            return (UInt64(bigEndian: prefix.0), UInt64(bigEndian: prefix.1))
        }

        // MARK: - Reading

        var end: Position { rows.end }
        func lowerBound(_ key: [UInt8]) -> Position { key.withUnsafeBytes { search($0).position } }
        func position(after position: Position) -> Position { rows.position(after: position) }
        func position(before position: Position) -> Position? { rows.position(before: position) }
        /// Is there a row at this position, and not the end?
        func holds(_ position: Position) -> Bool { rows.holds(position) }

        /// Shows the row at a position that holds one; a deleted one has no value.
        func show<Result>(
            _ position: Position, _ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer?) -> Result
        ) -> Result {
            show(rows[position], body)
        }

        private func show<Result>(
            _ row: Row, _ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer?) -> Result
        ) -> Result {
            let (key, value) = Self.entry(row, in: chunks)
            return withExtendedLifetime(chunks) { body(key, value) }
        }

        /// `nil` at the end.
        func entry(at position: Position) -> Entry? { holds(position) ? Self.entry(rows[position], in: chunks) : nil }

        @inline(__always)
        private static func entry(_ row: Row, in chunks: [Chunk]) -> Entry {
            let (bytes, keyEnd) = (chunks[Int(row.chunk)].bytes, Int(row.offset) + Int(row.keyCount))
            let key = UnsafeRawBufferPointer(rebasing: bytes[Int(row.offset)..<keyEnd])
            guard row.valueCount >= 0 else { return (key, nil) }
            return (key, UnsafeRawBufferPointer(rebasing: bytes[keyEnd..<keyEnd + Int(row.valueCount)]))
        }

        package enum Found: Equatable { case absent, deleted, value([UInt8]) }

        func find(_ key: [UInt8]) -> Found {
            let (position, isFound) = key.withUnsafeBytes { search($0) }
            guard isFound else { return .absent }
            return show(position) { _, value in value.map { .value(Array($0)) } ?? .deleted }
        }

        /// Rows at even distances; deleted ones have no value.
        func samples(atMost limit: Int) -> [(key: [UInt8], valueCount: Int?)] {
            let distance = (count + limit - 1) / limit
            var (found, offset) = ([(key: [UInt8], valueCount: Int?)](), 0)
            for run in rows.runs {
                while offset < run.count {
                    found.append(show(run[offset]) { (Array($0), $1?.count) })
                    offset += distance
                }
                offset -= run.count
            }
            return found
        }

        /// Shows every row in order.
        func forEach<Failure: Error>(
            _ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer?) throws(Failure) -> Void
        ) throws(Failure) {
            for run in rows.runs {
                for row in run {
                    var failure: Failure?
                    show(row) { key, value in
                        do throws(Failure) { try body(key, value) } catch { failure = error }
                    }
                    if let failure { throw failure }
                }
            }
        }
    }
#endif
