internal import FlotillaCZstd

/// A portable chunk as an archive stores it (docs/reference/formats.md).
///
///     "FCZ1" | record count u32 | body length u32 | CRC-32C of the body u32 | body
///     body: one zstd frame for each 64 KiB of the chunk, so that a short range can be read by itself
package enum CompressedChunk {
    static let frameBytes: Int = 64 << 10
    private static let magic: [UInt8] = Array("FCZ1".utf8)
    private static let level: Int32 = 3

    /// Returns the chunk itself if compression saves nothing.
    package static func compress(_ chunk: [UInt8]) -> [UInt8] {
        guard ExportBatch.isIntact(chunk), let context = ZSTD_createCCtx() else { return chunk }
        defer { ZSTD_freeCCtx(context) }
        var file = magic + repeatElement(0, count: PortableChunk.headerBytes - magic.count)
        var frame = [UInt8](repeating: 0, count: ZSTD_compressBound(frameBytes))
        for start in stride(from: 0, to: chunk.count, by: frameBytes) {
            let count = chunk[start...].prefix(frameBytes).withUnsafeBytes { [capacity = frame.count] in
                ZSTD_compressCCtx(context, &frame, capacity, $0.baseAddress, $0.count, level)
            }
            guard ZSTD_isError(count) == 0 else { return chunk }
            file += frame[..<count]
        }
        guard file.count < chunk.count else { return chunk }
        ExportBatch.seal(&file, rowCount: ExportBatch.rowCount(chunk))
        return file
    }

    /// Returns the chunk in a file, and the position of each frame. An uncompressed file has no frames.
    static func expand(_ file: [UInt8], place: String) throws(EngineError) -> (chunk: [UInt8], frames: [Range<Int>]) {
        guard file.starts(with: magic) else { return (file, []) }
        guard ExportBatch.isIntact(file) else { throw .corruption(place: place) }
        return try expand(frames: file[PortableChunk.headerBytes...], place: place)
    }

    /// It checks all sizes before it allocates memory.
    static func expand(frames body: ArraySlice<UInt8>, place: String) throws(EngineError) -> (
        chunk: [UInt8], frames: [Range<Int>]
    ) {
        var (frames, total, rest) = ([Range<Int>](), 0, body)
        while !rest.isEmpty {
            let (stored, expanded) = rest.withUnsafeBytes {
                (
                    ZSTD_findFrameCompressedSize($0.baseAddress, $0.count),
                    Int(clamping: ZSTD_getFrameContentSize($0.baseAddress, $0.count))
                )
            }
            guard ZSTD_isError(stored) == 0, (1...frameBytes).contains(expanded), total % frameBytes == 0,
                total + expanded <= ExportBatch.bytesMax
            else { throw .corruption(place: place) }
            frames.append(rest.startIndex..<rest.startIndex + stored)
            (total, rest) = (total + expanded, rest.dropFirst(stored))
        }
        let chunk = [UInt8](unsafeUninitializedCapacity: total) { buffer, count in
            let result = body.withUnsafeBytes { ZSTD_decompress(buffer.baseAddress, total, $0.baseAddress, $0.count) }
            count = ZSTD_isError(result) == 0 ? result : 0
        }
        guard chunk.count == total else { throw .corruption(place: place) }
        return (chunk, frames)
    }
}
