import EngineConformance
import Engines
import Foundation

/// Compacts a family that is much larger than the free space. The directory must be on a small file system of its own.
struct TightCompaction {
    private struct Failure: Error { let reason: String }

    private static let family: FamilyID = FamilyID(2)
    private static let rows: Int = 4_200
    private static let valueBytes: Int = 50_000

    private let engine: any StorageEngine
    private let directory: String
    private var random: SeededRandom
    private let noise: [UInt8]
    /// Where each row's value starts in `noise`.
    private var offsets: [Int: Int] = [:]

    init(_ kind: EngineName, _ directory: String, seed: UInt64) throws {
        engine = try kind.open(directory)
        self.directory = directory
        random = SeededRandom(seed: seed)
        noise = random.bytes(1 << 20)
    }

    mutating func run() throws {
        try engine.createFamily(Self.family)
        try write { _ in true }
        try engine.compact()

        // Enough for a background compaction, which would need 340 MB.
        try leaveFree(mebibytes: 270)
        try write { $0 % 3 != 0 }
        try waitForFamily(toShrinkTo: 1.25, "overwrites")

        try write(deleting: true) { $0 % 10 == 0 }
        try leaveFree(mebibytes: 30)
        try engine.compact()
        try waitForFamily(toShrinkTo: 1.02, "scattered deletes")

        try leaveFree(mebibytes: 30)
        try (engine as? any CompactableEngine)?.rewrite(CompactionProgress())

        try leaveFree(mebibytes: 80)
        try write(deleting: true) { $0 % 2 == 1 }
        try waitForFamily(toShrinkTo: 1.02, "a bulk delete")

        try leaveFree(mebibytes: 400)
        try (engine as? any CompactableEngine)?.rewrite(CompactionProgress())
        let snapshot = try engine.snapshot()
        for row in 0..<Self.rows where try snapshot.get(Self.family, key: key(row)) != value(row) {
            throw Failure(reason: "row \(row) differs")
        }
        snapshot.close()
        try engine.close()
    }

    private func key(_ row: Int) -> [UInt8] { Array("row-\(row)".utf8) }
    private func value(_ row: Int) -> [UInt8]? { offsets[row].map { Array(noise[$0..<$0 + Self.valueBytes]) } }

    private mutating func write(deleting: Bool = false, where includes: (Int) -> Bool) throws {
        for row in (0..<Self.rows).filter(includes).shuffled(using: &random) {
            offsets[row] = deleting ? nil : .random(in: 0..<noise.count - Self.valueBytes, using: &random)
            var batch = WriteBatch()
            if let value = value(row) {
                batch.put(Self.family, key: key(row), value: value)
            } else {
                batch.delete(Self.family, key: key(row))
            }
            try write(batch)
        }
    }

    /// A compaction step may briefly take the space that writes need.
    private func write(_ batch: WriteBatch) throws {
        for _ in 0..<1_200 {
            do { return try engine.write(batch, durability: .buffered) } catch EngineError.noSpace { usleep(50_000) }
        }
        throw Failure(reason: "the disk stays full")
    }

    private func leaveFree(mebibytes: Int) throws {
        let file = open("\(directory)-ballast", O_WRONLY | O_CREAT, 0o600)
        defer { close(file) }
        let bytes = lseek(file, 0, SEEK_END) + Int(diskFreeBytes(directory) ?? 0) - mebibytes << 20
        guard ftruncate(file, bytes) == 0, posix_fallocate(file, 0, bytes) == 0 else {
            throw Failure(reason: "cannot leave \(mebibytes) MiB free")
        }
    }

    /// - Parameter factor: relative to the live values.
    private func waitForFamily(toShrinkTo factor: Double, _ cause: String) throws {
        var bytes: UInt64 = 0
        for _ in 0..<1_200 {
            bytes = try engine.statistics(of: Self.family).bytes
            if Double(bytes) < factor * Double(offsets.count * Self.valueBytes) {
                return say("after \(cause): \(bytes >> 20) MiB")
            }
            usleep(50_000)
        }
        throw Failure(reason: "after \(cause), \(offsets.count) rows still take \(bytes >> 20) MiB")
    }
}
