#if LMDB || SQLite
    internal import Bytes

    /// What one transaction adds to a `Journal`, as it lies in the file (docs/reference/formats.md, "The journal").
    struct JournalSegment {
        /// The buffers live as long as the call that shows them.
        enum Record {
            /// Deleted without a value.
            case row(key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer?)
            /// These keys were written in their places, or have gone: what the journal has said of them is void.
            case overruled(lower: [UInt8], upper: [UInt8]?)
        }

        private enum Tag: UInt8 { case deleted, value, overruledKey, overruledRange, overruledToEnd }

        private var writer = ByteWriter()
        private(set) var hasRows = false

        var byteCount: Int { writer.bytes.count }

        mutating func add(_ rows: RowOverlay, of family: FamilyID) {
            hasRows = true
            writer.varint(family.rawValue)
            writer.varint(rows.count)
            rows.forEach { (key, value) throws(Never) in
                writer.blob(key)
                writer.byte((value == nil ? Tag.deleted : .value).rawValue)
                if let value { writer.blob(value) }
            }
        }

        /// - Parameters:
        ///   - key: or the lower bound.
        ///   - upper: of meaning for a range that has one.
        mutating func overrule(
            _ kind: WriteBatch.Kind, _ family: FamilyID, _ key: UnsafeRawBufferPointer, _ upper: UnsafeRawBufferPointer
        ) {
            writer.varint(family.rawValue)
            writer.varint(1)
            writer.blob(key)
            switch kind {
            case .put, .delete: writer.byte(Tag.overruledKey.rawValue)
            case .deleteToEnd: writer.byte(Tag.overruledToEnd.rawValue)
            case .deleteRange:
                writer.byte(Tag.overruledRange.rawValue)
                writer.blob(upper)
            }
        }

        func forEach(_ body: (FamilyID, Record) -> Void) throws(EngineError) {
            var reader = ByteReader(writer.bytes, place: "the journal")
            do throws(CodingError) {
                while !reader.isAtEnd {
                    let family = FamilyID(try reader.varint())
                    guard family != Journal.family else { throw CodingError("the journal") }
                    for _ in 0..<(try reader.count()) { try Self.read(&reader) { body(family, $0) } }
                }
            } catch {
                throw .corruption(place: error.place)
            }
        }

        private static func read(_ reader: inout ByteReader, _ body: (Record) -> Void) throws(CodingError) {
            let key = try reader.borrowedBlob()
            switch Tag(rawValue: try reader.byte()) {
            case .deleted: key.withUnsafeBytes { body(.row(key: $0, value: nil)) }
            case .value:
                let value = try reader.borrowedBlob()
                key.withUnsafeBytes { key in value.withUnsafeBytes { body(.row(key: key, value: $0)) } }
            case .overruledKey: body(.overruled(lower: Array(key), upper: key + [0]))
            case .overruledRange: body(.overruled(lower: Array(key), upper: try reader.blob()))
            case .overruledToEnd: body(.overruled(lower: Array(key), upper: nil))
            case nil: throw CodingError("the journal")
            }
        }

        // MARK: - Pieces

        func write(as serial: UInt64, pieceBytes: Int, by batch: inout WriteBatch) {
            let count = (byteCount + pieceBytes - 1) / pieceBytes
            batch.reserve(operations: batch.count + count, bytes: batch.byteCount + byteCount + 24 * count)
            for piece in 0..<count {
                batch.put(
                    Journal.family, key: [serial, UInt64(count), UInt64(piece)].flatMap { bigEndianBytes($0) },
                    value: writer.bytes.dropFirst(piece * pieceBytes).prefix(pieceBytes))
            }
        }

        static func delete(_ serials: Range<UInt64>, by batch: inout WriteBatch) {
            batch.deleteRange(
                Journal.family, from: bigEndianBytes(serials.lowerBound), to: bigEndianBytes(serials.upperBound))
        }

        /// Before all pieces. By its row a first or last segment is missed that damage has hidden.
        private static let boundsKey: [UInt8] = [0]

        static func bounds(_ serials: Range<UInt64>) -> [UInt8] {
            bigEndianBytes(serials.lowerBound) + bigEndianBytes(serials.upperBound)
        }

        static func note(_ serials: Range<UInt64>, by batch: inout WriteBatch) {
            if serials.isEmpty { return batch.delete(Journal.family, key: boundsKey) }
            batch.put(Journal.family, key: boundsKey, value: bounds(serials))
        }

        /// Shows those that a file has, in order, with their serials.
        ///
        /// - Returns: The `bounds` that were noted.
        static func read(
            in view: any ReadView, _ body: (UInt64, JournalSegment) throws(EngineError) -> Void
        ) throws(EngineError) -> [UInt8]? {
            let cursor = try view.cursor(Journal.family, lower: boundsKey + [0], upper: nil, reverse: false)
            var segment = JournalSegment()
            /// The key of the next piece, unless a segment begins with it.
            var expected: [UInt64]?
            while let key = try cursor.next({ key, value in
                segment.writer.bytes += value
                return key.count == 24 ? (0..<3).map { number(in: key, at: 8 * $0) } : []
            }) {
                guard key.count == 3, (1..<UInt64.max / 2).contains(key[0]),
                    expected.map({ $0 == key }) ?? (key[2] == 0)
                else { throw .corruption(place: "the journal lacks a piece") }
                expected = key[2] + 1 == key[1] ? nil : [key[0], key[1], key[2] + 1]
                if expected == nil {
                    try body(key[0], segment)
                    segment = JournalSegment()
                }
            }
            guard expected == nil else { throw .corruption(place: "the journal lacks a piece") }
            return try view.get(Journal.family, key: boundsKey)
        }

        private static func number(in key: UnsafeRawBufferPointer, at offset: Int) -> UInt64 {
            UInt64(bigEndian: key.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
        }
    }
#endif
