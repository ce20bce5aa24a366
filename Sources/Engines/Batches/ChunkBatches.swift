final class ChunkEncoder: BatchEncoder {
    private let batchBytes: Int
    @exclusivity(unchecked) private var builder: ChunkBuilder = ChunkBuilder()

    init(batchBytes: Int = ExportBatch.targetBytes) { self.batchBytes = batchBytes }

    var hasFullBatch: Bool { builder.byteCount >= batchBytes && !builder.isEmpty }

    func add(key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer) { builder.add(key: key, value: value) }
    func takeBatch(isAtEnd: Bool) -> [UInt8]? { builder.isEmpty ? nil : builder.finish() }
}

/// Passes the rows of portable chunks to an engine's loader, which must never see them out of order.
package final class ChunkImporter: BatchImporter {
    private let loader: any FamilyLoader
    private var lastKey: [UInt8] = []

    package init(_ loader: any FamilyLoader) { self.loader = loader }

    package func add(_ batch: [UInt8]) throws(EngineError) {
        let (loader, bound) = (loader, lastKey)
        try batch.withUnsafeBufferPointer { (bytes) throws(EngineError) in
            var previous: UnsafeRawBufferPointer?
            try PortableChunk.decode(UnsafeRawBufferPointer(bytes), .corruption(place: "portable chunk")) {
                (key, value) throws(EngineError) in
                let order = if let previous { compareKeys(previous, key) } else { compareKeys(bound, key) }
                guard order < 0 else { throw .corruption(place: "portable chunk: keys out of order") }
                previous = key
                try loader.add(key: key, value: value)
            }
            if let previous { lastKey = Array(previous) }
        }
    }

    package func finish() throws(EngineError) { try loader.finish() }
}
