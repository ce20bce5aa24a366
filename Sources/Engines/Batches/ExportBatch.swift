/// The unit of a transfer: a portable chunk, or engine-native data under the same header.
package enum ExportBatch {
    /// The usual size. A portable chunk ends with the row that reaches it.
    package static let targetBytes: Int = 1 << 20
    package static let bytesMax: Int = EngineLimits.valueBytesMax + (4 << 20)

    /// Checks the body's length and checksum.
    package static func isIntact(_ batch: [UInt8]) -> Bool {
        guard batch.count >= PortableChunk.headerBytes else { return false }
        let body = batch[PortableChunk.headerBytes...]
        return body.count == word(2, of: batch) && body.withUnsafeBytes { crc32c($0) } == word(3, of: batch)
    }

    /// The batch must be intact.
    package static func rowCount(_ batch: [UInt8]) -> UInt32 { word(1, of: batch) }

    /// The size of the batch, or of the one that it refers to.
    package static func dataBytes(_ batch: [UInt8]) -> Int {
        FileReference.isOne(batch) ? Int(word(4, of: batch)) : batch.count
    }

    /// Fills in the header after the magic number.
    static func seal(_ batch: inout [UInt8], rowCount: UInt32) {
        batch.withUnsafeMutableBytes { bytes in
            let body = UnsafeRawBufferPointer(rebasing: bytes[PortableChunk.headerBytes...])
            for (offset, word) in [(4, rowCount), (8, UInt32(body.count)), (12, crc32c(body))] {
                bytes.storeBytes(of: word.littleEndian, toByteOffset: offset, as: UInt32.self)
            }
        }
    }

    private static func word(_ index: Int, of batch: [UInt8]) -> UInt32 {
        batch.withUnsafeBytes { UInt32(littleEndian: $0.loadUnaligned(fromByteOffset: 4 * index, as: UInt32.self)) }
    }
}

/// Encodes the sorted rows of one family as batches.
package protocol BatchEncoder: AnyObject {
    var hasFullBatch: Bool { get }
    func add(key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer) throws(EngineError)
    /// Returns `nil` if no data is left. After the last row, call it with `isAtEnd` until it does.
    func takeBatch(isAtEnd: Bool) throws(EngineError) -> [UInt8]?
}

/// Loads intact batches into an empty family. Rows become readable in key order. After an error, drop the family.
package protocol BatchImporter: AnyObject {
    func add(_ batch: [UInt8]) throws(EngineError)
    /// Makes all rows readable and durable.
    func finish() throws(EngineError)
}

/// An engine that loads batches of its own format faster than sorted rows.
package protocol NativeBatchEngine {
    var batchFormat: String { get }
    func nativeEncoder() throws(EngineError) -> any BatchEncoder
    func nativeImporter(for family: FamilyID) throws(EngineError) -> any BatchImporter
}

extension StorageEngine {
    /// The preferred format is first.
    package var batchFormats: [String] {
        [(self as? any NativeBatchEngine)?.batchFormat, ChunkFormat.portable].compactMap(\.self)
    }

    package func encoder(format: String, batchBytes: Int) throws(EngineError) -> any BatchEncoder {
        try native(format)?.nativeEncoder() ?? ChunkEncoder(batchBytes: batchBytes)
    }

    package func importer(for family: FamilyID, format: String) throws(EngineError) -> any BatchImporter {
        if let engine = try native(format) { return try engine.nativeImporter(for: family) }
        return ChunkImporter(try loader(for: family))
    }

    private func native(_ format: String) throws(EngineError) -> (any NativeBatchEngine)? {
        guard batchFormats.contains(format) else { throw .unsupported("the batch format \(format)") }
        return format == ChunkFormat.portable ? nil : self as? any NativeBatchEngine
    }
}
