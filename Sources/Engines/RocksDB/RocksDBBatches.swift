#if RocksDB
    /// Cuts a sequence of tables into batches, which `TableFiles` joins again.
    final class RocksDBBatchEncoder: BatchEncoder {
        private static let header: [UInt8] = "FST1".utf8 + [UInt8](repeating: 0, count: PortableChunk.headerBytes - 4)
        /// The first tables are small, because the receiver can read only whole tables back.
        private static let tableBytes: ClosedRange<Int> = (16 << 20)...(64 << 20)
        /// Larger than a portable chunk, because the receiver syncs every batch.
        private static let batchBytes: Int = 2 << 20

        private let writer: RocksDBTableWriter
        /// A header, and the bytes that no batch has taken.
        @exclusivity(unchecked) private var pending: [UInt8] = header
        @exclusivity(unchecked) private var rowCount: UInt32 = 0
        @exclusivity(unchecked) private var isInTable: Bool = false
        @exclusivity(unchecked) private var tableBytesMax: Int = tableBytes.lowerBound
        private var finishedBytes: Int = 0

        init(options: OpaquePointer) { writer = RocksDBTableWriter(options) }

        var hasFullBatch: Bool { pending.count - Self.header.count >= (isInTable ? Self.batchBytes * 7 / 8 : 1) }

        func add(key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer) throws(EngineError) {
            if !isInTable { try writer.beginTable { [unowned self] in pending += $0 } }
            isInTable = true
            try writer.add(key: key, value: value)
            rowCount += 1
            if writer.writtenBytes >= tableBytesMax { try finishTable() }
        }

        private func finishTable() throws(EngineError) {
            try writer.finishTable()
            isInTable = false
            finishedBytes += writer.writtenBytes
            tableBytesMax = min(max(tableBytesMax, finishedBytes / 4), Self.tableBytes.upperBound)
        }

        func takeBatch(isAtEnd: Bool) throws(EngineError) -> [UInt8]? {
            if isAtEnd, isInTable { try finishTable() }
            guard pending.count > Self.header.count else { return nil }
            let end = min(pending.count, Self.header.count + Self.batchBytes)
            var batch = exchange(&pending, with: Self.header)
            pending.reserveCapacity(Self.header.count + Self.batchBytes + 1)
            pending += batch[end...]
            batch.removeSubrange(end...)
            batch.append(pending.count == Self.header.count && !isInTable ? 1 : 0)
            ExportBatch.seal(&batch, rowCount: exchange(&rowCount, with: 0))
            return batch
        }
    }

    /// Ingests each table once it is complete.
    final class RocksDBBatchImporter: BatchImporter {
        private let (directory, enginePath): (String, String)
        private let tables: TableFiles
        private let ingest: (_ path: String) throws(EngineError) -> Void

        /// It owns the directory.
        init(directory: String, of enginePath: String, ingest: @escaping (_ path: String) throws(EngineError) -> Void) {
            (self.directory, self.enginePath, self.ingest) = (directory, enginePath, ingest)
            tables = TableFiles(in: directory)
        }

        deinit { removeTree(directory, itself: true) }

        func add(_ batch: [UInt8]) throws(EngineError) {
            let table = try FileReference.isOne(batch) ? tables.take(batch, beside: enginePath) : tables.append(batch)
            if let table { try ingest(table) }
        }

        func finish() throws(EngineError) {
            if tables.hasPartialTable { throw .corruption(place: "\(directory): the last table is incomplete") }
        }
    }

    /// Loads rows by encoding them as tables.
    final class RocksDBLoader: FamilyLoader {
        private let engine: RocksDBEngine
        private let family: FamilyID
        private let encoder: any BatchEncoder
        private let importer: any BatchImporter

        init(_ engine: RocksDBEngine, _ family: FamilyID) throws(EngineError) {
            (self.engine, self.family) = (engine, family)
            (encoder, importer) = (try engine.nativeEncoder(), try engine.nativeImporter(for: family))
        }

        func add(key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer) throws(EngineError) {
            try encoder.add(key: key, value: value)
            while encoder.hasFullBatch, let batch = try encoder.takeBatch(isAtEnd: false) { try importer.add(batch) }
        }

        func finish() throws(EngineError) {
            while let batch = try encoder.takeBatch(isAtEnd: true) { try importer.add(batch) }
            try importer.finish()
        }

        func abandon() { engine.recreateFamily(family) }
    }
#endif
