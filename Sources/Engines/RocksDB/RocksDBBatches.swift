#if RocksDB
    /// Cuts a sequence of tables into batches. The last byte of a batch is 1 if its table ends there.
    final class RocksDBBatchEncoder: BatchEncoder {
        private static let header: [UInt8] = "FST1".utf8 + [UInt8](repeating: 0, count: PortableChunk.headerBytes - 4)
        /// The first tables are small, because the receiver can read only whole tables back.
        private static let tableBytes: ClosedRange<Int> = (16 << 20)...(64 << 20)
        /// Larger than a portable chunk, because the receiver syncs every batch.
        private static let batchBytes: Int = 2 << 20

        private let writer: RocksDBTableWriter
        @exclusivity(unchecked) private var pending: [UInt8] = []
        @exclusivity(unchecked) private var rowCount: UInt32 = 0
        @exclusivity(unchecked) private var isInTable: Bool = false
        @exclusivity(unchecked) private var tableBytesMax: Int = tableBytes.lowerBound
        private var finishedBytes: Int = 0

        init(options: OpaquePointer) { writer = RocksDBTableWriter(options) }

        var hasFullBatch: Bool { pending.count >= (isInTable ? Self.batchBytes * 7 / 8 : 1) }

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
            guard !pending.isEmpty else { return nil }
            let count = min(pending.count, Self.batchBytes)
            var batch = Self.header
            batch.reserveCapacity(batch.count + count + 1)
            batch += pending[..<count]
            pending.removeFirst(count)
            batch.append(pending.isEmpty && !isInTable ? 1 : 0)
            ExportBatch.seal(&batch, rowCount: exchange(&rowCount, with: 0))
            return batch
        }
    }

    /// Joins batches into table files, and ingests each file once it is complete.
    final class RocksDBBatchImporter: BatchImporter {
        private let directory: String
        private let ingest: (_ path: String) throws(EngineError) -> Void
        private var file: ChecksummedFile?
        private var tableCount: Int = 0

        /// It owns the directory.
        init(directory: String, ingest: @escaping (_ path: String) throws(EngineError) -> Void) {
            (self.directory, self.ingest) = (directory, ingest)
        }

        deinit { removeTree(directory, itself: true) }

        func add(_ batch: [UInt8]) throws(EngineError) {
            let table = if let file { file } else { try ChecksummedFile("\(tableCount).sst", in: directory) }
            file = table
            // One fsync of the whole table would delay the logs on this disk.
            try batch.dropFirst(PortableChunk.headerBytes).dropLast().withUnsafeBufferPointer {
                (bytes) throws(EngineError) in
                try table.append(UnsafeRawBufferPointer(bytes), sync: true)
            }
            guard batch.last == 1 else { return }
            (file, tableCount) = (nil, tableCount + 1)
            try ingest("\(directory)/\(table.entry.name)")
        }

        func finish() throws(EngineError) {
            if file != nil { throw .corruption(place: "\(directory): the last table is incomplete") }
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
