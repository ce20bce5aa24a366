internal import DequeModule

/// Input of a Redis connection that the decoder has not been given yet. Chunks keep the cost of a large pipeline linear.
struct PipelineBacklog {
    private static let chunkBytes: Int = 64 << 10

    private var chunks: Deque<[UInt8]> = []
    private(set) var byteCount: Int = 0

    var isEmpty: Bool { chunks.isEmpty }

    mutating func append(_ bytes: UnsafeRawBufferPointer) {
        byteCount += bytes.count
        if let lastCount = chunks.last?.count, lastCount + bytes.count <= Self.chunkBytes {
            chunks[chunks.count - 1].append(contentsOf: bytes)
        } else {
            chunks.append(Array(bytes))
        }
    }

    mutating func popChunk() -> [UInt8]? {
        guard let chunk = chunks.popFirst() else { return nil }
        byteCount -= chunk.count
        return chunk
    }
}
