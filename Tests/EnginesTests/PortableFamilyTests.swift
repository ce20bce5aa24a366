import EngineConformance
import Engines
import Foundation
import Testing

/// An exported family, read in place, shows what the engine shows.
@Suite struct PortableFamilyTests {
    private let family = FamilyID(1)

    @Test(arguments: [false, true]) func cursorsAndGetsAgreeWithTheEngine(isCompressed: Bool) throws {
        try withExport(records: 900, valueBytes: 5000, isCompressed: isCompressed) { view, exported in
            #expect(exported.manifest.files.count > 3)
            #expect(try [0, 1, 450, 899, 900].map { try exported.rowCount(from: key($0)) } == [900, 899, 450, 1, 0])
            var random = SeededRandom(seed: 7)
            func bound() -> [UInt8] { key(Int(random.next() % 1000)) + (random.next() % 3 == 0 ? [0] : []) }
            for _ in 0..<200 {
                let one = bound()
                let (mine, theirs) = (try exported.get(one), try view.get(family, key: one))
                #expect(mine == theirs)
                let lower = random.next() % 5 == 0 ? [] : bound()
                let upper = random.next() % 5 == 0 ? nil : bound()
                for reverse in [false, true] {
                    let mine = try exported.cursor(lower: lower, upper: upper, reverse: reverse)
                    let theirs = try view.cursor(family, lower: lower, upper: upper, reverse: reverse)
                    // The ends are what can go wrong.
                    for _ in 0..<300 {
                        let (found, wanted) = (
                            try mine.next { key, _ in Array(key) }, try theirs.next { key, _ in Array(key) }
                        )
                        #expect(found == wanted)
                        if wanted == nil { break }
                    }
                }
            }
        }
    }

    @Test(arguments: [false, true]) func theBlockIndexReadsOnlyTheBlocksOfARange(isCompressed: Bool) throws {
        try withExport(records: 900, valueBytes: 5000, isCompressed: isCompressed) { view, exported in
            func rows(_ cursor: any Cursor) throws -> [Data] {
                try (0..<20).compactMap { _ in try cursor.next { Data($0) + Data($1) } }
            }
            let index = PortableBlockIndex(exported)
            for number in (0..<910).map({ $0 * 577 % 910 }) {
                let (lower, upper) = (number == 0 ? [] : key(number) + (number % 3 == 0 ? [0] : []), key(number + 6))
                let expected = try rows(view.cursor(family, lower: lower, upper: upper, reverse: false))
                #expect(try rows(index.cursor(lower: lower, upper: upper)) == expected)
            }
            exported.releaseChunk()
            let file = URL(fileURLWithPath: "\(directory)/0.chunk")
            var bytes = try Data(contentsOf: file)
            bytes[isCompressed ? 16 : 100] ^= 1
            try bytes.write(to: file)
            #expect(try rows(index.cursor(lower: key(50), upper: key(55))).count == 5)
            #expect(throws: EngineError.self) { try rows(index.cursor(lower: key(0), upper: nil)) }
        }
    }

    @Test func anEmptyFamilyHasNothingToShow() throws {
        try withExport(records: 0, valueBytes: 1) { _, exported in
            let absent = try exported.get(key(1))
            #expect(absent == nil)
            for reverse in [false, true] {
                let cursor = try exported.cursor(lower: [], upper: nil, reverse: reverse)
                let first: Bool? = try cursor.next { _, _ in true }
                #expect(first == nil)
            }
        }
    }

    @Test func aDamagedChunkIsNotShown() throws {
        try withExport(records: 300, valueBytes: 5000) { _, exported in
            let path = "\(directory)/0.chunk"
            var bytes = try Array(Data(contentsOf: URL(fileURLWithPath: path)))
            bytes[bytes.count / 2] ^= 1
            try Data(bytes).write(to: URL(fileURLWithPath: path))
            #expect(throws: EngineError.self) { _ = try exported.get(key(0)) }
            let cursor = try exported.cursor(lower: [], upper: nil, reverse: true)
            #expect(throws: EngineError.self) { while try cursor.next({ _, _ in true }) != nil {} }
        }
    }

    @Test func decompressionIsBounded() throws {
        func compressed(valueBytes: Int) -> [UInt8] {
            var builder = ChunkBuilder()
            [UInt8](repeating: 1, count: valueBytes).withUnsafeBytes {
                builder.add(key: UnsafeRawBufferPointer(rebasing: $0[..<1]), value: $0)
            }
            return CompressedChunk.compress(builder.finish())
        }
        try PortableChunk.decode(compressed(valueBytes: EngineLimits.valueBytesMax)) { _, value in
            #expect(value.count == EngineLimits.valueBytesMax)
        }
        let bomb = compressed(valueBytes: ExportBatch.bytesMax)
        #expect(bomb.count < 1 << 20)
        #expect(throws: EngineError.self) { try PortableChunk.decode(bomb) { _, _ in } }
        let small = compressed(valueBytes: 100_000)
        for offset in 16..<small.count {
            // The checksum is right, so zstd sees the damage.
            var damaged = small
            damaged[offset] ^= 0x10
            withUnsafeBytes(of: crc32c(Array(damaged[16...])).littleEndian) { damaged[12..<16] = ArraySlice($0) }
            try? PortableChunk.decode(damaged) { _, value in
                #expect(value.elementsEqual(repeatElement(1, count: 100_000)))
            }
        }
    }

    private let directory = FileManager.default.temporaryDirectory.path + "/portable-\(UUID().uuidString)"

    private func key(_ number: Int) -> [UInt8] { Array(String(format: "k%06d", number).utf8) }

    private func withExport(
        records: Int, valueBytes: Int, isCompressed: Bool = false,
        _ body: (any ReadSnapshot, PortableFamily) throws -> Void
    ) throws {
        try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(atPath: directory) }
        let engine = MemoryEngine()
        try engine.createFamily(family)
        var batch = WriteBatch()
        for number in 0..<records {
            batch.put(family, key: key(number), value: [UInt8](repeating: UInt8(number % 251), count: valueBytes))
        }
        try engine.write(batch, durability: .synced)
        let view = try engine.snapshot()
        defer { view.close() }
        var manifest = try engine.export(family, from: view, format: ChunkFormat.portable, to: directory)
        if isCompressed {
            let files = try manifest.files.map { file in
                let path = "\(directory)/\(file.name)"
                let bytes = CompressedChunk.compress(try readFile(path, limit: .max))
                #expect(bytes.count < file.bytes / 10)
                try writeFile(path, bytes)
                return FamilyManifest.File(name: file.name, bytes: UInt64(bytes.count), crc32c: crc32c(bytes))
            }
            manifest = FamilyManifest(
                format: manifest.format, files: files, keys: manifest.keys, bytes: manifest.bytes,
                firstKey: manifest.firstKey, lastKey: manifest.lastKey, contentHash: manifest.contentHash)
        }
        try body(view, try PortableFamily(manifest, in: directory))
    }
}
