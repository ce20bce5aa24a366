import Engines
import Foundation
import Testing

/// Flips bits in the page headers and cell pointers of the engines that have no page checksums.
@Suite struct PageDamageTests {
    private let family: FamilyID = FamilyID(2)
    private let keys: [[UInt8]] = (0..<40).map { Array("key-\(100 + 7 * $0)".utf8) }
    private let value: [UInt8] = Array(repeating: 7, count: 200)

    @Test(arguments: EngineName.durable.filter { $0.descriptor?.lacksPageChecksums == true })
    func damagedPageNeverHidesARow(kind: EngineName) throws {
        try withTemporaryDirectory { directory in
            let engine: any StorageEngine = try kind.open(directory)
            try engine.createFamily(family)
            for key in keys {
                var batch: WriteBatch = WriteBatch()
                batch.put(family, key: key, value: value)
                try engine.write(batch, durability: .synced)
            }
            try engine.close()
            let file: URL = URL(filePath: "\(directory)/\(kind == .lmdb ? "data.mdb" : "engine.db")")
            let original: Data = try Data(contentsOf: file)
            // Each page's header and last cell, LMDB's transaction number, and the last byte of each key.
            let inPage: [Int] = Array(0..<20) + [144] + Array(4_080..<4_096)
            let offsets: [Int] =
                stride(from: 0, to: original.count, by: 4_096).flatMap { page in inPage.map { page + $0 } }
                + original.ranges(of: Data("key-".utf8)).map { $0.upperBound + 2 }
            for offset in offsets {
                var bytes: Data = original
                bytes[offset] ^= 2
                try bytes.write(to: file)
                #expect((try? findsEveryRow(kind, directory)) != false, "byte \(offset)")
            }
            try original.write(to: file)
            #expect(try findsEveryRow(kind, directory))
        }
    }

    private func findsEveryRow(_ kind: EngineName, _ directory: String) throws -> Bool {
        let engine: any StorageEngine = try kind.openCheckingPages(directory)
        defer { try? engine.close() }
        let snapshot: any ReadSnapshot = try engine.snapshot()
        defer { snapshot.close() }
        return try keys.allSatisfy { try snapshot.get(family, key: $0) == value }
    }
}
