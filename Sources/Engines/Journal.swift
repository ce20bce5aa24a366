#if LMDB || SQLite
    internal import Bytes

    /// Rows of an overlay that are durable as one run of bytes, and go to their own places in the file slice by slice
    /// (decision 0050). Whoever opens the file finds them again; to write one twice does no harm.
    ///
    /// It lies in a family that nobody else sees, in pieces (docs/formats.md, "The journal").
    struct Journal: Sendable {
        static let family = FamilyID(.max)
        /// With key and checksum a piece fits into a page: LMDB needs no run of free ones, SQLite no overflow.
        private static let pieceBytes = 4_000
        /// A slice is never less, so that the last rows don't wait for long.
        private static let sliceRowsMin = 16

        /// One more than that of the journal that it has replaced.
        let serial: UInt64
        private var pieces = 0
        private let families: [(id: FamilyID, rows: RowOverlay)]
        private let rowCount: Int
        /// Rows before this one are in their places.
        private var next = (family: 0, row: RowOverlay.Position(run: 0, offset: 0))
        private var placedCount = 0

        private init(_ rows: [FamilyID: RowOverlay], serial: UInt64) {
            self.serial = serial
            families = rows.map { (id: $0.key, rows: $0.value) }.sorted { $0.id < $1.id }
            rowCount = families.reduce(0) { $0 + $1.rows.count }
        }

        /// A journal of these rows, whose pieces are added to the batch.
        init(_ rows: [FamilyID: RowOverlay], serial: UInt64, writtenBy batch: inout WriteBatch) {
            self.init(rows, serial: serial)
            var writer = ByteWriter()
            for (family, rows) in families {
                writer.varint(family.rawValue)
                writer.varint(rows.count)
                rows.forEach { (key, value) throws(Never) in
                    writer.blob(key)
                    writer.optional(value) { $0.blob($1) }
                }
            }
            let bytes = writer.bytes
            pieces = (bytes.count + Self.pieceBytes - 1) / Self.pieceBytes
            for piece in 0..<pieces {
                batch.put(
                    Self.family, key: key(piece),
                    value: bytes.dropFirst(piece * Self.pieceBytes).prefix(Self.pieceBytes))
            }
        }

        private func key(_ piece: Int) -> [UInt8] {
            bigEndianBytes(serial) + bigEndianBytes(UInt64(pieces)) + bigEndianBytes(UInt64(piece))
        }

        /// A view of the file that has this key has the journal.
        var firstKey: [UInt8] { key(0) }

        /// What a view of the file has of a journal, as a batch; `nil`: there is none.
        static func read(
            in view: any ReadView
        ) throws(EngineError) -> (rows: WriteBatch, journal: ([FamilyID: RowOverlay]) -> Journal)? {
            var (keys, bytes) = ([[UInt8]](), [UInt8]())
            try view.scan(family) { key, value in
                keys.append(Array(key))
                bytes += value
                return true
            }
            guard let first = keys.first else { return nil }
            let serial = first.prefix(8).withUnsafeBytes { bigEndianNumber($0) } ?? 0
            let make = { [count = keys.count] (rows: [FamilyID: RowOverlay]) in
                var journal = Journal(rows, serial: serial)
                journal.pieces = count
                return journal
            }
            guard keys == keys.indices.map(make([:]).key) else { throw .corruption(place: "the journal lacks a piece") }
            do throws(CodingError) { return (try rows(in: bytes), make) } catch {
                throw .corruption(place: error.place)
            }
        }

        private static func rows(in bytes: [UInt8]) throws(CodingError) -> WriteBatch {
            var (reader, rows) = (ByteReader(bytes, place: "the journal"), WriteBatch())
            while !reader.isAtEnd {
                let family = FamilyID(try reader.varint())
                for _ in 0..<(try reader.count()) {
                    let key = try reader.blob()
                    let value = try reader.optional { (reader) throws(CodingError) in try reader.blob() }
                    if let value { rows.put(family, key: key, value: value) } else { rows.delete(family, key: key) }
                }
            }
            return rows
        }

        /// All rows are in their places, and its pieces have gone.
        var isOver: Bool { next.family == families.count }

        /// Adds rows to the batch until a part of all of them is in its places; behind the last one the pieces are deleted.
        mutating func place(part: Double, by batch: inout WriteBatch) {
            let due = part >= 1 ? rowCount : max(placedCount + Self.sliceRowsMin, Int(Double(rowCount) * part))
            while !isOver {
                let (family, rows) = families[next.family]
                guard rows.holds(next.row) else {
                    next = (next.family + 1, RowOverlay.Position(run: 0, offset: 0))
                    continue
                }
                guard placedCount < due else { return }
                rows.show(next.row) { key, value in
                    if let value { batch.put(family, key: key, value: value) } else { batch.delete(family, key: key) }
                }
                next.row = rows.position(after: next.row)
                placedCount += 1
            }
            for piece in 0..<pieces { batch.delete(Self.family, key: key(piece)) }
        }
    }
#endif
