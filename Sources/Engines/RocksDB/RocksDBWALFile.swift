#if RocksDB
    internal import FlotillaSystem

    /// A summary of one WAL file, for the checks that RocksDB omits. Parsing stops at the first damaged record.
    ///
    /// `RocksLog` describes the record format, and RocksDB's `write_batch.cc` the batch format.
    struct RocksDBWALFile {
        /// The operations that the engine writes. Each has a family's number, and one or two strings with their lengths.
        private enum Tag {
            static let logData: UInt8 = 0x03
            static let deletion: UInt8 = 0x04
            static let value: UInt8 = 0x05
            static let rangeDeletion: UInt8 = 0x0e
        }

        private static let blockBytes: Int = 32_768
        private static let recordHeaderBytes: Int = 7
        private static let batchHeaderBytes: Int = 12
        /// An ingest consumes a sequence number without a WAL record, so a small gap between files proves nothing.
        private static let ingestGapMax: UInt64 = 1_024

        private enum RecordType: UInt8 { case full = 1, first, middle, last }

        private let path: String
        private let number: UInt64
        /// The sequence number of the first complete batch, and the one that follows the last.
        private var sequences: (first: UInt64, next: UInt64)?
        /// The complete batches are followed by something other than padding.
        private var isTorn: Bool = false
        /// RocksDB's numbers of the column families that have a range deletion in this file.
        private(set) var rangeDeletedFamilies: Set<UInt32> = []

        /// Reads the files numbered `oldest` or higher, in order.
        static func all(in directory: String, from oldest: UInt64) throws(EngineError) -> [RocksDBWALFile] {
            let numbered: [(number: UInt64, name: String)] = (directoryEntries(directory) ?? []).compactMap { name in
                name.hasSuffix(".log") ? UInt64(name.dropLast(4)).map { ($0, name) } : nil
            }
            var files: [RocksDBWALFile] = []
            for (number, name) in numbered.sorted(by: <) where number >= oldest {
                files.append(try RocksDBWALFile(path: "\(directory)/\(name)", number: number))
            }
            return files
        }

        /// RocksDB tolerates a torn tail in every file and continues with the next, which leaves a hole in the history.
        ///
        /// Writes up to sequence number `synced` are known to be synced, as are whole files numbered below `syncedBelow`.
        ///
        /// - Returns: the first such hole, and whether it provably includes a synced write.
        static func firstHole(in files: [RocksDBWALFile], synced: UInt64, syncedBelow: UInt64) -> (
            error: EngineError, wasSynced: Bool
        )? {
            for (index, file) in files.enumerated().dropLast() {
                let resumed: UInt64? = files[(index + 1)...].lazy.compactMap { $0.sequences?.first }.first
                let lost: UInt64 = file.sequences?.next ?? resumed ?? .max
                let gap: UInt64 = resumed.map { $0 - min($0, lost) } ?? 0
                guard file.isTorn || gap > ingestGapMax else { continue }
                let problem: String =
                    file.isTorn ? "truncated or damaged" : "the \(gap) writes after its end are missing"
                return (.corruption(place: "\(file.path): \(problem)"), lost <= synced || file.number < syncedBelow)
            }
            return nil
        }

        private init(path: String, number: UInt64) throws(EngineError) {
            (self.path, self.number) = (path, number)
            try readFile(path, limit: 1 << 32).withUnsafeBytes { readRecords($0) }
        }

        private mutating func readRecords(_ bytes: UnsafeRawBufferPointer) {
            var batch: [UInt8] = []
            var offset: Int = 0
            var completeBytes: Int = 0
            while offset + Self.recordHeaderBytes <= bytes.count {
                let blockEnd: Int = (offset / Self.blockBytes + 1) * Self.blockBytes
                let start: Int = offset + Self.recordHeaderBytes
                guard start <= blockEnd else {
                    offset = blockEnd
                    continue
                }
                let end: Int = start + (Int(bytes[offset + 4]) | Int(bytes[offset + 5]) << 8)
                guard let type = RecordType(rawValue: bytes[offset + 6]), end <= min(blockEnd, bytes.count),
                    RocksLog.hasValidChecksum(UnsafeRawBufferPointer(rebasing: bytes[offset..<end]))
                else {
                    break
                }
                batch.append(contentsOf: UnsafeRawBufferPointer(rebasing: bytes[start..<end]))
                offset = end
                guard type == .full || type == .last else { continue }
                guard batch.count >= Self.batchHeaderBytes else { break }
                batch.withUnsafeBytes { readBatch($0) }
                batch.removeAll(keepingCapacity: true)
                completeBytes = end
            }
            // Padding is only written after a record.
            isTorn = completeBytes == 0 ? !bytes.isEmpty : bytes[completeBytes...].contains { $0 != 0 }
        }

        private mutating func readBatch(_ batch: UnsafeRawBufferPointer) {
            let first: UInt64 = UInt64(littleEndian: batch.loadUnaligned(as: UInt64.self))
            let count: UInt32 = UInt32(littleEndian: batch.loadUnaligned(fromByteOffset: 8, as: UInt32.self))
            sequences = (sequences?.first ?? first, first &+ UInt64(count))
            var offset: Int = Self.batchHeaderBytes
            func varint() -> UInt32 {
                var (value, shift): (UInt32, UInt32) = (0, 0)
                while offset < batch.count, shift < 32 {
                    let byte: UInt8 = batch[offset]
                    value |= UInt32(byte & 0x7f) << shift
                    (offset, shift) = (offset + 1, shift + 7)
                    if byte < 0x80 { break }
                }
                return value
            }
            func skipString() {
                let length: Int = Int(varint())
                offset += length
            }
            while offset < batch.count {
                let tag: UInt8 = batch[offset]
                offset += 1
                switch tag {
                case Tag.logData: skipString()
                case Tag.deletion, Tag.value, Tag.rangeDeletion:
                    let family: UInt32 = varint()
                    if tag == Tag.rangeDeletion { rangeDeletedFamilies.insert(family) }
                    skipString()
                    if tag != Tag.deletion { skipString() }
                // The engine's only other operation is a put to the default family, in a batch of its own.
                default: return
                }
            }
        }
    }
#endif
