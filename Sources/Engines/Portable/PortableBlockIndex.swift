internal import Bytes

/// Reads short ranges of a `PortableFamily` in any order.
///
/// The first read of a chunk verifies it and divides it into blocks. A later read loads one block, and checks it against
/// the checksum from the first read. The index takes under 1% of the size of the chunks that were read.
package final class PortableBlockIndex {
    private struct Block {
        let firstKey: [UInt8]
        let bytes: Range<Int>
        let records: UInt32
        let checksum: UInt32
    }

    private static let blockBytes: Int = 16 << 10

    private let family: PortableFamily
    private var files: [[Block]?]
    private var frames: [Int: [Range<Int>]] = [:]
    private var last: (file: Int, block: Int, chunk: PortableFamily.Chunk)?

    package init(_ family: PortableFamily) {
        self.family = family
        files = Array(repeating: nil, count: family.manifest.files.count)
    }

    /// An ascending cursor over pairs.
    package func cursor(lower: [UInt8], upper: [UInt8]?) throws(EngineError) -> any Cursor {
        let cursor = BlockCursor(self, upper: upper)
        if let file = try family.file(holding: lower) {
            let block = try blocks(of: file).lastIndex { compareKeys($0.firstKey, lower) <= 0 } ?? 0
            (cursor.file, cursor.block, cursor.record) = (file, block, try read(file, block).lowerBound(lower))
        }
        return cursor
    }

    private func blocks(of file: Int) throws(EngineError) -> [Block] {
        if let known = files[file] { return known }
        let chunk = try family.chunk(file)
        var (blocks, first, start) = ([Block](), 0, PortableChunk.headerBytes)
        for record in 0..<chunk.count {
            let bytes = start..<chunk.end(of: record)
            guard bytes.count >= Self.blockBytes || record == chunk.count - 1 else { continue }
            blocks.append(
                Block(
                    firstKey: chunk.show(first) { key, _ in Array(key) }, bytes: bytes,
                    records: UInt32(record + 1 - first), checksum: chunk.bytes[bytes].withUnsafeBytes { crc32c($0) }))
            (first, start) = (record + 1, bytes.upperBound)
        }
        (files[file], frames[file]) = (blocks, chunk.frames)
        return blocks
    }

    /// With a header in front, a block is a chunk of its own.
    private func read(_ file: Int, _ number: Int) throws(EngineError) -> PortableFamily.Chunk {
        if let last, last.file == file, last.block == number { return last.chunk }
        let (block, path) = (try blocks(of: file)[number], try family.path(of: file))
        let header = ByteWriter.bytes {
            for word in [block.records, UInt32(block.bytes.count), block.checksum] { $0.fixed32(word) }
        }
        let body = try bytes(block.bytes, ofChunkAt: path, frames: frames[file] ?? [])
        let chunk = try PortableFamily.Chunk(PortableChunk.magic + header + body, path: path)
        last = (file, number, chunk)
        return chunk
    }

    private func bytes(_ range: Range<Int>, ofChunkAt path: String, frames: [Range<Int>]) throws(EngineError)
        -> ArraySlice<UInt8>
    {
        if frames.isEmpty { return try read(range, of: path)[...] }
        let (first, skipped) = range.lowerBound.quotientAndRemainder(dividingBy: CompressedChunk.frameBytes)
        let last = (range.upperBound - 1) / CompressedChunk.frameBytes
        let stored = try read(frames[first].lowerBound..<frames[last].upperBound, of: path)
        return try CompressedChunk.expand(frames: stored[...], place: path).chunk.dropFirst(skipped).prefix(range.count)
    }

    private func read(_ range: Range<Int>, of path: String) throws(EngineError) -> [UInt8] {
        let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: range.count, alignment: 8)
        defer { buffer.deallocate() }
        return Array(buffer[..<(try FilePieces(reading: path, from: UInt64(range.lowerBound)).read(into: buffer))])
    }

    private final class BlockCursor: Cursor {
        var (file, block, record): (Int, Int, Int) = (0, 0, 0)
        private(set) var valueBytesRead: Int = 0
        private let index: PortableBlockIndex
        private let upper: [UInt8]?

        init(_ index: PortableBlockIndex, upper: [UInt8]?) { (self.index, self.upper) = (index, upper) }

        func next<Result>(_ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> Result) throws(EngineError)
            -> Result?
        {
            while file < index.files.count {
                let chunk = try index.read(file, block)
                if record < chunk.count {
                    return chunk.show(record) { key, value in
                        if let upper, compareKeys(upper, key) <= 0 { return nil }
                        (record, valueBytesRead) = (record + 1, valueBytesRead + value.count)
                        return body(key, value)
                    }
                }
                (block, record) = (block + 1, 0)
                if try block == index.blocks(of: file).count { (file, block) = (file + 1, 0) }
            }
            return nil
        }
    }
}
